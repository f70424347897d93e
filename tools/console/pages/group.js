// One consumer group: its lag over time, its members, their queues and its position in each topic, and what can be done with it.
import { change } from '../api.js';
import { draw } from '../charts.js';
import { column, minor } from '../columns.js';
import { ask, changedOf } from '../dialog.js';
import { h } from '../dom.js';
import { DASH, cap, count, duration, durationFlag, sum, time } from '../format.js';
import { age, badge, button, card, deadLetterTile, empty, facts, heading, link, note, refusalOf, tile, tiles } from '../parts.js';
import { countedDeletion } from '../removal.js';
import { address, go, inInstance, view } from '../router.js';
import { table } from '../table.js';
import { t, wordOf } from '../texts.js';

const HISTORY_SECONDS = 3600, GAP_SECONDS = 120, PREVIEW_TOPICS = 50;

export const title = () => t('Group');

// The cluster keeps no history of the lag, so the open page collects one.
export async function load(get) {
  const { memory } = view, group = await get(inInstance`groups/${view.name}`), x = Date.now() / 1000;
  const samples = memory.samples = (memory.samples ?? []).filter((sample) => sample.x > x - HISTORY_SECONDS);
  if (x - samples.at(-1)?.x > GAP_SECONDS) samples.push({ x: x - 1 });
  samples.push(group.complete ? { x, lag: group.lag, lagMs: group.lagMs } : { x });
  // A sum over only some shards would look like the whole.
  return group.complete === false ? { ...group, lag: null, lagMs: null, ready: null, inflight: null, deadLetters: null, unhandledDeadLetters: null } : group;
}

// The settings of a new group, or of one that exists.
export const groupFields = (group) => [
  { name: 'order', label: t('Order'), options: [['concurrent', t('concurrent: in any order')], ['fifo', t('fifo: in order within a message group')]], value: group?.order },
  { name: 'maxAttempts', label: t('Attempts'), type: 'number', min: 1, value: group?.maxAttempts, placeholder: t('default'),
    help: t('The number of deliveries before a message becomes a dead letter.') },
  { name: 'retry', label: t('Retry schedule'), value: group?.retry, placeholder: t('default'), help: t('Write ladder, exponential, or a delay such as fixed:10s.') },
  { name: 'maxReceiveTps', label: t('Limit on receives'), type: 'number', min: 0, value: group?.maxReceiveTps, placeholder: '0',
    help: t('In units a second. 0 means no limit. Only an operator can raise or remove the limit that an operator has set.') },
  { name: 'maxRenew', label: t('Longest processing time'), value: group && durationFlag(group.maxRenewMs), placeholder: t('default'),
    help: t('How long a push consumer may hold a message, such as 3h.') },
  { name: 'lite', label: t('Lite topics'), options: [['shared', t('shared: several subscribers')], ['exclusive', t('exclusive: one subscriber')]], value: group?.lite },
];

function edit(group) {
  const fields = groupFields(group);
  ask({
    title: t('Change {name}', { name: group.group }), action: t('Save'), fields,
    async run(values) {
      const changed = changedOf(values, fields);
      if (Object.keys(changed).length === 0) return t('Nothing was changed.');
      await change('PATCH', inInstance`groups/${group.group}`, changed);
      return t('The change is saved.');
    },
  });
}

const pause = ({ group, paused }) => ask({
  title: paused ? t('Resume {name}', { name: group }) : t('Pause {name}', { name: group }), action: paused ? t('Resume') : t('Pause'),
  intro: paused ? t('Its consumers get the messages that have waited.') : t('Its consumers keep running, but get no more messages. Retention continues to delete old messages.'),
  async run() {
    await change('POST', paused ? inInstance`groups/${group}/resume` : inInstance`groups/${group}/pause`, {});
    return t('The change is saved.');
  },
});

const remove = ({ group }) => ask({
  title: t('Delete {name}', { name: group }), action: t('Delete'), confirm: group, intro: t('This deletes the group with its offsets and its dead letters. You cannot undo it.'),
  ...countedDeletion(inInstance`groups/${group}`),
  async run(values) {
    await change('DELETE', inInstance`groups/${group}`, values);
    go(address('groups'));
    return t('{name} is deleted.', { name: group });
  },
});

