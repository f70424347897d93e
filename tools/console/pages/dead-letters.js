// The dead letters of one group.
import { change, explain, settled } from '../api.js';
import { bodyFilter } from '../body-filter.js';
import { column, messageKey, minor } from '../columns.js';
import { ask } from '../dialog.js';
import { h } from '../dom.js';
import { count, time } from '../format.js';
import { getNewest, olderNote } from '../newest.js';
import { badge, button, card, choice, empty, heading, note, refusalOf } from '../parts.js';
import { address, inInstance, redraw, reload, view } from '../router.js';
import { table } from '../table.js';
import { t } from '../texts.js';

const LIMIT = 500;
const IDS_MAX = 64; // of one request
const NOT_FOUND = 404;

export const title = () => t('Dead letters');
export const inputs = ['since', 'before', 'show'];
export const waitMs = () => Infinity; // the list is read from the log, so only the visitor repeats it

// A link to one dead letter has `since`. That list is read forward, so that it begins with this letter.
export async function load(get) {
  const { since, show } = view.params, where = inInstance`groups/${view.name}/dead-letters`;
  const query = { limit: LIMIT, since, unhandled: show === 'unhandled' || undefined };
  const [letters, rights] = await Promise.all([since ? get(where, query) : getNewest(get, where, query),
    view.session.isOperator ? {} : settled(get(inInstance`groups/${view.name}`, { settings: true }))]);
  return { ...letters, rights: rights.data };
}

function outcomeOf(answer) {
  const reasons = { resentBefore: t('already resent'), handledBefore: t('marked as handled'), duplicates: t('replaced by a newer dead letter'), pending: t('available again after a reset'),
    topicDeleted: t('of a deleted topic'), expired: t('expired'), ofLiteTopics: t('of a lite topic'), gone: t('expired or of a deleted topic') };
  return [t('Dead letters resent: {n}.', { n: count(answer.resent) }), ...Object.entries(reasons).filter(([name]) => answer[name] > 0)
    .map(([name, reason]) => t('Skipped, {reason}: {n}.', { reason, n: count(answer[name]) }))].join(' ');
}

const post = async (group, values) => outcomeOf(await change('POST', inInstance`groups/${group}/dead-letters/resend`, values));

const resend = (group, id) => ask({
  title: t('Resend the dead letter'), action: t('Resend'), run: () => post(group, { id }),
  intro: t('Only the group {name} receives the message {id} again.', { name: group, id }),
});

const resendAll = (group) => ask({
  title: t('Resend all dead letters of {name}', { name: group }), action: t('Resend all'), confirm: group,
  run: ({ confirm, includeHandled }) => post(group, { confirm, all: true, includeHandled: includeHandled || undefined }),
  intro: t('The group receives every unhandled dead letter, also those that this list does not show. Fix the cause of the failures first.'),
  fields: [{ name: 'includeHandled', label: t('Also resend those that were marked as handled'), type: 'checkbox' }],
});

const selected = () => (view.memory.selected ??= new Set());

// A request resends one letter. A letter that is done leaves the selection, so that a second try sends only the rest.
function resendSome(group, ids) {
  const left = new Set(ids), total = { resent: 0 };
  ask({
    title: t('Resend the selected dead letters'), action: t('Resend'), intro: t('Selected dead letters: {n}. Only the group {name} receives them again.', { n: count(ids.length), name: group }),
    async run() {
      for (const id of left) {
        const { data, error } = await settled(change('POST', inInstance`groups/${group}/dead-letters/resend`, { id }));
        if (error && error.status !== NOT_FOUND) {
          reload();
          throw new Error(`${outcomeOf(total)} ${explain(error)}`);
        }
        for (const [name, n] of Object.entries(data ?? { gone: 1 })) if (typeof n === 'number') total[name] = (total[name] ?? 0) + n;
        left.delete(id);
        selected().delete(id);
      }
      return outcomeOf(total);
    },
  });
}

async function mark(group, requests) {
  let n = 0;
  for (const values of requests) n += (await change('POST', inInstance`groups/${group}/dead-letters/handle`, values)).handled;
  selected().clear();
  return t('Dead letters marked as handled: {n}.', { n: count(n) });
}

