// The small parts that all pages are made of.
import { explain } from './api.js';
import { h, patch } from './dom.js';
import { DASH, count, duration } from './format.js';
import { address, setParams, view } from './router.js';
import { t, wordOf } from './texts.js';

const TOAST_MS = 8000;
let toastTimer = 0;

export function toast(text, isBad = false) {
  const box = document.getElementById('toast');
  patch(box, h('p', { class: isBad && 'bad' }, text));
  clearTimeout(toastTimer);
  toastTimer = setTimeout(() => patch(box), TOAST_MS);
}

export const link = (page, name, text = name, params = {}) => h('a', { href: address(page, name, params) }, text);
export const badge = (text, kind = '') => h('span.badge', { class: kind }, text);
export const note = (...content) => h('p.quiet.note', null, content);
export const empty = (title, ...advice) => h('div.empty', null, h('b', null, title), h('p', null, advice));
export const failure = (error) => h('p.notice', { role: 'alert' }, explain(error));
export const tiles = (...content) => h('section.tiles', null, content);
export const command = (text) => h('code.command', null, text);

// A group's retry topic and its dead-letter topic have no page of their own.
export function topicLink(topic) {
  if (!topic) return DASH;
  if (topic.startsWith('%DLQ%')) return link('dead-letters', topic.slice('%DLQ%'.length), topic);
  return topic.startsWith('%') ? topic : link('topics', topic);
}

export const age = ({ lag, lagMs }) => (lag > 0 ? duration(lagMs) : DASH);

// A cluster before format 17 does not count the unhandled dead letters, so all of them need attention.
export const unhandledOf = ({ deadLetters, unhandledDeadLetters }) => unhandledDeadLetters ?? deadLetters;

export function deadLetterLink(figures) {
  const { group, deadLetters } = figures, unhandled = unhandledOf(figures);
  if (!(deadLetters > 0)) return count(deadLetters);
  return h('a', { class: unhandled > 0 && 'bad', href: address('dead-letters', group) },
    unhandled < deadLetters ? t('{n} ({unhandled} unhandled)', { n: count(deadLetters), unhandled: count(unhandled) }) : count(deadLetters));
}

export const deadLetterTile = (figures, more) => tile('dead', t('Dead letters'), count(figures.deadLetters),
  [figures.deadLetters > 0 && `${t('Unhandled: {n}', { n: count(unhandledOf(figures)) })} · `, more], unhandledOf(figures) > 0);

export function tile(id, title, value, remark, isBad = false) {
  return h(`div#tile-${id}.card`, null, h('h2', null, title), h('b', { class: isBad && 'bad' }, value ?? DASH), h('p', null, remark));
}

// The options are { remark, actions }.
export function card(id, title, options, ...content) {
  return h(`section#${id}.card`, null,
    title && h('div.bar', null, h('h2', null, title, options?.remark && h('small', null, options.remark)), options?.actions), content);
}

// The top of a page. `parent` is the [page, title] of the list that the subject belongs to.
export function heading(title, { parent, badges, actions } = {}) {
  return h('div#heading.heading', null,
    h('div', null, parent && h('a.parent', { href: address(parent[0]) }, `‹ ${parent[1]}`), h('h1', { tabindex: -1 }, title), badges),
    actions && h('div.actions', null, actions));
}

// Pages that share an entry of the menu, as [page, title].
export const tabs = (...pages) => h('nav.tabs', { 'aria-label': t('Views') },
  pages.map(([page, title]) => h('a', { href: address(page, '', { topic: view.params.topic }), 'aria-current': page === view.page && 'page' }, title)));

// Rows of [name, value]. A row without a value is left out.
export const facts = (...rows) => h('dl.facts', null, rows.filter((row) => row && row[1] !== undefined && row[1] !== null && row[1] !== '')
  .map(([name, value]) => h('div', null, h('dt', null, name), h('dd', null, value))));

// Buttons for the values of one parameter of the address, as [value, title].
export function choice(param, label, current, options) {
  return h(`div#${param}.choice`, { role: 'group', 'aria-label': label }, options.map(([value, title]) =>
    h('button', { type: 'button', value, 'aria-pressed': String(value === current), onclick: () => setParams({ [param]: value }) }, title)));
}

// With a `refusal` the button is disabled, but stays focusable and says why when pressed: a phone shows no tooltip.
export function button(title, run, { kind, refusal, label } = {}) {
  const onclick = async () => {
    if (refusal) return toast(refusal, true);
    try {
      await run();
    } catch (error) {
      toast(explain(error), true);
    }
  };
  return h('button', { type: 'button', class: kind, 'aria-disabled': Boolean(refusal) && 'true', 'aria-label': label, title: refusal, onclick }, title);
}

// Copies the text of the element with this id. If the browser refuses, the text is selected.
export const copyButton = (title, id, kind) => button(title, async () => {
  const source = document.getElementById(id);
  getSelection().selectAllChildren(source);
  await navigator.clipboard?.writeText(source.textContent).then(() => toast(t('Copied')), () => {});
}, { kind });

export const readOnlyReason = () => (view.session.role === 'viewer' ? t('You have the role viewer, which may not change anything.')
  : view.session.why ?? t('This console is read-only.'));

// Why this visitor may not make a change, or undefined. `subject.may` lists a user's rights on a topic or a group.
export function refusalOf(right, subject) {
  if (!view.session.mayChange) return readOnlyReason();
  if (subject?.may && !subject.may.includes(right)) return t('Your access rules lack the right "{right}" for this. Ask the operator for it.', { right });
  return undefined;
}

export const roleWord = (role) => wordOf({ viewer: t('viewer'), owner: t('owner'), operator: t('operator'), administrator: t('administrator') }, role);
export const severityWord = (severity) => wordOf({ critical: t('critical'), warning: t('warning'), info: t('info') }, severity);