function effectOf({ topics, complete }) {
  const queues = topics.flatMap((topic) => topic.queues), moved = (sign) => queues.reduce((total, { lag, lagBefore }) => total + Math.max(0, sign * (lag - lagBefore)), 0);
  const row = (tag, ...cells) => h('tr', null, cells.map((text, index) => h(tag, { class: index > 0 && 'number' }, text)));
  return [h('p', null, h('b', null, t('Messages delivered again: {again}. Messages skipped: {skipped}.', { again: count(moved(1)), skipped: count(moved(-1)) }))),
    h('table', null, h('thead', null, row('th', t('Topic'), t('Lag now'), t('Lag after the reset'))),
      h('tbody', null, topics.slice(0, PREVIEW_TOPICS).map(({ topic, lagBefore, lag }) => row('td', topic, count(lagBefore), count(lag))))),
    topics.length > PREVIEW_TOPICS && note(t('{n} more are not shown.', { n: count(topics.length - PREVIEW_TOPICS) })),
    !complete && h('p.bad', null, t('Some shards did not answer, so these figures are incomplete.'))];
}

function reset({ group, topics = [] }) {
  const post = ({ to, at, ...rest }) => change('POST', inInstance`groups/${group}/reset`, { ...rest, to: to === 'time' ? new Date(at).toISOString() : to });
  ask({
    title: t('Reset the offsets of {name}', { name: group }), action: t('Reset'), confirm: group, intro: t('The consumers can keep running. You see the effect before anything changes.'),
    fields: [{ name: 'to', label: t('New position'), options: [['earliest', t('The oldest stored message')], ['latest', t('The end: skip all that waits')], ['time', t('A point in time')]] },
      { name: 'at', label: t('Time'), type: 'datetime-local', step: 1, required: true, when: ({ to }) => to === 'time' },
      topics.length > 0 ? { name: 'topic', label: t('Topic'), options: [['', t('All topics of the group')], ...topics.map(({ topic }) => topic)] }
        : { name: 'topic', label: t('Topic'), required: true }],
    preview: async (values) => effectOf(await post({ ...values, dryRun: true })),
    run: async (values) => t('The offsets are reset. The lag is now {n}.', { n: count(sum((await post(values)).topics, 'lag')) }),
  });
}

function history(id, label, name, colour, format) {
  const { samples } = view.memory, last = samples.at(-1).x, first = Math.min(samples[0].x, last - 60);
  const points = samples.map((sample) => ({ x: sample.x, y: sample[name] ?? null, own: sample[name] }));
  const drawing = (canvas) => draw(canvas, [{ label, name: colour, kind: 'line', base: 'origin', points }], first, last, { suggestedMax: format ? 5000 : 5 }, format);
  return card(`${id}-card`, label, { remark: t('sampled while this page is open') }, h('div.plot.middle', null, h(`canvas#${id}`, { role: 'img', 'aria-label': label, draw: drawing })));
}

const filtersOf = ({ subscriptions }) => subscriptions.map(({ topic, filterType, filter }) => `${topic}: ${filter || '*'}${/sql/i.test(filterType) ? ' (SQL92)' : ''}`);

export const protocolColumn = () => ({ name: 'protocol', title: t('Protocol'), format: (protocol) => badge(wordOf({ grpc: 'gRPC', classic: t('classic') }, protocol)) });

// Gives the number of queues that each classic consumer reads, by its id.
function queueCounts(assignments) {
  const counts = new Map();
  for (const { clientId } of assignments.flatMap(({ consumers }) => consumers)) counts.set(clientId, (counts.get(clientId) ?? 0) + 1);
  return counts;
}

