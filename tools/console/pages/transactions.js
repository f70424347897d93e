// The transactions that their producers have neither committed nor rolled back.
import { column, minor } from '../columns.js';
import { count } from '../format.js';
import { card, empty, note } from '../parts.js';
import { inInstance } from '../router.js';
import { table } from '../table.js';
import { t } from '../texts.js';
import { messageTabs } from './messages.js';

const LIMIT = 1000;

export const title = () => t('Open transactions');
export const load = (get) => get(inInstance`transactions`, { count: LIMIT });
export const waitMs = () => Infinity; // each load wakes the instance, so an open page would keep it awake

export const render = ({ open, transactions }) => [messageTabs(), card('results', null, null,
  transactions.length > 0 && note(t('Open a message to commit it or to roll it back.'), ' ',
    open > transactions.length && t('{n} more are not shown.', { n: count(open - transactions.length) })),
  table({
    id: 'transactions', rows: transactions, key: ({ transactionId }) => transactionId, sort: 'stored',
    columns: [minor(column.time('stored')), column.messageId(), column.topic(), { name: 'checks', title: t('Checks'), isNumber: true }, minor(column.time('nextCheck', t('Next check')))],
    none: empty(t('No transaction is open'), t('A transactional message appears here until its producer commits it or rolls it back.')),
  }))];
