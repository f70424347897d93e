// The live traffic of an instance against its thresholds, and the bill of this hour. The metadata node answers from its own
// memory, so this page asks once a second. A figure that is not known now is a dash, never the last one or a zero.
import { explain, settled } from '../api.js';
import { drawWanted, trafficChart } from '../charts.js';
import { h } from '../dom.js';
import { clock, count, day, money, secondOf } from '../format.js';
import { card, choice, heading, note, tabs, tile, tiles } from '../parts.js';
import { inInstance, view } from '../router.js';
import { t } from '../texts.js';
import { capacityButton } from './instance.js';
import { ROLES, conditionOf, isReplaced } from './nodes.js';

export const CLUSTER_MS = 2000; // the leader polls the nodes as often
const POLL_MS = 1000, BILL_MS = 3000, REQUEST_MS = 5000;
const LATE_SECONDS = 15; // a node's report may still add to a second so long after it
const CHANGES_MAX = 100;

const rangeOf = () => [180, 900, 3600].find((seconds) => String(seconds) === view.params.range) ?? 180;
const partOf = () => ['send', 'receive'].find((part) => part === view.params.part) ?? 'all';

export const title = () => t('Capacity and bill');
export const waitMs = () => POLL_MS;
export const capacityTabs = (badges) => [heading(title(), { badges, actions: capacityButton(view.instances.find(({ instance }) => instance === view.instance)) }), tabs(['capacity', t('Now')], ['bills', t('Past hours and totals')])];

// ---- asking -----------------------------------------------------------------------------------------------------------

function takeUsage(memory, usage, range) {
  memory.isCounted = usage?.seconds.length > 0;
  memory.lacksFigures = usage === undefined;
  if (!memory.isCounted) return;
  for (const one of usage.seconds) memory.seconds.set(secondOf(one.at), one);
  Object.assign(memory, { last: secondOf(usage.seconds.at(-1).at), lastMs: performance.now(), range });
  for (const second of memory.seconds.keys()) {
    if (second > memory.last || second < memory.last - 3600) memory.seconds.delete(second);
  }
}

export async function load(get) {
  const { memory } = view, nowMs = performance.now(), range = rangeOf(), ask = (where, query) => get(where, query, { timeoutMs: REQUEST_MS });
  if (!memory.seconds) Object.assign(memory, { seconds: new Map(), last: Math.floor(Date.now() / 1000), lastMs: nowMs });
  const missing = memory.range === range ? Math.ceil((nowMs - memory.lastMs) / 1000) + LATE_SECONDS : Infinity;
  const isBillDue = !memory.bill?.data || nowMs - memory.billMs >= BILL_MS;
  const [capacity, usage, pool, bill] = await Promise.all([
    ask(inInstance`capacity`), settled(ask(inInstance`usage`, { since: `${Math.min(missing, range + 1, 3600)}s` })),
    view.session.isOperator ? settled(ask('compute/capacity')) : {}, isBillDue ? settled(ask(inInstance`bill`)) : memory.bill,
  ]);
  Object.assign(memory, { heardMs: nowMs, bill, billMs: isBillDue ? nowMs : memory.billMs });
  takeUsage(memory, usage.data, range);
  return { capacity, pool: pool.data, bill, usageError: usage.error };
}

// ---- showing ----------------------------------------------------------------------------------------------------------

function nodesCard() {
  const { nodes = [], leader } = view.cluster;
  const shown = nodes.filter((node) => node.state !== 'stopped' && !isReplaced(node, nodes))
    .sort((a, b) => ROLES.indexOf(a.role) - ROLES.indexOf(b.role) || a.name.localeCompare(b.name, 'en', { numeric: true }));
  const chip = (node) => (([kind, word]) => h('li', { class: kind }, `${node.name} ${word}`.trim()))(conditionOf(node));
  return shown.length > 0 && !view.error
    && card('cluster', t('Nodes'), { remark: !leader && t('their states are not known without a leader'), actions: h('ul#nodes.chips', null, shown.map(chip)) });
}

