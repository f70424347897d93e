// The audit log: who changed what.
import { column } from '../columns.js';
import { count } from '../format.js';
import { badge, card, choice, empty, note } from '../parts.js';
import { inInstance, view } from '../router.js';
import { table } from '../table.js';
import { t } from '../texts.js';
import { userTabs } from './users.js';

const LIMIT = 1000;
const isOfCluster = () => view.session.isOperator && view.params.of === 'cluster';

export const title = () => t('Audit log');
export const inputs = ['of'];
export const load = async (get) => (await get(isOfCluster() ? 'audit' : inInstance`audit`, { limit: LIMIT })).reverse();

export const render = (entries) => [userTabs(), card('all', null, null, table({
  id: 'audit', rows: entries, key: ({ id }) => id,
  tools: view.session.isOperator && choice('of', t('Audit log'), isOfCluster() ? 'cluster' : 'instance', [['instance', t('This instance')], ['cluster', t('Whole cluster')]]),
  columns: [column.time('at'), { name: 'user', title: t('Who'), kind: 'time', value: ({ user, operatorName, operator }) => user ?? operatorName ?? (operator && t('operator {id}', { id: operator.slice(0, 8) })) },
    { name: 'command', title: t('Command'), kind: 'time' }, { name: 'object', title: t('Object'), kind: 'name' },
    isOfCluster() && { name: 'instance', title: t('Instance'), isMinor: true }, { name: 'arguments', title: t('Arguments'), kind: 'name quiet', isMinor: true },
    { name: 'outcome', title: t('Outcome'), format: (outcome) => badge(outcome, outcome === 'OK' ? 'good' : outcome === 'UNCHANGED' ? '' : 'critical') }].filter(Boolean),
  none: empty(t('Nothing has been changed yet')),
}), entries.length === LIMIT && note(t('These are the newest {n} entries. The command "tidectl audit list --since" shows older ones.', { n: count(LIMIT) })))];
