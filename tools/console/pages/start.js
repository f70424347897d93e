// A tenant's start page: the endpoints, the CA certificate and a client program to paste. The programs are links to the templates
// that docs/examples/README.md describes.
import { getFile, save, settled } from '../api.js';
import { field } from '../dialog.js';
import { h } from '../dom.js';
import { button, card, choice, copyButton, facts, failure, heading, link, note } from '../parts.js';
import { inInstance, redraw, view } from '../router.js';
import { t } from '../texts.js';

const LANGUAGES = { python: 'Python', java: 'Java', go: 'Go', node: 'Node.js', rust: 'Rust' };
const REFRESH_MS = 60000;

// The program runs in a shell, so it takes only values that need no quoting in any of its languages.
const PLAIN = /^[\w.:%+/=[\]|-]+$/;

const languageOf = () => (Object.hasOwn(LANGUAGES, view.params.example) ? view.params.example : 'python');

export const title = () => t('Get started');
export const waitMs = () => REFRESH_MS;

export async function load(get) {
  const names = Object.keys(LANGUAGES), list = async (where) => (await settled(get(where, { settings: true }))).data ?? [];
  const [place, topics, groups, templates] = await Promise.all([get(inInstance`endpoints`), list(inInstance`topics`), list(inInstance`groups`),
    view.memory.templates ?? settled(Promise.all(names.map(async (name) => [name, await getFile(`examples/${name}.txt`)])).then(Object.fromEntries))]);
  if (templates.data) view.memory.templates = templates;
  return { ...place, templates, groups: groups.map(({ group }) => group),
    topics: topics.filter(({ type }) => ['normal', 'mixed'].includes(type)).map(({ topic }) => topic) };
}

function programOf(template, ca, values) {
  const program = template.replace(/^# shellcheck .*\n/m, '').replace(/@([A-Z_]+)@/g, (_, name) => (PLAIN.test(values[name] ?? '') ? values[name] : `YOUR_${name}`));
  return `cat >ca.pem <<'END'\n${ca.trim()}\nEND\n${program}`;
}

// What the visitor types stays in the memory of this page. The address must not hold a secret.
function programCard({ endpoints, ca, topics, groups, templates }) {
  if (templates.error) return card('program-card', t('A first program'), null, failure(templates.error));
  const { session, memory } = view, typed = memory.typed ??= {};
  // Nothing is chosen at first, because the program would take messages from a group that is in use.
  const choices = (names) => ({ options: [['', t('Choose…')], ...names] });
  const values = { ENDPOINT: endpoints[0], CA: 'ca.pem', ACCESS_KEY: session.instance && !session.isPerson ? session.user : '', ...typed };
  const oninput = ({ target }) => {
    typed[target.name] = target.value.trim();
    redraw();
  };
  const input = (name, label, more) => field({ name, label, value: values[name], ...more });
  return card('program-card', t('A first program'), { actions: choice('example', t('Programming language'), languageOf(), Object.entries(LANGUAGES)) },
    note(t('It sends a message with the official gRPC client, and receives it. Paste it into a shell in an empty directory.')),
    h('p.notice.warning', null, t('The program acknowledges every message that it receives. Choose a topic and a group that no application uses.')),
    h('div#values.search', { oninput }, topics.length > 0 && input('TOPIC', t('Topic'), choices(topics)), groups.length > 0 && input('GROUP', t('Group'), choices(groups)),
      input('ACCESS_KEY', t('Access key')), input('SECRET_KEY', t('Secret key'), { type: 'password', autocomplete: 'new-password' })),
    h('ul#missing.quiet.note', null,
      topics.length === 0 && h('li', null, link('topics', '', t('Create a topic of the type normal first.'))),
      groups.length === 0 && h('li', null, link('groups', '', t('Create a group first.'))),
      !values.ACCESS_KEY && h('li', null, link('users', '', t('Create a user to get an access key and a secret key.'))),
      h('li', null, t('The secret key stays in this page. Replace any word that begins with YOUR_ before you run the program.'))),
    h('div.actions', null, copyButton(t('Copy the program'), 'program', 'primary')),
    h('pre#program.listing', { tabindex: 0, 'aria-label': t('A first program') }, programOf(templates.data[languageOf()], ca, values)));
}

const endpointsCard = ({ instance, region, endpoints }) => card('endpoints-card', t('Endpoint'), { actions: endpoints.length > 0 && copyButton(t('Copy'), 'endpoint', 'small') },
  endpoints.length === 0 && h('p.notice.warning', null, t('There is no endpoint, because no compute node is serving.')),
  facts([t('Endpoint'), endpoints[0] && h('code#endpoint', null, endpoints[0])],
    endpoints.length > 1 && [t('Other endpoints'), endpoints.slice(1).map((one) => h('div', null, h('code', null, one)))], [t('Instance'), instance], [t('Region'), region]),
  note(t('Classic clients use the endpoint as their name server. The access key selects the instance.')));

const certificateCard = ({ ca }) => card('ca-card', t('CA certificate'),
  { actions: [copyButton(t('Copy'), 'ca', 'small'), button(t('Download'), () => save('ca.pem', ca), { kind: 'small' })] },
  h('pre#ca.listing', { tabindex: 0, 'aria-label': t('CA certificate') }, ca));

export const render = (data) => [heading(title()), h('div.halves.even', null, endpointsCard(data), certificateCard(data)), programCard(data)];
