// The live tail: the messages that arrive in a topic while the page is open. It reads as no group, and so consumes nothing.
import { bodyFilter } from '../body-filter.js';
import { messageKey } from '../columns.js';
import { valuesOf } from '../dialog.js';
import { h } from '../dom.js';
import { count } from '../format.js';
import { button, card, empty, note } from '../parts.js';
import { address, go, inInstance, reload, view } from '../router.js';
import { table } from '../table.js';
import { t } from '../texts.js';
import { messageColumns, messageTabs, topicField } from './messages.js';

const KEPT = 500;

export const title = () => t('Live tail');
export const inputs = ['topic'];
export const blank = [];

// A request waits in the node until a message comes. The pause between two keeps ten tails at 4 % of a core.
export const waitMs = (costMs) => (view.params.topic && !view.memory.isPaused ? Math.max(view.error ? 5000 : 1000, 250 * costMs) : Infinity);

export async function load(get) {
  const { memory, params: { topic } } = view;
  memory.messages ??= [];
  if (!topic || memory.isPaused) return memory.messages;
  const where = inInstance`topics/${topic}/tail`;
  memory.cursor ??= (await get(where, { noWait: true })).cursor; // so that a pause during the first wait loses nothing
  const { messages, cursor, more } = await get(where, { cursor: memory.cursor }).catch((error) => {
    if (error.status >= 400 && error.status < 429) memory.cursor = undefined; // the topic is gone, and a new one needs a new cursor
    throw error;
  });
  // A page that fell further and further behind a busy topic would not be live, so it skips to the end.
  return Object.assign(memory, { cursor: more ? undefined : cursor, hasSkipped: memory.hasSkipped || more,
    messages: [...messages.reverse(), ...memory.messages].slice(0, KEPT) }).messages;
}

export function render(messages) {
  const { memory, params: { topic } } = view;
  const onsubmit = (event) => {
    event.preventDefault();
    Object.assign(memory, { isPaused: false, cursor: view.error ? undefined : memory.cursor }); // the topic may have been created anew
    go(address('tail', '', valuesOf(event.target)));
  };
  const toggle = () => {
    memory.isPaused = !memory.isPaused;
    reload();
  };
  return [messageTabs(), h('section#forms.card.forms', null, h('form#follow.search', { onsubmit }, topicField({ required: true }), h('button.primary', null, t('Follow')))),
    card('results', null, null, !topic ? empty(t('Choose a topic'), t('New messages appear here as they arrive. No group loses a message by this.')) : [
      memory.hasSkipped && note(t('The topic gets more messages than this page can show, so some are left out.')),
      table({
        id: 'messages', rows: messages, key: messageKey, columns: messageColumns(), deep: bodyFilter(messages, inInstance`topics/${topic}/messages`),
        tools: [h('span.pill', { key: 'state', class: !memory.isPaused && !view.error && 'good' }, memory.isPaused ? t('paused') : t('showing the newest {n} at most', { n: count(KEPT) })),
          button(memory.isPaused ? t('Resume') : t('Pause'), toggle, { kind: 'small' })],
        none: empty(t('Waiting for messages'), t('Messages that are sent from now on appear here.')),
      })])];
}
