// Lets the filter of a list search whole bodies. A list has only the beginning of a long body, so the cluster searches the rest.
import { explain, get, settled } from './api.js';
import { messageKey } from './columns.js';
import { h } from './dom.js';
import { redraw, view } from './router.js';
import { filterWords } from './table.js';
import { t } from './texts.js';

const TYPING_MS = 300, LIMIT = 1000, PAGES_MAX = 10;

const isCut = (row) => row.body === undefined;
const beginningHas = (row, word) => (row.body ?? row.bodyBegin ?? '').toLowerCase().includes(word.toLowerCase());

// Gives the keys of the messages that have the word, of those that were stored in the time of these rows.
async function search(where, query, word, rows) {
  const times = rows.map(({ stored }) => Date.parse(stored)), found = new Set();
  const range = { since: new Date(Math.min(...times)).toISOString(), until: new Date(Math.max(...times) + 1).toISOString() };
  for (let page = 0, before; page < PAGES_MAX; page++) {
    const { messages, older } = await get(where, { ...query, ...range, contains: word, limit: LIMIT, before });
    for (const row of messages) found.add(messageKey(row));
    if (!older) return found;
    before = older;
  }
  throw new Error(t('There are too many messages in this time.'));
}

// Gives the `deep` of a table of messages. `where` and `query` are a search that finds these rows.
export function bodyFilter(rows, where, query = {}) {
  const state = view.memory.bodyFilter ??= { answers: new Map() }, { q = '' } = view.params, words = filterWords(q);
  const answerOf = (row, word) => state.answers.get(word)?.get(messageKey(row));
  const openRows = (word) => rows.filter((row) => isCut(row) && answerOf(row, word) === undefined && !beginningHas(row, word));
  const open = words.find((word) => openRows(word).length > 0);

  // It runs one search at a time, and the next drawing starts the next one.
  async function ask() {
    const asked = openRows(open), keys = new Set(rows.map(messageKey));
    const { data: found, error } = await settled(search(where, query, open, asked));
    const known = [...state.answers.get(open) ?? []].filter(([key]) => keys.has(key));
    if (error) state.failure = { q, rows, error };
    else state.answers.set(open, new Map([...known, ...asked.map(messageKey).map((key) => [key, found.has(key)])]));
  }

  for (const word of state.answers.keys()) if (!words.includes(word)) state.answers.delete(word);
  if (state.failure?.q !== q || state.failure.rows !== rows) state.failure = null;
  if (open && !state.failure && !state.isBusy) {
    state.isBusy = true;
    setTimeout(async () => {
      if (view.memory.bodyFilter === state && view.params.q === q) await ask();
      state.isBusy = false;
      redraw();
    }, TYPING_MS);
  }
  return {
    has: (row, word) => beginningHas(row, word) || answerOf(row, word) === true,
    pending: open && (state.failure ? h('p#body-filter.notice.warning', { role: 'alert' }, t('The filter has searched only the beginning of long bodies.'), ' ', explain(state.failure.error))
      : h('p#body-filter.quiet.note', { role: 'status' }, t('Searching the rest of long bodies…'))),
  };
}
