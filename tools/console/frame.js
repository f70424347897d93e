// What surrounds every page: the menu, the choice of the instance, the state of the cluster, and the login form.
import { explain, isLoggedIn, leaveProxy } from './api.js';
import { field } from './dialog.js';
import { h } from './dom.js';
import { findingList } from './findings.js';
import { clock, count, sentence } from './format.js';
import { badge, button, empty, heading, link, readOnlyReason, roleWord, severityWord } from './parts.js';
import { address, go, redraw, reload, view } from './router.js';
import { choices, choose, t } from './texts.js';

// Each entry has its pages, its title and the outline of its icon.
const menu = () => [
  [['start'], t('Get started'), 'M6 3.5l10 6.5-10 6.5z'],
  [['overview'], t('Overview'), 'M3 3h6v8H3zM13 3h4v4h-4zM13 11h4v6h-4zM3 15h6v2H3z'],
  [['topics'], t('Topics'), 'M10 3l7 3.5-7 3.5-7-3.5zM3 10l7 3.5 7-3.5M3 13.5l7 3.5 7-3.5'],
  [['groups'], t('Groups'), 'M2 10h6M8 10l4-6h2M8 10h6M8 10l4 6h2M16 4h2M16 10h2M16 16h2'],
  [['messages', 'tail', 'transactions'], t('Messages'), 'M3 5h14v10H3zM3 5l7 6 7-6'],
  [['dead-letters'], t('Dead letters'), 'M10 3l8 14H2zM10 8v4M10 14.5v.01'],
  view.session?.isOperator && [['nodes'], t('Nodes'), 'M3 3h14v5H3zM3 12h14v5H3zM6 5.5h1M6 14.5h1'],
  [['users', 'audit'], t('Users'), 'M10 3a3 3 0 100 6 3 3 0 000-6zM4 17c0-6 12-6 12 0'],
  [['capacity', 'bills'], t('Capacity and bill'), 'M3 3v14h14M6 13l3-5 3 3 5-6'],
  [['instance', 'instances'], t('Instances'), 'M10 2.5l6.5 3.5v8L10 17.5 3.5 14V6zM3.5 6L10 9.5 16.5 6M10 9.5v8'],
].filter(Boolean);

const brand = () => h('div.brand', null, h('img', { src: 'icon.svg', alt: '', width: 26, height: 26 }), 'TideMQ');

function switches() {
  const select = (name, label, options) => h(`select#${name}`, {
    'aria-label': label, value: choices[name], onchange: ({ target }) => { choose(name, target.value); redraw(); },
  }, options.map(([value, title]) => h('option', { value }, title)));
  return h('div.switches', null,
    select('language', t('Language'), [['en', 'English'], ['zh-CN', '简体中文']]),
    select('theme', t('Theme'), [['system', t('System theme')], ['light', t('Light')], ['dark', t('Dark')]]));
}

export function loginForm(error, logIn) {
  const onsubmit = (event) => {
    const { key, secret } = event.target.elements;
    event.preventDefault();
    logIn(key.value.trim(), secret.value);
    secret.value = '';
  };
  return h('form#login.card', { onsubmit }, brand(), h('h1', null, t('Log in')),
    field({ name: 'key', id: 'key', label: t('Access key'), autocomplete: 'username', required: true, autofocus: true }),
    field({ name: 'secret', id: 'secret', label: t('Secret key'), type: 'password', autocomplete: 'current-password', required: true }),
    h('p.quiet', null, t('An operator logs in as @operator, with the password of the console.'), ' ', t('For an API key, give @key as the access key.')),
    h('p#login-error.bad', { role: 'alert' }, error && sentence(error)),
    h('button.primary', null, t('Log in')), switches());
}

// Behind a login proxy only the identity provider can log a person in. The proxy leads there once its own session has ended.
export const proxyLogin = (error) => h('div#login.card', null, brand(), h('h1', null, t('Log in')), h('p#login-error.bad', { role: 'alert' }, error),
  h('button.primary', { type: 'button', onclick: leaveProxy }, t('Log in again')), switches());

// Gives the word for the state, its colour, and a sentence if one is needed. It is green only if the checks found nothing.
function stateOf(instance, clusterError) {
  const { cluster, health } = view;
  if (clusterError) return [t('offline'), 'bad', `${explain(clusterError)} ${cluster ? t('What is shown is old. The page tries again.') : t('The page tries again.')}`];
  if (cluster?.leader === null) {
    return [t('no leader'), 'bad', t('No metadata node leads. Traffic is not known now; the rest is what {node} last heard.', { node: cluster.answeredBy })];
  }
  if (!health) return [t('connecting'), ''];
  if (health.error) return [t('health unknown'), 'bad', explain(health.error)];
  if (health.data.status !== 'ok') return [severityWord(health.data.status), health.data.status === 'warning' ? 'warning' : 'bad'];
  if (view.error || view.memory.lacksFigures) return [t('no figures'), 'warning'];
  return instance?.state === 'asleep' ? [t('asleep'), ''] : [t('live'), 'good'];
}