function membersCard({ members = [], differingFilters = [], subscriptionsDiffer, namespacesDiffer, staleBatches, assignments }) {
  const counts = queueCounts(assignments ?? []);
  const isSharing = ({ protocol, type, clientId }) => protocol === 'grpc' || type === 'pop' || (!counts.has(clientId) && members.some((other) => other.protocol === 'grpc' && other.clientId === clientId));
  const lines = (texts) => (texts.length === 0 ? DASH : texts.map((text) => h('div', null, h('code', null, text))));
  return card('members-card', t('Members'), null,
    (differingFilters.length > 0 || subscriptionsDiffer) && h('p.notice.warning', null, t('The members have different subscriptions, so the group may skip messages. Give all of them the same topics and filters.')),
    staleBatches > 0 && h('p.notice.warning', null, t('Some message groups wait until their deliveries from before a reset are finished. Restart a consumer that is stuck.')),
    namespacesDiffer && h('p.notice.warning', null, t('The members have different namespaces. namespaceV2 separates nothing, so they share the same topics and this group. Give each stage its own instance.')),
    table({
      id: 'members', prefix: 'members', rows: members, key: ({ clientId, address: from }) => `${clientId} ${from}`, sort: 'clientId',
      columns: [{ name: 'clientId', title: t('Client'), kind: 'name', cell: (member) => [member.clientId, ' ', member.broadcasting && badge(t('broadcasting')),
        member.staleBatches > 0 && badge(t('holds old deliveries'), 'warning'),
        namespacesDiffer && member.namespace && badge(member.namespace, 'warning'), member.duplicate && badge(t('duplicate id'), 'warning')] },
      protocolColumn(),
      { name: 'language', title: 'SDK', value: ({ language, version, type }) => [language, version, type].filter(Boolean).join(' '), isMinor: true },
      { name: 'address', title: t('Address'), isMinor: true, kind: 'time' },
      { name: 'filters', title: t('Filters'), kind: 'name', value: (member) => filtersOf(member).join(' '), cell: (member) => lines(filtersOf(member)) },
      { name: 'queues', title: t('Queues'), isNumber: true, value: (member) => (assignments && !isSharing(member) ? counts.get(member.clientId) ?? 0 : null),
        cell: (member) => (isSharing(member) ? t('all, shared') : count(assignments && (counts.get(member.clientId) ?? 0))) },
      { name: 'silentMs', title: t('Silent for'), isNumber: true, format: duration, isMinor: true }],
      none: empty(t('No consumer is connected'), t('Messages wait until a consumer of this group starts.')),
    }));
}

const CONSUMERS_SHOWN = 3;

// A connection has no client id before its first heartbeat.
const consumerName = ({ clientId, address: from }) => clientId ?? from;
const stateWord = (state) => wordOf({ held: '', broadcast: t('broadcasting'), shared: t('shared'), unassigned: t('no consumer'), unknown: t('not known') }, state);

function consumerCell({ state, consumers = [], shared }) {
  if (!state) return DASH;
  return [consumers.slice(0, CONSUMERS_SHOWN).map((one) => h('div', { title: one.address }, consumerName(one), one.locked && [' ', badge(t('locked'))])),
    consumers.length > CONSUMERS_SHOWN && h('div.quiet', null, t('{n} more', { n: count(consumers.length - CONSUMERS_SHOWN) })),
    state !== 'held' && badge(stateWord(state), state === 'unassigned' ? 'warning' : ''), shared && state !== 'shared' && badge(t('shared'))];
}

// A queue can have a consumer before the group has a position in it. A broadcasting group never has one.
function queuesOf({ topics = [], assignments = [] }) {
  const queues = new Map(assignments.map((one) => [`${one.topic} ${one.queue}`, one]));
  for (const { topic, queues: its } of topics) {
    for (const one of its) queues.set(`${topic} ${one.queue}`, { ...queues.get(`${topic} ${one.queue}`), ...one, topic });
  }
  return [...queues.values()];
}

const causeWord = (cause) => wordOf({ retention: t('The retention ended'), purge: t('A purge'), reset: t('A reset') }, cause);

