// The transactions that their producers have neither committed nor rolled back.
import { column, minor } from '../columns.js';
import { h } from '../dom.js';
import { count, time } from '../format.js';
import { olderNote } from '../newest.js';
import { card, empty, note } from '../parts.js';
import { address, inInstance, view } from '../router.js';
import { table } from '../table.js';
import { t } from '../texts.js';
import { messageTabs } from './messages.js';

const LIMIT = 1000;
const isOldestFirst = () => view.params.order === 'oldest';

export const title = () => t('Open transactions');
export const inputs = ['order', 'before'];
export const load = (get) => get(inInstance`transactions`, { count: LIMIT, ...(isOldestFirst() ? {} : { newest: true, before: view.params.before }) });
export const waitMs = () => Infinity; // each load wakes the instance, so an open page would keep it awake

export const render = ({ open, transactions, more, older }) => [messageTabs(), card('results', null, null,
  transactions.length > 0 && note(t('Open a message to commit it or to roll it back.'), ' ',
    isOldestFirst() && open > transactions.length && t('{n} more are not shown.', { n: count(open - transactions.length) })),
  olderNote({ messages: transactions, more, older }),
  table({
    id: 'transactions', rows: transactions, key: ({ transactionId }) => transactionId,
    // A transaction that is stuck is among the oldest, so those are one click away.
    tools: open > 1 && h('a#order', { href: address('transactions', '', { order: isOldestFirst() ? '' : 'oldest' }) }, isOldestFirst() ? t('Show the newest first') : t('Show the oldest first')),
    columns: [minor(column.time('stored')), column.messageId(), column.topic(), { name: 'checks', title: t('Checks'), isNumber: true }, minor(column.time('nextCheck', t('Next check'))),
      column.time('expires', t('Parked until'), (at) => at && time(at))],
    none: open === 0 && empty(t('No transaction is open'), t('A transactional message appears here until its producer commits it or rolls it back.')),
  }))];
