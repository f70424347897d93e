// One topic: its figures, settings, groups, producers and queues, and what can be done with it.
import { change } from '../api.js';
import { column, minor } from '../columns.js';
import { ask, changedOf } from '../dialog.js';
import { h } from '../dom.js';
import { cap, count, duration, durationFlag, rate, size, time } from '../format.js';
import { loadMirror, mirrorCard } from '../mirror.js';
import { badge, button, card, empty, facts, heading, refusalOf, tile, tiles } from '../parts.js';
import { countedDeletion, removedLine, shrinkingOf } from '../removal.js';
import { address, go, inInstance, view } from '../router.js';
import { table } from '../table.js';
import { t, wordOf } from '../texts.js';
import { protocolColumn } from './group.js';

const permissions = () => ({ 'read-write': t('Send and receive'), read: t('Receive only'), write: t('Send only') });

export const title = () => t('Topic');

export async function load(get) {
  const topic = await get(inInstance`topics/${view.name}`);
  return { ...topic, mirrorStatus: topic.mirror && await loadMirror(get, topic.topic) };
}

// The settings of a new topic, or of one that exists.
export const topicFields = (topic) => [
  { name: 'queues', label: t('Queues'), type: 'number', min: topic?.queues ?? 1, value: topic?.queues, placeholder: t('default'), help: t('The number of queues can only grow.') },
  { name: 'permission', label: t('Clients may'), options: Object.entries(permissions()), value: topic?.permission },
  { name: 'maxSendTps', label: t('Limit on sends'), type: 'number', min: 0, value: topic?.maxSendTps, placeholder: '0',
    help: t('In units a second. 0 means no limit. Only an operator can raise or remove the limit that an operator has set.') },
  { name: 'retention', label: t('Retention'), value: topic && durationFlag(topic.retentionMs ?? 0),
    help: t('Older messages are removed. 0s means the retention of the instance.') },
  { name: 'liteTtl', label: t('Lite topics expire after'), value: topic && durationFlag(topic.liteTtlMs ?? 0), when: ({ type = topic?.type }) => type === 'lite',
    help: t('A time without a new message, such as 30m. 0s means never.') },
];

function edit(topic) {
  const fields = topicFields(topic);
  ask({
    title: t('Change {name}', { name: topic.topic }), action: t('Save'), fields, confirm: topic.topic,
    warn: (values) => shrinkingOf(inInstance`topics/${topic.topic}`, changedOf(values, fields)),
    async run({ confirm, ...values }) {
      const changed = changedOf(values, fields);
      if (Object.keys(changed).length === 0) return t('Nothing was changed.');
      await change('PATCH', inInstance`topics/${topic.topic}`, changed);
      return t('The change is saved.');
    },
  });
}

const remove = ({ topic }) => ask({
  title: t('Delete {name}', { name: topic }), action: t('Delete'), confirm: topic, intro: t('This deletes the topic and all of its messages. You cannot undo it.'),
  ...countedDeletion(inInstance`topics/${topic}`),
  async run(values) {
    await change('DELETE', inInstance`topics/${topic}`, values);
    go(address('topics'));
    return t('{name} is deleted.', { name: topic });
  },
});

// The purge gets the time of its preview, so it removes no message that has arrived since the count.
function purge({ topic }) {
  const post = (values) => change('POST', inInstance`topics/${topic}/purge`, values);
  let before;
  ask({
    title: t('Purge {name}', { name: topic }), action: t('Purge'), confirm: topic, startsWithPreview: true,
    intro: t('This removes stored messages, also those that a group has yet to receive. The topic stays. You cannot undo it.'),
    fields: [{ name: 'which', label: t('Messages'), options: [['all', t('All stored messages')], ['older', t('Those stored before a time')]] },
      { name: 'at', label: t('Time'), type: 'datetime-local', step: 1, required: true, when: ({ which }) => which === 'older' }],
    async preview({ at }) {
      const plan = await post({ before: at && new Date(at).toISOString(), dryRun: true }), spared = plan.sparedDelayed + plan.sparedTransactions;
      ({ before } = plan);
      return [removedLine({ removes: plan.removed, removesComplete: plan.complete }),
        plan.newer > 0 && h('p', null, t('Newer messages that stay: {n}.', { n: count(plan.newer) })),
        spared > 0 && h('p', null, t('Delayed messages and open transactions that stay: {n}.', { n: count(spared) }))];
    },
    run: async ({ confirm }) => t('Messages removed: {n}.', { n: count((await post({ before, confirm })).removed) }),
  });
}

function propertiesOf(lines = '') {
  const pairs = lines.split('\n').filter((line) => line.trim() !== '').map((line) => /^([^=]+)=(.*)$/.exec(line));
  if (pairs.includes(null)) throw new Error(t('Write each property as name=value, on a line of its own.'));
  return pairs.length === 0 ? undefined : Object.fromEntries(pairs.map(([, name, value]) => [name.trim(), value]));
}

