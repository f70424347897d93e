// The dead letters of one group.
import { change, settled } from '../api.js';
import { column, messageKey, minor } from '../columns.js';
import { ask } from '../dialog.js';
import { h } from '../dom.js';
import { count, time } from '../format.js';
import { badge, button, card, empty, heading, note, refusalOf } from '../parts.js';
import { address, inInstance, view } from '../router.js';
import { table } from '../table.js';
import { t } from '../texts.js';

const LIMIT = 500;

export const title = () => t('Dead letters');
export const inputs = ['since'];
export const waitMs = () => Infinity; // the list is read from the log, so only the visitor repeats it

export async function load(get) {
  const [letters, rights] = await Promise.all([get(inInstance`groups/${view.name}/dead-letters`, { limit: LIMIT, since: view.params.since }),
    view.session.isOperator ? {} : settled(get(inInstance`groups/${view.name}`, { settings: true }))]);
  return { ...letters, rights: rights.data };
}

function outcomeOf(answer) {
  const reasons = { resentBefore: t('already resent'), duplicates: t('replaced by a newer dead letter'), pending: t('available again after a reset'),
    topicDeleted: t('of a deleted topic'), expired: t('expired'), ofLiteTopics: t('of a lite topic') };
  return [t('Dead letters resent: {n}.', { n: count(answer.resent) }), ...Object.entries(reasons).filter(([name]) => answer[name] > 0)
    .map(([name, reason]) => t('Skipped, {reason}: {n}.', { reason, n: count(answer[name]) }))].join(' ');
}

const post = async (group, values) => outcomeOf(await change('POST', inInstance`groups/${group}/dead-letters/resend`, values));

const resend = (group, id) => ask({
  title: t('Resend the dead letter'), action: t('Resend'), run: () => post(group, { id }),
  intro: t('Only the group {name} receives the message {id} again.', { name: group, id }),
});

const resendAll = (group) => ask({
  title: t('Resend all dead letters of {name}', { name: group }), action: t('Resend all'), confirm: group, run: (values) => post(group, { ...values, all: true }),
  intro: t('The group receives every dead letter that was not resent before, also those that this list does not show. Fix the cause of the failures first.'),
});

export function render({ messages, more, rights }) {
  const group = view.name, refusal = refusalOf('sub', rights), { since, q } = view.params;
  return [
    heading(group, { parent: ['dead-letters', title()], actions: [h('a.button', { href: address('groups', group) }, t('Show the group')),
      button(t('Resend all'), () => resendAll(group), { kind: 'primary', refusal: refusal ?? (messages.length === 0 ? t('There are no dead letters') : undefined) })] }),
    card('all', null, null,
      (more || since) && note(since && [t('This list begins at {time}.', { time: time(since) }), ' ', h('a', { href: address('dead-letters', group) }, t('Show the oldest.')), ' '],
        more && [t('These are the oldest {n}.', { n: count(messages.length) }), ' ',
          h('a', { href: address('dead-letters', group, { since: messages.at(-1).stored, q }) }, t('Show the next ones.'))]),
      table({
        id: 'letters', rows: messages, key: messageKey, sort: '-stored',
        columns: [minor(column.time('stored', t('Dead since'))), column.messageId(() => undefined), minor(column.topic('originTopic')), column.keys(), minor(column.body()),
          { name: 'attempts', title: t('Attempts'), isNumber: true, isMinor: true },
          { name: 'resent', isNumber: true, cell: ({ resent, messageId }) => (resent ? badge(t('Resent'), 'good') : button(t('Resend'), () => resend(group, messageId), { kind: 'small', refusal })) }],
        none: empty(t('There are no dead letters'), t('A message becomes a dead letter when a group fails to process it in all of its attempts.')),
      })),
  ];
}
