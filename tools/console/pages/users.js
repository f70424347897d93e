// The users of an instance and their access rules.
import { change } from '../api.js';
import { column, minor } from '../columns.js';
import { ask, changedOf, tell } from '../dialog.js';
import { h } from '../dom.js';
import { badge, button, card, empty, facts, heading, refusalOf, tabs } from '../parts.js';
import { inInstance, view } from '../router.js';
import { table } from '../table.js';
import { t } from '../texts.js';

export const title = () => t('Users');
export const load = (get) => Promise.all([get(inInstance`users`), get(inInstance`rules`)]);
export const userTabs = (actions) => [heading(title(), { actions }), tabs(['users', t('Users and access rules')], ['audit', t('Audit log')])];

// The secret is kept nowhere but in this dialog.
function showSecret({ accessKey, secretKey }) {
  const copy = async ({ target }) => {
    getSelection().selectAllChildren(document.getElementById('new-secret'));
    await navigator.clipboard?.writeText(secretKey).then(() => { target.textContent = t('Copied'); }, () => {}); // if the browser refuses, the text is selected
  };
  tell(t('The secret key of {name}', { name: accessKey }), h('p.notice.warning', null, t('Store the secret key now. It is shown only this once.')),
    facts([t('Access key'), h('code', null, accessKey)], [t('Secret key'), h('code#new-secret', null, secretKey)]), h('button', { type: 'button', onclick: copy }, t('Copy the secret key')));
}

const userFields = (user) => [
  { name: 'admin', label: t('Admin'), type: 'checkbox', value: user?.admin ?? false, help: t('An admin user may create and change topics and groups.') },
  view.session.isOperator && { name: 'from', label: t('Networks without credentials'), value: user && (user.from.join(',') || 'none'), placeholder: 'none',
    help: t('Clients without credentials in these networks act as this user, such as 10.0.0.0/8.') },
].filter(Boolean);

const create = () => ask({
  title: t('Create user'), action: t('Create'), fields: [{ name: 'user', label: t('Access key'), required: true, help: t('Use letters, digits, underscores, hyphens and dots.') }, ...userFields()],
  async run({ admin, ...values }) {
    const user = await change('POST', inInstance`users`, { ...values, admin: admin || undefined });
    if (!user.secretKey) throw new Error(t('The user {name} exists already.', { name: user.accessKey }));
    showSecret(user);
  },
});

function edit(user) {
  const fields = userFields(user);
  ask({
    title: t('Change {name}', { name: user.accessKey }), action: t('Save'), fields,
    async run(values) {
      const changed = Object.entries(changedOf(view.session.isOperator ? { from: 'none', ...values } : values, fields));
      for (const setting of changed) await change('PATCH', inInstance`users/${user.accessKey}`, Object.fromEntries([setting]));
      return changed.length === 0 ? t('Nothing was changed.') : t('The change is saved.');
    },
  });
}

const rotate = (name) => ask({
  title: t('Rotate the secret key of {name}', { name }), action: t('Rotate'), confirm: name, intro: t('The old secret key stops working. Clients need the new one.'),
  run: async (values) => showSecret({ accessKey: name, ...await change('POST', inInstance`users/${name}/rotate`, values) }),
});

const remove = (name) => ask({
  title: t('Delete {name}', { name }), action: t('Delete'), confirm: name, intro: t('The clients of this user lose their access. You cannot undo it.'),
  async run(values) {
    await change('DELETE', inInstance`users/${name}`, values);
    return t('{name} is deleted.', { name });
  },
});