const markSome = (group, ids) => ask({
  title: t('Mark as handled'), action: t('Mark as handled'),
  intro: t('Selected dead letters: {n}. They stay stored, and you can still resend them. You cannot remove the mark.', { n: count(ids.length) }),
  run: () => mark(group, Array.from({ length: Math.ceil(ids.length / IDS_MAX) }, (_, i) => ({ id: ids.slice(i * IDS_MAX, (i + 1) * IDS_MAX) }))),
});

const markAll = (group) => ask({
  title: t('Mark all dead letters of {name} as handled', { name: group }), action: t('Mark all as handled'), confirm: group,
  intro: t('This marks every dead letter up to now, also those that this list does not show. They stay stored, and you can still resend them. You cannot remove the mark.'),
  run: (values) => mark(group, [{ ...values, all: true }]),
});

function checkbox({ messageId, resent }) {
  const onchange = ({ target }) => {
    selected()[target.checked ? 'add' : 'delete'](messageId);
    redraw();
  };
  return !resent && h('input.pick', { type: 'checkbox', checked: selected().has(messageId), 'aria-label': t('Select {id}', { id: messageId }), onchange });
}

const stateOf = ({ resent, handled }) => (resent ? t('Resent') : handled ? t('Handled') : t('Unhandled'));

const actionsOf = (group, { resent, handled, messageId }, refusal) => h('div.row-actions', null,
  !resent && button(t('Resend'), () => resend(group, messageId), { kind: 'small', refusal }),
  !handled && button(t('Mark as handled'), () => markSome(group, [messageId]), { kind: 'small', refusal }));

function sinceNote({ messages, more }) {
  const { since, q, show } = view.params;
  return note(t('This list begins at {time}.', { time: time(since) }), ' ', h('a', { href: address('dead-letters', view.name) }, t('Show all dead letters.')), ' ',
    more && messages.length > 0 && h('a', { href: address('dead-letters', view.name, { since: messages.at(-1).stored, q, show }) }, t('Show the next ones.')));
}

export function render(letters) {
  const { messages, rights } = letters, group = view.name, refusal = refusalOf('sub', rights), { since, show, before } = view.params;
  const chosen = messages.filter(({ messageId, resent }) => !resent && selected().has(messageId)), idsOf = (rows) => [...new Set(rows.map(({ messageId }) => messageId))];
  const ids = idsOf(chosen), unhandledIds = idsOf(chosen.filter(({ handled }) => !handled));
  const isNone = messages.length === 0 && !letters.more && !since && !show && !before, ofAll = refusal ?? (isNone ? t('There are no dead letters') : undefined);
  return [
    heading(group, { parent: ['dead-letters', title()], actions: [h('a.button', { href: address('groups', group) }, t('Show the group')),
      button(t('Mark all as handled'), () => markAll(group), { refusal: ofAll }), button(t('Resend all'), () => resendAll(group), { kind: 'primary', refusal: ofAll })] }),
    card('all', null, null, since ? sinceNote(letters) : olderNote(letters),
      table({
        id: 'letters', rows: since ? [...messages].reverse() : messages, key: messageKey, deep: bodyFilter(messages, inInstance`topics/${`%DLQ%${group}`}/messages`),
        tools: [choice('show', t('State'), show ?? '', [['', t('All')], ['unhandled', t('Unhandled')]]),
          ids.length > 0 && button(t('Resend {n}', { n: count(ids.length) }), () => resendSome(group, ids), { refusal }),
          unhandledIds.length > 0 && button(t('Mark {n} as handled', { n: count(unhandledIds.length) }), () => markSome(group, unhandledIds), { refusal })],
        columns: [{ name: 'selected', cell: checkbox }, minor(column.time('stored', t('Dead since'))), column.messageId(() => undefined), minor(column.topic('originTopic')),
          column.keys(), minor(column.body()), { name: 'attempts', title: t('Attempts'), isNumber: true, isMinor: true },
          { name: 'state', title: t('State'), value: stateOf, cell: (letter) => badge(stateOf(letter), letter.handled ? 'good' : 'warning') },
          { name: 'actions', isNumber: true, cell: (letter) => actionsOf(group, letter, refusal) }],
        none: empty(show ? t('There are no unhandled dead letters') : t('There are no dead letters'),
          t('A message becomes a dead letter when a group fails to process it in all of its attempts.')),
      })),
  ];
}