// The overview shows an operator the same findings with their remedies.
function findings() {
  const health = view.health?.data, { isOperator } = view.session ?? {};
  if (!(health?.findings.length > 0) || (isOperator && view.page === 'overview' && !view.error)) return null;
  return h('section#health.notice', { class: health.status, role: 'alert' },
    findingList(health.findings),
    h('p.quiet', null, health.omitted > 0 && `${t('{n} more are not shown.', { n: count(health.omitted) })} `,
      isOperator ? link('overview', '', t('The overview has the remedies.')) : t('Tell the operator of this cluster.')));
}

function topBar(state, kind, loadedMs, isLoading) {
  const section = menu().find(([pages]) => pages.includes(view.page)) ? view.page : 'overview';
  return h('header', null,
    view.instances?.length > 0 && h('label.instance', null, h('span.quiet', null, t('Instance')),
      h('select#instance', { value: view.instance, onchange: ({ target }) => go(address(section, '', {}, target.value)) },
        view.instances.map(({ instance, state: its }) => h('option', { value: instance }, its === 'asleep' ? t('{instance} (asleep)', { instance }) : instance)))),
    view.session && !view.session.mayChange && button(t('Read-only'), null, { kind: 'small', refusal: readOnlyReason() }),
    h('span#live.pill', { class: kind }, state),
    h('button#refresh.small', { type: 'button', onclick: reload, 'aria-busy': String(Boolean(isLoading)), title: t('Refresh') },
      t('Refresh'), loadedMs && h('span.quiet.minor', null, clock(loadedMs / 1000))),
    view.session?.isPerson && h('span#who.quiet', null, view.session.user.replace(/^@?sso:/, ''), ' ', view.session.role && badge(roleWord(view.session.role))),
    (isLoggedIn() || view.session?.isPerson) && h('button#logout.small', { type: 'button', onclick: () => dispatchEvent(new Event('log-out')), title: view.session?.user }, t('Log out')));
}

// Says why a page has no content.
function placeholder(page, instance) {
  if (!view.instances) return null;
  if (!page) return empty(t('There is no such page'), link('overview', '', t('Go to the overview.')));
  if (view.error) return heading(view.name || page.title(), { parent: view.name && [view.page, t('Back to the list')] });
  if (!instance && !page.needsNoInstance) return null;
  return [heading(view.name || page.title()), h('p#loading.empty', { role: 'status' }, t('Loading…'))];
}

function noticeOf(page, instance) {
  if (view.error) return explain(view.error);
  if (!view.instances || instance || page?.needsNoInstance) return '';
  return view.instance ? t('There is no instance {name}.', { name: view.instance }) : [t('There is no instance yet.'), ' ', link('instances', '', t('Create instance'))];
}

export function frame({ page, content, instance, clusterError, loadedMs, isLoading }) {
  const [state, kind, trouble] = stateOf(instance, clusterError), notice = trouble ?? noticeOf(page, instance), { cluster } = view;
  return h('div.frame', null,
    h('button.skip', { type: 'button', onclick: () => document.getElementById('main').focus() }, t('Skip to the content')),
    h('aside', null, brand(), h('nav#menu', { 'aria-label': t('Pages') }, menu().map(([pages, title, icon]) =>
      h('a', { key: pages[0], href: address(pages[0]), 'aria-current': pages.includes(view.page) && 'page' },
        h('svg', { viewBox: '0 0 20 20', 'aria-hidden': 'true' }, h('path', { d: icon })), title))), switches()),
    h('div.content', null, topBar(state, kind, loadedMs, isLoading),
      notice && h('p#notice.notice', { role: 'alert' }, notice), findings(),
      h('main#main', { tabindex: -1, class: (clusterError || view.error) && 'stale' },
        h('div.page', { key: `${view.instance}/${view.page}/${view.name}` }, content || placeholder(page, instance))),
      cluster && h('footer.quiet', null, h('span#about', null, [`TideMQ ${cluster.version}`, t('region {name}', { name: cluster.region }),
        t('answered by {node}', { node: cluster.answeredBy }), cluster.leader ? t('{node} leads', { node: cluster.leader }) : t('no leader'),
        t('times are local'), ''].join(' · ')), h('a', { href: 'api/v1/openapi.json' }, 'API'))));
}