function planOf(capacity) {
  const values = { state: capacity.state, target: count(capacity.target), cause: capacity.stoppedBy, time: capacity.readyAt && clock(secondOf(capacity.readyAt)) };
  const plan = !capacity.readyAt ? capacity.state : capacity.stoppedBy ? t('{state} to {target}, stopped by {cause}', values) : t('{state} to {target} at {time}', values);
  const mode = capacity.reserved > 0 ? `${capacity.mode} ${count(capacity.reserved)} TPS` : capacity.mode;
  return h('span#plan.quiet', null, capacity.current > 0 ? `${mode} · ${t('policy {name}', { name: capacity.policy })} · ${plan}` : mode);
}

function figureTiles(capacity, bill, now, first) {
  const throttled = (one) => one.throttledSent + one.throttledReceived, unknown = t('not known now');
  const known = [...view.memory.seconds].filter(([second]) => second > first).map(([, one]) => throttled(one));
  const total = count(known.reduce((sum, units) => sum + units, 0));
  const span = known.length < rangeOf() ? t('{total} units in the {n} s that are known', { total, n: count(known.length) }) : t('{total} units in {n} min', { total, n: rangeOf() / 60 });
  const isAsleep = view.instances.some(({ instance, state }) => instance === view.instance && state === 'asleep');
  return tiles(
    tile('traffic', t('Traffic'), now && `${count(now.sent + now.received)} TPS`, now ? t('{sent} sent, {received} received', { sent: count(now.sent), received: count(now.received) }) : unknown),
    tile('threshold', t('Threshold'), capacity.current > 0 ? `${count(capacity.current)} TPS` : t('none'),
      capacity.current > 0 ? t('{send} to send, {receive} to receive', { send: count(capacity.sendTps), receive: count(capacity.receiveTps) }) : t('it has no quota')),
    tile('throttled', t('Throttled'), now && `${count(throttled(now))} TPS`, now ? span : unknown, now && throttled(now) > 0),
    tile('nodes', t('Compute nodes'), count(capacity.nodes), isAsleep ? t('it sleeps, and the next request wakes it') : t('for its {n} shards', { n: count(capacity.maxNodes) })),
    tile('bill', t('This hour'), bill && `${money(bill.total, bill.total < 1e9 ? 4 : 2)} ${bill.currency}`,
      !bill ? unknown : bill.silentShards > 0 ? t('so far, incomplete') : bill.examplePrices ? t('so far, by example prices') : t('so far')));
}

export const legend = (series) => h('ul#legend.legend', null, series.map(({ label, name, kind }) => h('li', { class: `${kind} ${name}` }, label)));

function trafficCard(capacity, first, last) {
  const { seconds } = view.memory, [series, draw] = trafficChart(seconds, capacity, partOf(), first, last);
  const known = [...seconds].filter(([second]) => second >= first);
  return card('flow', t('Traffic and thresholds'), { remark: t('units a second'), actions: [
    choice('part', t('Part of the traffic'), partOf(), [['all', t('All')], ['send', t('Sends')], ['receive', t('Receives')]]),
    choice('range', t('Time shown'), rangeOf(), [[180, t('{n} min', { n: 3 })], [900, t('{n} min', { n: 15 })], [3600, t('{n} h', { n: 1 })]])] },
  h('div.plot', null, h('canvas#traffic', { role: 'img', 'aria-label': t('Traffic over time'), draw })), legend(series),
  h('p#traffic-note.quiet', null, [
    known.length === 0 && t('No figures for this time.'),
    known.length > 0 && known.every(([, one]) => one.sent + one.received + one.throttledSent + one.throttledReceived === 0) && t('No traffic in this time.'),
    known.length > 0 && known.length < rangeOf() && t('Blank seconds are not known: a metadata leader counts from when it began to lead.'),
  ].filter(Boolean).join(' ')));
}

const poolCard = (pool, first, last) => card('pool', t('Compute nodes wanted'),
  { remark: pool.provisioner === 'none' ? t('by all instances; advice only, nothing starts nodes') : t('by all instances, up to {n}', { n: pool.maxNodes }) },
  h('div.plot.low', null, h('canvas#wanted', { role: 'img', 'aria-label': t('Compute nodes wanted'), draw: (canvas) => drawWanted(canvas, pool, view.cluster.created, first, last) })));

