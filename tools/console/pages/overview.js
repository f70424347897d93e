// The first page: is the cluster well, how much flows, who is behind, and what has happened.
import { settled } from '../api.js';
import { trafficChart } from '../charts.js';
import { column, minor } from '../columns.js';
import { h } from '../dom.js';
import { byKind, remedyList } from '../findings.js';
import { count, rate, secondOf, size, time } from '../format.js';
import { loadMirror, mirrorsCard } from '../mirror.js';
import { card, deadLetterTile, empty, failure, heading, link, note, tile, tiles } from '../parts.js';
import { inInstance, view } from '../router.js';
import { table } from '../table.js';
import { t } from '../texts.js';
import { legend } from './capacity.js';

const TRAFFIC_SECONDS = 180, EVENTS = 8;

export const title = () => t('Overview');

// Each part stands alone: while the shards do not answer, the findings that explain it must still appear.
export async function load(get) {
  const forOperator = (...request) => (view.session.isOperator ? settled(get(...request)) : null);
  const [figures, usage, health, events] = await Promise.all([settled(get(inInstance`overview`)),
    settled(get(inInstance`usage`, { since: `${TRAFFIC_SECONDS}s` })), forOperator('findings'), forOperator('events', { limit: EVENTS })]);
  if (figures.error && (!health || health.error)) throw figures.error;
  return { figures, usage, health, events, mirror: figures.data?.mirroredTopics > 0 && await loadMirror(get) };
}

function healthCard({ data, error }) {
  if (error) return card('findings', t('Health'), null, failure(error));
  const problems = data.findings.filter(({ severity }) => severity !== 'info'), hints = data.findings.filter(({ severity }) => severity === 'info');
  return card('findings', t('Health'), { actions: problems.length === 0 && h('span.pill.good', null, t('The checks found no problem.')) },
    problems.length > 0 && remedyList(problems),
    hints.length > 0 && h('details', null, h('summary', null, t('Suggestions: {n}', { n: byKind(hints).length })), remedyList(hints)),
    data.omitted > 0 && note(t('{n} more are not shown.', { n: count(data.omitted) })));
}

function trafficCard({ data, error }) {
  const options = { remark: t('units a second, last 3 minutes'), actions: link('capacity', '', t('Capacity and bill')) };
  if (error?.status === 403) return null;
  if (error || data.seconds.length === 0) return card('flow', t('Traffic'), options, error ? failure(error) : note(t('No figures for this time.')));
  const last = secondOf(data.seconds.at(-1).at);
  const [series, drawing] = trafficChart(new Map(data.seconds.map((one) => [secondOf(one.at), one])), { current: 0 }, 'all', last - TRAFFIC_SECONDS, last);
  return card('flow', t('Traffic'), options, h('div.plot.middle', null, h('canvas', { role: 'img', 'aria-label': t('Traffic over time'), draw: drawing })), legend(series));
}

// Growth is told in the visitor's language. For other events the API's sentence stands.
function sentenceOf({ event, instance, from, to, message }) {
  const values = { instance, from, to };
  if (event === 'instance.grown') return t('the instance grew from {from} to {to} shards', values);
  if (event === 'topic.grown') return t('the topic of instance {instance} grew from {from} to {to} queues', values);
  if (event === 'topic.opened') return t('the topic of instance {instance} takes sends in {to} queues instead of {from}', values);
  return message;
}

function eventsCard({ data, error }) {
  return card('events', t('Recent events'), { remark: t('newest first') }, error ? failure(error)
    : h('ol.events', null, [...data].reverse().map((one) => h('li', { key: one.id },
      h('time.quiet', null, time(one.at)), h('b', null, [one.event, one.subject].filter(Boolean).join(' · ')), h('span', null, sentenceOf(one))))));
}

const figureTiles = (all) => tiles(
  tile('sent', t('Sent'), rate(all.sendRate), t('messages a second')),
  tile('received', t('Received'), rate(all.receiveRate), t('messages a second')),
  tile('lag', t('Lag'), count(all.lag), link('groups', '', t('Groups: {n}', { n: count(all.groups) }), { sort: '-lag' })),
  deadLetterTile(all, link('dead-letters', '', t('By group'))),
  tile('stored', t('Stored'), size(all.storedBytes), link('topics', '', t('Topics: {n}', { n: count(all.topics) }), { sort: '-storedBytes' })));

const rankings = ({ behind, busiest, lag, sendRate }) => h('div#rankings.halves.even', null,
  card('behind', t('Groups that are most behind'), null, table({
    id: 'behind-list', prefix: 'behind', rows: behind, key: ({ group }) => group, sort: '-lag',
    columns: [column.group(), column.lag(), column.age(), minor(column.deadLetters())],
    none: lag === null ? empty(t('The lag is not known now')) : empty(t('No group is behind'), t('Every group has finished all of its messages.')),
  })),
  card('busiest', t('Busiest topics'), null, table({
    id: 'busiest-list', prefix: 'busiest', rows: busiest, key: ({ topic }) => topic, sort: '-sendRate',
    columns: [column.topic(), column.sendRate(), column.receiveRate(), minor(column.storedBytes())],
    none: sendRate === null ? empty(t('No figures for this time.')) : empty(t('No topic gets messages now'), link('topics', '', t('Send a test message from the page of a topic.'))),
  })));

export function render({ figures, usage, health, events, mirror }) {
  const isWell = health?.data?.status === 'ok';
  return [heading(title()), health && !isWell && healthCard(health), figures.error ? failure(figures.error) : figureTiles(figures.data),
    mirror && mirrorsCard(mirror), trafficCard(usage), figures.data && rankings(figures.data), isWell && healthCard(health), events && eventsCard(events)];
}