function send({ topic, type }) {
  const forType = (wanted, one) => (type === wanted || (type === 'mixed' && ['fifo', 'delay'].includes(wanted))) && { ...one, required: type === wanted };
  ask({
    title: t('Send a test message to {name}', { name: topic }), action: t('Send'), intro: t('This is a real message: the groups of the topic receive it.'),
    fields: [{ name: 'body', label: t('Body'), type: 'textarea', required: true }, { name: 'key', label: t('Key'), help: t('You can find the message by its key.') },
      { name: 'tag', label: t('Tag') }, { name: 'properties', label: t('Properties'), type: 'textarea', rows: 2, placeholder: t('name=value') },
      forType('fifo', { name: 'messageGroup', label: t('Message group') }), forType('delay', { name: 'delay', label: t('Delay'), placeholder: '10m' }),
      forType('priority', { name: 'priority', label: t('Priority'), type: 'number', min: 0 }), forType('lite', { name: 'lite', label: t('Lite topic') })].filter(Boolean),
    async run(values) {
      const { receipts: [{ messageId }] } = await change('POST', inInstance`topics/${topic}/messages`, { ...values, properties: propertiesOf(values.properties) });
      return [t('The message is sent.'), ' ', h('a', { href: address('messages', messageId, { topic }) }, t('Show it'))];
    },
  });
}

const producersCard = ({ producers, producersComplete }) => card('producers-card', t('Producers'), null,
  producersComplete === false && h('p.notice.warning', null, t('A compute node did not give all of its clients, so this list is incomplete.')),
  table({
    id: 'producers', prefix: 'producers', rows: producers ?? [], key: ({ protocol, clientId, address: from }) => `${protocol} ${clientId ?? from}`, sort: 'clientId',
    columns: [{ name: 'clientId', title: t('Client'), kind: 'name', format: (id) => id ?? h('span.quiet', null, t('not known until its first heartbeat')) },
      protocolColumn(), { name: 'language', title: 'SDK', value: ({ language, version }) => [language, version].filter(Boolean).join(' '), isMinor: true },
      { name: 'address', title: t('Address'), kind: 'time' }, { name: 'idleMs', title: t('Since its last send'), isNumber: true, format: duration, isMinor: true }],
    none: producersComplete ? empty(t('No producer is connected'), t('A producer appears here after its first send, for as long as it is connected.'))
      : empty(t('The producers are not known now')),
  }));

function growthOf({ canGrow, canGrowForClassic }) {
  if (!canGrow) return t('no');
  return canGrowForClassic ? t('for all producers') : t('for gRPC producers');
}

export const render = (topic) => [
  heading(topic.topic, { parent: ['topics', t('Topics')], badges: badge(topic.type), actions: [
    button(t('Send a test message'), () => send(topic), { kind: 'primary', refusal: refusalOf('pub', topic) }),
    h('a.button', { href: address('messages', '', { topic: topic.topic }) }, t('Messages')),
    h('a.button', { href: address('tail', '', { topic: topic.topic }) }, t('Live tail')),
    button(t('Change'), () => edit(topic), { refusal: refusalOf('update', topic) }),
    button(t('Purge'), () => purge(topic), { kind: 'bad', refusal: refusalOf('delete', topic) }),
    button(t('Delete'), () => remove(topic), { kind: 'bad', refusal: refusalOf('delete', topic) })] }),
  tiles(tile('sent', t('Sent'), rate(topic.sendRate), t('messages a second')), tile('received', t('Received'), rate(topic.receiveRate), t('messages a second')),
    tile('messages', t('Messages'), count(topic.messages), t('stored now')), tile('stored', t('Size'), size(topic.storedBytes), t('estimated'))),
  topic.mirrorStatus && mirrorCard(topic.mirrorStatus),
  h('div.halves', null,
    card('readers', t('Groups'), null, table({
      id: 'groups', prefix: 'groups', rows: topic.groups ?? [], key: ({ group }) => group, sort: '-lag', columns: [column.group(), column.lag(), column.age()],
      none: topic.groups ? empty(t('No group reads this topic'), t('A group appears here after its first receive.')) : empty(t('The lag is not known now')),
    })),
    card('settings', t('Settings'), null, facts([t('Queues'), count(topic.queues)], topic.writeQueues < topic.queues && [t('Queues for sends'), count(topic.writeQueues)],
      [t('Grows by itself'), growthOf(topic)], topic.grown && [t('Last growth'), time(topic.grown)],
      topic.retentionMs > 0 && [t('Retention'), duration(topic.retentionMs)],
      [t('Clients may'), wordOf(permissions(), topic.permission)],
      [t('Limit on sends'), cap(topic.maxSendTps, topic)],
      topic.liteTtlMs > 0 && [t('Lite topics expire after'), duration(topic.liteTtlMs)], [t('Created'), time(topic.created)]))),
  producersCard(topic),
  card('placement', t('Queues'), null, table({
    id: 'queues', prefix: 'queues', rows: topic.owners ?? [], key: ({ queue }) => queue, sort: 'queue',
    columns: [{ name: 'queue', title: t('Queue'), isNumber: true, kind: 'first' }, { name: 'broker', title: t('Broker'), isMinor: true },
      view.session.isOperator && { name: 'owner', title: t('Node'), isMinor: true }, { name: 'minOffset', title: t('First offset'), isNumber: true },
      { name: 'maxOffset', title: t('Next offset'), isNumber: true }, minor(column.time('lastMessage', t('Last message')))].filter(Boolean),
  })),
];
