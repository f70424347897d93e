// The audit log: who changed what.
import { column } from '../columns.js';
import { h } from '../dom.js';
import { count } from '../format.js';
import { badge, card, choice, empty, link } from '../parts.js';
import { inInstance, view } from '../router.js';
import { table } from '../table.js';
import { t } from '../texts.js';
import { userTabs } from './users.js';

const LIMIT = 1000;
const isOfCluster = () => view.session.isOperator && view.params.of === 'cluster';

export const title = () => t('Audit log');
export const inputs = ['of', 'before'];

// One entry more than the page shows tells whether there are older ones.
export async function load(get) {
  const entries = (await get(isOfCluster() ? 'audit' : inInstance`audit`, { limit: LIMIT + 1, before: view.params.before })).reverse();
  return { entries: entries.slice(0, LIMIT), hasOlder: entries.length > LIMIT };
}

function rangeNote(entries, hasOlder) {
  const { of, before } = view.params;
  return (hasOlder || before) && h('p#audit-range.quiet.note', null,
    before ? [t('Newer entries are not shown.'), ' ', link('audit', '', t('Show the newest entries'), { of })] : t('These are the newest {n} entries.', { n: count(LIMIT) }),
    ' ', hasOlder && link('audit', '', t('Show older entries'), { of, before: entries.at(-1).id }));
}

export const render = ({ entries, hasOlder }) => [userTabs(), card('all', null, null, table({
  id: 'audit', isWide: true, rows: entries, key: ({ id }) => id,
  tools: view.session.isOperator && choice('of', t('Audit log'), isOfCluster() ? 'cluster' : 'instance', [['instance', t('This instance')], ['cluster', t('Whole cluster')]]),
  columns: [column.time('at'), { name: 'user', title: t('Who'), kind: 'time', value: ({ user, operatorName, operator }) => user ?? operatorName ?? (operator && t('operator {id}', { id: operator.slice(0, 8) })) },
    { name: 'command', title: t('Command'), kind: 'time' }, { name: 'object', title: t('Object'), kind: 'name' },
    isOfCluster() && { name: 'instance', title: t('Instance'), isMinor: true }, { name: 'details', title: t('Arguments'), kind: 'name quiet', isMinor: true },
    { name: 'outcome', title: t('Outcome'), format: (outcome) => badge(outcome, outcome === 'OK' ? 'good' : outcome === 'UNCHANGED' ? '' : 'critical') }].filter(Boolean),
  none: empty(t('Nothing has been changed yet')),
}), rangeNote(entries, hasOlder))];