// Newest first. Each history is in the order of events, which its times need not be: two entries may have one time, a change is dated by
// the second that caused it, and cluster time can be set back. So times decide only between the two histories.
function mergeHistories(some, others) {
  const lists = [[...some], [...others]], merged = [];
  const newest = (list) => (list.length > 0 ? secondOf(list.at(-1).at) : -Infinity);
  while (merged.length < CHANGES_MAX && lists.some((list) => list.length > 0)) {
    merged.push(lists[newest(lists[1]) > newest(lists[0]) ? 1 : 0].pop());
  }
  return merged;
}

// The history of the pool tells how many nodes were wanted, not how many ran.
function describe({ of, from, to, applied, reason }) {
  const tps = (value) => (value === 0 ? t('none') : count(value)), values = { from: tps(from), to: tps(to) };
  if (of === 'nodes') return [applied ? `${t('Nodes wanted')} ${count(from)} → ${count(to)}` : t('Nodes are late'), reason.replace(/^scaled (out|in): /, '')];
  if (!applied) return [t('Threshold stays {from}, target {to}', values), reason];
  return [from === to ? t('Threshold stays {to}', values) : `${t('Threshold')} ${values.from} → ${values.to}`, reason];
}

function changesCard(capacity, pool) {
  const changes = mergeHistories(capacity.history.map((change) => ({ ...change, of: 'threshold' })), (pool?.history ?? []).map((change) => ({ ...change, of: 'nodes' })));
  const item = (change) => (([what, reason]) => h('li', { class: change.of }, h('time', null, clock(secondOf(change.at)), h('div', null, day(change.at).slice(5))),
    h('b', null, what), h('span.quiet', null, reason)))(describe(change));
  return card('changes-card', t('Changes'), { remark: t('newest first') },
    h('ol#changes.changes', { tabindex: 0 }, changes.length > 0 ? changes.map(item) : h('li.quiet', null, t('None so far.'))));
}

export const billLines = (lines, label, totals) => h('table#bill.bill', null,
  h('thead', null, h('tr', null, h('th', null, t('Item')), h('th.number', null, t('Quantity')), h('th.number', null, t('Amount')))),
  h('tbody#bill-lines', null, lines.map((line) => h('tr', null, h('td', null, line.item), h('td.number', null, count(line.quantity), h('small', null, line.unit)), h('td.number', null, money(line.amount))))),
  h('tfoot', null, totals.map(({ total, currency }) => h('tr', null, h('th', { colspan: 2 }, label), h('th.number', null, `${money(total)} ${currency}`)))));

function billCard({ data: bill, error }) {
  if (error) return card('bill-card', t('The bill of this hour'), null, note(explain(error)));
  return card('bill-card', t('The bill of this hour'), { remark: t('since {time}', { time: clock(secondOf(bill.hour)) }) }, billLines(bill.lines, t('So far'), [bill]),
    note(bill.silentShards > 0 && [t('{n} shards have no owner that answers now: their usage is missing here, and is billed later.', { n: bill.silentShards }), ' '],
      bill.examplePrices && t('The prices are examples.')));
}

export function render({ capacity, pool, bill, usageError }) {
  const { memory } = view, isCounted = memory.isCounted && !view.error;
  // Cluster time, by the leader's last second: the browser's clock may be another. It stands while the node is silent.
  const last = memory.isCounted ? memory.last : Math.floor(memory.last + Math.max(0, memory.heardMs - memory.lastMs) / 1000), first = last - rangeOf();
  return [capacityTabs(planOf(capacity)), usageError && view.cluster.leader && h('p.notice', null, explain(usageError)), nodesCard(),
    figureTiles(capacity, bill.data, isCounted && view.cluster.leader ? memory.seconds.get(last) : undefined, first), trafficCard(capacity, first, last), pool && poolCard(pool, first, last),
    h('div.halves', null, changesCard(capacity, pool), billCard(bill))];
}