const lossesCard = ({ losses = [] }) => losses.length > 0 && card('losses-card', t('Lost messages'), null,
  note(t('These messages were removed or skipped before the group had finished them.')),
  table({
    id: 'losses', prefix: 'losses', rows: losses, key: ({ topic, cause }) => `${topic} ${cause}`, sort: 'lastAgeMs',
    columns: [column.topic(), { name: 'cause', title: t('Cause'), format: causeWord },
      { name: 'count', title: t('Messages'), isNumber: true, cell: (loss) => (loss.upperBound ? t('at most {n}', { n: count(loss.count) }) : count(loss.count)) },
      { name: 'lastAgeMs', title: t('Time since the last loss'), isNumber: true, format: duration }],
  }));

function positionCards(group) {
  const { topics = [], complete } = group, queues = queuesOf(group);
  const counts = [column.lag(), column.age(), { name: 'ready', title: t('Ready'), isNumber: true, isMinor: true }, { name: 'inflight', title: t('In flight'), isNumber: true, isMinor: true }];
  return [card('topics-card', t('Topics'), null, table({
    id: 'topics', prefix: 'topics', rows: topics, key: ({ topic }) => topic, sort: '-lag', columns: [column.topic(), ...counts],
    none: empty(complete ? t('The group has not read a topic yet') : t('The lag is not known now')),
  })), queues.length > 0 && card('queues-card', t('Queues'), null,
    group.assignmentsComplete === false && h('p.notice.warning', null, t('A compute node did not give all of its clients, so this list is incomplete.')),
    queues.some(({ shared }) => shared) && note(t('gRPC and POP consumers hold no queues. They share all queues of their topics.')),
    table({
      id: 'queues', prefix: 'queues', rows: queues, key: ({ topic, queue }) => `${topic} ${queue}`, sort: '-lag',
      columns: [column.topic(), { name: 'queue', title: t('Queue'), isNumber: true },
        { name: 'consumer', title: t('Consumer'), kind: 'name', cell: consumerCell, value: ({ state, consumers = [] }) => [...consumers.map(consumerName), stateWord(state)].join(' ') },
        minor({ name: 'consumed', title: t('Finished up to'), isNumber: true }), minor({ name: 'maxOffset', title: t('Next offset'), isNumber: true }), ...counts],
    }))];
}

export const render = (group) => [
  heading(group.group, { parent: ['groups', t('Groups')], badges: [badge(group.order), group.paused && badge(t('paused'), 'warning')], actions: [
    button(t('Reset offsets'), () => reset(group), { refusal: refusalOf('update', group) }),
    button(group.paused ? t('Resume') : t('Pause'), () => pause(group), { refusal: refusalOf('update', group) }),
    button(t('Change'), () => edit(group), { refusal: refusalOf('update', group) }),
    button(t('Delete'), () => remove(group), { kind: 'bad', refusal: refusalOf('delete', group) })] }),
  group.paused && h('p.notice.warning', null, t('This group is paused, so its consumers get no messages.')),
  group.complete === false && h('p.notice.warning', null, t('Some shards did not answer, so these figures are incomplete.')),
  group.lag === undefined && h('p.notice.ok', null, t('The instance sleeps. Its figures appear when a client wakes it.')),
  tiles(tile('lag', t('Lag'), count(group.lag), t('{ready} ready, {inflight} in flight', { ready: count(group.ready), inflight: count(group.inflight) })),
    tile('age', t('Age of lag'), age(group), t('of the oldest unfinished message')),
    tile('members', t('Members'), count(group.members?.length), t('of both protocols')),
    deadLetterTile(group, link('dead-letters', group.group, t('Show them')))),
  h('div.halves.even', null, history('lag', t('Lag'), 'lag', 'sent'), history('age', t('Age of lag'), 'lagMs', 'nodes', duration)),
  lossesCard(group), membersCard(group), positionCards(group),
  card('settings', t('Settings'), null, facts([t('Attempts'), count(group.maxAttempts)], [t('Retry schedule'), group.retry],
    [t('Limit on receives'), cap(group.maxReceiveTps, group)],
    [t('Longest processing time'), duration(group.maxRenewMs)], [t('Lite topics'), group.lite], [t('Created'), time(group.created)])),
];
