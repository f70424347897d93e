// The search for messages by key, id or time.
import { get as getOnce, settled } from '../api.js';
import { column, messageKey, minor } from '../columns.js';
import { field, valuesOf } from '../dialog.js';
import { h } from '../dom.js';
import { count, time } from '../format.js';
import { card, empty, heading, note, tabs } from '../parts.js';
import { address, go, inInstance, redraw, setParams, view } from '../router.js';
import { table } from '../table.js';
import { t } from '../texts.js';

const LIMIT = 200;

export const title = () => t('Messages');
export const inputs = ['topic', 'key', 'since', 'until'];
export const blank = { isWaiting: true };
export const waitMs = () => Infinity; // a search reads the log, so only the visitor repeats it

// A key is looked up in an index, so it needs no time range. A topic alone is read from a time on.
const sinceOf = ({ since, key, topic }) => since ?? (topic && !key ? '-15m' : 'earliest');

export function load(get) {
  const { topic, key, until } = view.params;
  if (!topic && !key) return Promise.resolve({});
  return get(topic ? inInstance`topics/${topic}/messages` : inInstance`messages`, { key, since: sinceOf(view.params), until, limit: LIMIT });
}

export const messageTabs = () => [heading(title()), tabs(['messages', t('Search')], ['tail', t('Live tail')], ['transactions', t('Open transactions')])];

// The names are fetched when the visitor first needs them, because there may be thousands.
export function topicField(attributes) {
  const { memory } = view;
  async function onfocus() {
    if (memory.topics) return;
    memory.topics = [];
    memory.topics = ((await settled(getOnce(inInstance`topics`, { settings: true }))).data ?? []).map(({ topic }) => h('option', { value: topic }));
    redraw();
  }
  return [field({ name: 'topic', label: t('Topic'), value: view.params.topic, list: 'topic-names', onfocus, ...attributes }), h('datalist#topic-names', null, memory.topics)];
}

export const messageColumns = () => [minor(column.time('stored')), column.messageId(), minor(column.topic()), column.keys(), minor(column.tag()), column.body(), minor(column.bodySize())];

// The address has absolute times in UTC, so that it means the same to a colleague in another time zone.
function searchForm() {
  const { params } = view, ranges = [['', t('Automatic')], ['-15m', t('Last 15 minutes')], ['-1h', t('Last hour')], ['-24h', t('Last 24 hours')], ['earliest', t('All stored messages')]];
  const isAbsolute = (text) => /^\d{4}-/.test(text ?? '') && !Number.isNaN(Date.parse(text));
  const range = view.memory.range ?? (isAbsolute(params.since) || params.until ? 'between' : params.since ?? '');
  const timeField = (name, label) => field({ name, label, type: 'datetime-local', step: 1, required: name === 'since', value: isAbsolute(params[name]) ? time(params[name]).replace(' ', 'T') : '' });
  function onsubmit(event) {
    const { topic, key, range: chosen, since, until } = valuesOf(event.target), utc = (local) => local && new Date(local).toISOString();
    event.preventDefault();
    go(address('messages', '', { topic, key, since: chosen === 'between' ? utc(since) : chosen, until: utc(until) }));
  }
  return h('form#search.search', { onsubmit }, topicField({ placeholder: t('All topics') }), field({ name: 'key', label: t('Key'), value: params.key, placeholder: 'order-4711' }),
    field({ name: 'range', label: t('Time'), value: range, options: [...ranges, ['between', t('Between two times')]], onchange: ({ target }) => { view.memory.range = target.value; redraw(); } }),
    range === 'between' && [timeField('since', t('From')), timeField('until', t('To'))], h('button.primary', null, t('Search')));
}

function idForm() {
  const onsubmit = (event) => {
    event.preventDefault();
    go(address('messages', valuesOf(event.target).messageId));
  };
  return h('form#by-id.search', { onsubmit }, field({ name: 'messageId', label: t('Message id'), required: true }), h('button', null, t('Open')));
}

function results({ isWaiting, messages, more }) {
  if (isWaiting) return !view.error && h('p#loading.empty', { role: 'status' }, t('Searching…'));
  if (!messages) return empty(t('Find a message'), t('Give its key, or a topic and a time, or its id.'));
  return [more && note(t('These are the first {n} matches. Narrow the time to see the others.', { n: count(messages.length) })), table({
    id: 'messages', rows: messages, key: messageKey, sort: '-stored', columns: messageColumns(),
    none: empty(t('No message matches'), t('A key must match exactly. Messages older than the retention time are gone.'), ' ',
      sinceOf(view.params) !== 'earliest' && h('button.small', { type: 'button', onclick: () => setParams({ since: 'earliest', until: '' }) }, t('Search all stored messages'))),
    tools: sinceOf(view.params) === '-15m' && h('span.quiet', null, t('Last 15 minutes')),
  })];
}

export const render = (found) => [messageTabs(), h('section#forms.card.forms', null, searchForm(), idForm()), card('results', null, null, results(found))];
