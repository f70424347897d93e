// The users of an instance and their access rules.
import { change } from '../api.js';
import { column, minor } from '../columns.js';
import { ask, changedOf, tell } from '../dialog.js';
import { h } from '../dom.js';
import { time } from '../format.js';
import { badge, button, card, empty, facts, heading, note, refusalOf, roleWord, tabs } from '../parts.js';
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

const mayGiveRoles = () => ['owner', 'administrator'].includes(view.session.role);
const mayGiveNetworks = () => ['operator', 'administrator'].includes(view.session.role);
const roleOf = (user) => user?.role ?? 'none';

const userFields = (user) => [
  mayGiveRoles() && { name: 'role', label: t('Role'), value: roleOf(user),
    options: [['none', t('none: an application')], ['viewer', t('viewer: may only look')], ['owner', t('owner: may do everything in the instance')]] },
  { name: 'admin', label: t('Admin'), type: 'checkbox', value: user?.admin ?? false, when: ({ role = roleOf(user) }) => role === 'none',
    help: t('An admin user may create and change topics and groups.') },
  mayGiveNetworks() && { name: 'from', label: t('Networks without credentials'), value: user && (user.from.join(',') || 'none'), placeholder: 'none',
    help: t('Clients without credentials in these networks act as this user, such as 10.0.0.0/8.') },
].filter(Boolean);

const create = () => ask({
  title: t('Create user'), action: t('Create'), fields: [{ name: 'user', label: t('Access key'), required: true, help: t('Use letters, digits, underscores, hyphens and dots.') }, ...userFields()],
  async run({ admin, role, ...values }) {
    const user = await change('POST', inInstance`users`, { ...values, admin: admin || undefined, role: role === 'none' ? undefined : role });
    if (!user.secretKey) throw new Error(t('The user {name} exists already.', { name: user.accessKey }));
    showSecret(user);
  },
});

function edit(user) {
  const fields = userFields(user);
  ask({
    title: t('Change {name}', { name: user.accessKey }), action: t('Save'), fields,
    async run(values) {
      const changed = changedOf(mayGiveNetworks() ? { from: 'none', ...values } : values, fields);
      if (Object.keys(changed).length === 0) return t('Nothing was changed.');
      await change('PATCH', inInstance`users/${user.accessKey}`, changed);
      return t('The change is saved.');
    },
  });
}

const hasOldSecret = ({ oldSecretUntil }) => Date.parse(oldSecretUntil) > Date.now();
const lastUseOf = ({ oldSecretLastUsed }) => (oldSecretLastUsed ? time(oldSecretLastUsed) : t('not since the rotation'));

function rotate(user) {
  const name = user.accessKey, hours = (n) => [`${n}h`, t('{n} h', { n })], days = (n) => [`${n}d`, t('{n} d', { n })];
  ask({
    title: t('Rotate the secret key of {name}', { name }), action: t('Rotate'), confirm: name,
    intro: [t('Clients need the new secret key before the old one stops working.'), ' ', hasOldSecret(user) && t('The secret key that the last rotation has kept stops working at once.')],
    fields: [{ name: 'keepOld', label: t('Keep the old secret key for'), options: [['', t('no time: it stops at once')], hours(1), hours(24), days(7), days(30), days(90)] }],
    run: async (values) => showSecret({ accessKey: name, ...await change('POST', inInstance`users/${name}/rotate`, values) }),
  });
}

const dropOld = (user) => ask({
  title: t('End the old secret key of {name}', { name: user.accessKey }), action: t('End now'),
  intro: t('Clients that still use it lose their access. Its last use: {time}.', { time: lastUseOf(user) }),
  async run() {
    await change('PATCH', inInstance`users/${user.accessKey}`, { dropOld: true });
    return t('The change is saved.');
  },
});

const oldSecretsCard = (users, small) => users.length > 0 && card('old-secrets-card', t('Old secret keys'), null,
  note(t('These still work beside the new ones. End one when its clients have stopped using it.')),
  table({
    id: 'old-secrets', prefix: 'old', rows: users, key: ({ accessKey }) => accessKey, sort: 'accessKey',
    columns: [{ name: 'accessKey', title: t('Access key'), kind: 'name' }, column.time('oldSecretUntil', t('Works until')),
      { ...column.time('oldSecretLastUsed', t('Last used')), cell: lastUseOf }, { name: 'actions', isNumber: true, cell: (user) => small(t('End now'), () => dropOld(user), 'bad') }],
  }));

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

function rightsOf(user) {
  if (roleOf(user) !== 'none') return roleWord(user.role);
  return user.restricted ? t('only by its rules') : user.admin ? t('admin') : t('send and receive');
}

export function render([users, rules]) {
  const refusal = refusalOf(), small = (text, run, kind = '') => button(text, run, { kind: `small ${kind}`, refusal });
  const networks = (title) => ({ name: 'from', title, value: ({ from }) => from.join(', ') || null, isMinor: true });
  return [userTabs([button(t('Grant access'), () => grant(users), { refusal }), button(t('Create user'), create, { kind: 'primary', refusal })]),
    card('all', null, null, table({
      id: 'users', rows: users, key: ({ accessKey }) => accessKey, sort: 'accessKey', pageRows: 10,
      columns: [{ name: 'accessKey', title: t('Access key'), kind: 'name', format: (name) => h('b', null, name) }, { name: 'rights', title: t('Rights'), value: rightsOf, format: badge },
        networks(t('Networks without credentials')), minor(column.time('created', t('Created'))),
        { name: 'actions', isNumber: true, cell: (user) => h('div.actions', null, small(t('Change'), () => edit(user)), small(t('Rotate'), () => rotate(user)),
          small(t('Delete'), () => remove(user.accessKey), 'bad')) }],
      none: empty(t('There are no users yet'), t('Create a user for each application.')),
    })),
    oldSecretsCard(users.filter(hasOldSecret), small),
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