function grant(users) {
  const actions = { pub: t('pub: send'), sub: t('sub: receive'), get: t('get: see'), create: t('create'), update: t('update'), delete: t('delete') };
  ask({
    title: t('Grant access'), action: t('Grant'), intro: t('After its first allow rule, a user has only the rights that rules give it.'),
    fields: [{ name: 'user', label: t('User'), options: [['', t('Choose a user')], ...users.map(({ accessKey }) => accessKey)], required: true },
      { name: 'resource', label: t('Resource'), options: [['topic', t('Topic')], ['group', t('Group')]] },
      { name: 'pattern', label: t('Pattern'), required: true, help: t('A name, or a prefix that ends in *.') },
      ...Object.entries(actions).map(([name, label]) => ({ name, label, type: 'checkbox' })),
      { name: 'effect', label: t('Effect'), options: [['allow', t('allow')], ['deny', t('deny')]] },
      { name: 'from', label: t('Only from these networks'), placeholder: '10.0.0.0/8' }],
    async run({ user, resource, pattern, effect, from, ...chosen }) {
      const list = Object.keys(actions).filter((name) => chosen[name]);
      if (list.length === 0) throw new Error(t('Choose at least one action.'));
      await change('POST', inInstance`users/${user}/rules`, { [resource]: pattern, actions: list.join(','), deny: effect === 'deny' || undefined, from });
      return t('The rule is added.');
    },
  });
}

// The request names the effect and the networks, so that it removes no other rule of the same pattern.
const revoke = ({ user, effect, resource, pattern, actions, from }) => ask({
  title: t('Revoke a rule of {name}', { name: user }), action: t('Revoke'), confirm: user,
  intro: effect === 'deny' ? t('This removes {actions} from this deny rule for {pattern}.', { actions: actions.join(', '), pattern })
    : t('This removes {actions} from this allow rule for {pattern}. Deny rules stay.', { actions: actions.join(', '), pattern }),
  async run() {
    await change('DELETE', inInstance`users/${user}/rules`, { [resource]: pattern, actions: actions.join(','), [effect]: true, from: from.join(',') || 'none' });
    return t('The rule is revoked.');
  },
});

const rightsOf = ({ restricted, admin }) => (restricted ? t('only by its rules') : admin ? t('admin') : t('send and receive'));

export function render([users, rules]) {
  const refusal = refusalOf(), small = (text, run, kind = '') => button(text, run, { kind: `small ${kind}`, refusal });
  const networks = (title) => ({ name: 'from', title, value: ({ from }) => from.join(', ') || null, isMinor: true });
  return [userTabs([button(t('Grant access'), () => grant(users), { refusal }), button(t('Create user'), create, { kind: 'primary', refusal })]),
    card('all', null, null, table({
      id: 'users', rows: users, key: ({ accessKey }) => accessKey, sort: 'accessKey', pageRows: 10,
      columns: [{ name: 'accessKey', title: t('Access key'), kind: 'name', format: (name) => h('b', null, name) }, { name: 'rights', title: t('Rights'), value: rightsOf, format: badge, isMinor: true },
        networks(t('Networks without credentials')), minor(column.time('created', t('Created'))),
        { name: 'actions', isNumber: true, cell: (user) => h('div.actions', null, small(t('Change'), () => edit(user)), small(t('Rotate'), () => rotate(user.accessKey)),
          small(t('Delete'), () => remove(user.accessKey), 'bad')) }],
      none: empty(t('There are no users yet'), t('Create a user for each application.')),
    })),
    card('rules-card', t('Access rules'), null, table({
      id: 'rules', prefix: 'rules', rows: rules, key: (rule) => JSON.stringify(rule), sort: 'user',
      columns: [{ name: 'user', title: t('User'), kind: 'name' },
        { name: 'effect', title: t('Effect'), format: (effect) => (effect === 'deny' ? badge(t('deny'), 'critical') : badge(t('allow'), 'good')) },
        { name: 'resource', title: t('Resource'), kind: 'time', value: ({ resource }) => (resource === 'topic' ? t('Topic') : t('Group')) },
        { name: 'pattern', title: t('Pattern'), kind: 'name', format: (pattern) => h('code', null, pattern) },
        { name: 'actions', title: t('Actions'), value: ({ actions }) => actions.join(', ') }, networks(t('Only from these networks')),
        { name: 'revoke', isNumber: true, cell: (rule) => small(t('Revoke'), () => revoke(rule), 'bad') }],
      none: empty(t('There are no access rules'), t('A user without rules may send to and receive from everything in its instance.')),
    }))];
}
