// A topic's newest messages, and the search for messages by key, tag, time, offset or id.
import { get as getOnce, settled } from '../api.js';
import { bodyFilter } from '../body-filter.js';
import { column, messageKey, minor } from '../columns.js';
import { field, valuesOf } from '../dialog.js';
import { h } from '../dom.js';
import { DASH, time } from '../format.js';
import { getNewest, olderNote } from '../newest.js';
import { card, empty, heading, tabs } from '../parts.js';
import { address, go, inInstance, redraw, setParams, view } from '../router.js';
import { table } from '../table.js';
import { t } from '../texts.js';

const LIMIT = 200;

export const title = () => t('Messages');
export const inputs = ['topic', 'key', 'tag', 'contains', 'since', 'until', 'queue', 'offset', 'before'];
export const blank = { isWaiting: true };
export const waitMs = () => Infinity; // a search reads the log, so only the visitor repeats it

const searchPath = ({ topic }) => (topic ? inInstance`topics/${topic}/messages` : inInstance`messages`);

export function load(get) {
  const { topic, key, tag, contains, since, until, queue, offset } = view.params;
  if (!topic && !key) return Promise.resolve({});
  const where = searchPath(view.params);
  if (topic && offset) return get(where, { queue, offset });
  return getNewest(get, where, { key, tag, contains, since, until, queue: topic && queue, limit: LIMIT });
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
  const { params } = view, ranges = [['', t('All stored messages')], ['-15m', t('Last 15 minutes')], ['-1h', t('Last hour')], ['-24h', t('Last 24 hours')]];
  const isAbsolute = (text) => /^\d{4}-/.test(text ?? '') && !Number.isNaN(Date.parse(text));
  const range = view.memory.range ?? (isAbsolute(params.since) || params.until ? 'between' : params.since?.replace('earliest', '') ?? '');
  const timeField = (name, label) => field({ name, label, type: 'datetime-local', step: 1, required: name === 'since', value: isAbsolute(params[name]) ? time(params[name]).replace(' ', 'T') : '' });
  function onsubmit(event) {
    const { topic, key, tag, contains, queue, offset, range: chosen, since, until } = valuesOf(event.target), utc = (local) => local && new Date(local).toISOString();
    event.preventDefault();
    // An offset names one message, so the other filters do not apply to it.
    go(address('messages', '', offset ? { topic, queue, offset } : { topic, key, tag, contains, queue, since: chosen === 'between' ? utc(since) : chosen, until: utc(until) }));
  }
  // The browser checks these rules before it submits, and points at the field that is missing.
  function onclick({ target: { form } }) {
    const { key, tag, contains, queue, offset } = valuesOf(form);
    form.elements.queue.required = Boolean(offset);
    form.elements.topic.required = Boolean(queue || offset || ((tag || contains) && !key));
  }
  const numberField = (name, label) => field({ name, label, value: params[name], inputmode: 'numeric', pattern: '\\s*\\d+\\s*' });
  return h('form#search.search', { onsubmit }, topicField({ placeholder: t('All topics') }), field({ name: 'key', label: t('Key'), value: params.key, placeholder: 'order-4711' }),
    field({ name: 'tag', label: t('Tag'), value: params.tag, placeholder: 'paid || shipped' }),
    field({ name: 'contains', label: t('Body contains'), value: params.contains }),
    field({ name: 'range', label: t('Time'), value: range, options: [...ranges, ['between', t('Between two times')]], onchange: ({ target }) => { view.memory.range = target.value; redraw(); } }),
    range === 'between' && [timeField('since', t('From')), timeField('until', t('To'))],
    numberField('queue', t('Queue')), numberField('offset', t('Offset')), h('button.primary', { onclick }, t('Search')));
}

function idForm() {
  const onsubmit = (event) => {
    event.preventDefault();
    go(address('messages', valuesOf(event.target).messageId));
  };
  return h('form#by-id.search', { onsubmit }, field({ name: 'messageId', label: t('Message id'), required: true }), h('button', null, t('Open')));
}

function noMatch({ more }) {
  const { key, tag, since, until, before } = view.params;
  if (more) return empty(t('No message matches so far'));
  if (before) return empty(t('No older message matches'));
  return empty(t('No message matches'), (key || tag) && [t('A key or a tag must match exactly.'), ' '], t('Messages older than the retention time are gone.'), ' ',
    ((since && since !== 'earliest') || until) && h('button.small', { type: 'button', onclick: () => setParams({ since: '', until: '' }) }, t('Search all stored messages')));
}

// The rows keep the order of the answer, which is also right for equal times.
function results(found) {
  if (found.isWaiting) return !view.error && h('p#loading.empty', { role: 'status' }, t('Searching…'));
  if (!found.messages) return empty(t('Find a message'), t('Give a topic to see its newest messages, or a key, or an id.'));
  const columns = messageColumns(), place = (name, title) => ({ name, title, isNumber: true, isMinor: true, format: (number) => number ?? DASH });
  if (view.params.topic) columns.splice(2, 1, { ...place('queue', t('Queue')), value: ({ liteTopic, queue }) => liteTopic ?? queue }, place('offset', t('Offset')));
  const { topic, key, tag, queue, offset } = view.params, deep = bodyFilter(found.messages, searchPath(view.params), topic && offset ? { queue } : { key, tag, queue: topic && queue });
  return [olderNote(found), table({ id: 'messages', rows: found.messages, key: messageKey, columns, deep, none: noMatch(found) })];
}

export const render = (found) => [messageTabs(), h('section#forms.card.forms', null, searchForm(), idForm()), card('results', null, null, results(found))];
