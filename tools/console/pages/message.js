// One message: its life as a timeline, its state in each group, and its content.
import { change, download, settled } from '../api.js';
import { bodyParts, sizeOf } from '../body.js';
import { ask } from '../dialog.js';
import { h } from '../dom.js';
import { exactTime, size, time } from '../format.js';
import { badge, button, card, facts, failure, heading, link, note, refusalOf, topicLink } from '../parts.js';
import { address, inInstance, view } from '../router.js';
import { t, wordOf } from '../texts.js';

const EVENTS_SHOWN = 300;
const COLOURS = { acknowledged: 'good', committed: 'good', nacked: 'warning', waiting: 'warning', half: 'warning', 'dead-lettered': 'critical',
  recalled: 'critical', 'rolled-back': 'critical', 'topic-deleted': 'critical', sent: 'info', resent: 'info', delivered: 'info', inflight: 'info' };

const words = () => ({
  sent: t('Sent'), waiting: t('Waiting'), carried: t('Still waiting'), recalled: t('Recalled'), due: t('Due'), half: t('In an open transaction'),
  checked: t('Producer was asked'), committed: t('Committed'), 'rolled-back': t('Rolled back'), delivered: t('Delivered'), renewed: t('Renewed'),
  nacked: t('Failed'), acknowledged: t('Acknowledged'), 'dead-lettered': t('Became a dead letter'), resent: t('Resent'), reset: t('Offset was reset'),
  moved: t('Shard moved'), reopened: t('Shard reopened'), ready: t('Ready'), inflight: t('In flight'), passed: t('Passed'), 'topic-deleted': t('Topic was deleted'),
});

export const title = () => t('Message');
export const inputs = ['topic', 'until'];
export const waitMs = () => Infinity; // finding a message reads the log, so only the visitor repeats it

// The address may name the topic. The story is not narrowed to it, because it goes on in the dead-letter topics.
export async function load(get) {
  const { topic, until } = view.params;
  const [{ data, error }, story] = await Promise.all([get(inInstance`messages/${view.name}`, { topic, until }), get(inInstance`messages/${view.name}/story`, { until })].map(settled));
  const messages = (data ?? error.partial)?.messages;
  if (!messages && !error.rest) throw error;
  if (!messages) return { error };
  const message = messages.find(({ originTopic }) => !originTopic) ?? messages[0];
  const isOpen = message.type === 'transaction' && message.offset === null && !message.state;
  const canChange = (isOpen || message.state === 'waiting') && !view.session.isOperator;
  const rights = canChange ? (await settled(get(inInstance`topics/${message.topic}`, { settings: true }))).data : undefined;
  return { message, error, story, isOpen, rights };
}

// Changes are confirmed with the end of the id, because nobody types 34 digits. The API gets all of it.
const confirmed = ({ messageId }, options, post) => ask({
  ...options, confirm: messageId.slice(-6), async run() { await post({ confirm: messageId }); return options.done; },
});

const recall = (message) => confirmed(message, {
  title: t('Recall the message'), action: t('Recall'), intro: t('The message will never be delivered. You cannot undo it.'), done: t('The message is recalled.'),
}, (values) => change('POST', inInstance`messages/${message.messageId}/recall`, { ...values, topic: message.topic }));

const resolve = (message, outcome) => confirmed(message, outcome === 'commit'
  ? { title: t('Commit the transaction'), action: t('Commit'), intro: t('The message will be delivered, whatever its producer decides later.'), done: t('The transaction is committed.') }
  : { title: t('Roll back the transaction'), action: t('Roll back'), intro: t('The message will never be delivered. You cannot undo it.'), done: t('The transaction is rolled back.') },
(values) => change('POST', inInstance`transactions/${message.messageId}/resolve`, { ...values, outcome }));

// The common events are told here, in the visitor's language and time zone. For the others the API's sentence stands.
function detailOf({ event, attempt, until, topic, queue, offset, detail }) {
  const values = { attempt, until: time(until), topic, queue, offset };
  if (event === 'sent') return t('to {topic}, queue {queue}, offset {offset}', values);
  if (event === 'waiting') return t('to be delivered at {until}', values);
  if (event === 'delivered' && !topic?.startsWith('%DLQ%')) return t('attempt {attempt}, invisible until {until}', values);
  if (event === 'nacked') return t('attempt {attempt}, visible again at {until}', values);
  if (event === 'acknowledged') return t('attempt {attempt}', values);
  if (event === 'dead-lettered') return t('after attempt {attempt}', values);
  if (event === 'resent') return t('for this group only');
  return detail;
}

// The list begins just before the event, so that it has this dead letter however many older ones there are.
const deadLetterLink = ({ group, at }) => link('dead-letters', group, t('Show the dead letter'), { q: view.name, since: new Date(Date.parse(at) - 1000).toISOString() });

function timeline({ events, more }) {
  const all = words(), half = EVENTS_SHOWN / 2;
  const item = (one) => h('li', { class: COLOURS[one.event] }, h('time.quiet', null, exactTime(one.at)),
    h('div', null, h('b', null, one.event === 'delivered' && one.attempt > 1 ? t('Retried') : wordOf(all, one.event)), one.group && [' · ', link('groups', one.group)]),
    h('div.quiet', null, detailOf(one), one.event === 'dead-lettered' && one.group && [' · ', deadLetterLink(one)]));
  return [h('ol#timeline.timeline', null, events.length <= EVENTS_SHOWN ? events.map(item)
    : [events.slice(0, half).map(item), h('li.quiet', null, t('{n} more are not shown.', { n: events.length - EVENTS_SHOWN })), events.slice(-half).map(item)]),
  more && note(t('The message has more events than the timeline can hold.'))];
}

function standings({ groups }) {
  if (groups.length === 0) return note(t('No group can receive this message now.'));
  return facts(...groups.map(({ group, state, detail }) => [link('groups', group), [badge(wordOf(words(), state), COLOURS[state]), detail && h('div.quiet', null, detail)]]));
}

const details = (message) => facts([t('Topic'), topicLink(message.originTopic ?? message.topic)], [t('Type'), message.type],
  [t('Key'), message.keys?.length > 0 ? message.keys.map((key) => h('div', null, link('messages', '', key, { key }))) : null], [t('Tag'), message.tag],
  [t('Message group'), message.messageGroup], [t('Lite topic'), message.liteTopic], [t('Priority'), message.priority],
  message.deliveryTime && [t('Due'), time(message.deliveryTime)], [t('Stored'), exactTime(message.stored)], [t('Producer'), message.bornHost],
  [t('Queue'), message.queue], [t('Offset'), message.offset], [t('Encoding'), message.bodyEncoding]);

// Says why a search is incomplete, and offers to continue one that ran out of time.
const unfinished = (error) => (!error.rest ? failure(error)
  : h('p.notice', { role: 'alert' }, t('The search ran out of time.'), ' ',
    t('The search has looked back to {time}. Older messages were not searched yet.', { time: exactTime(error.rest.until) }), ' ',
    h('a', { href: address(view.page, view.name, { ...view.params, ...error.rest }) }, t('Search further.'))));

export function render({ message, error, story, isOpen, rights }) {
  if (!message) return [heading(view.name, { parent: ['messages', t('Messages')] }), unfinished(error)];
  const told = story.data ?? story.error.partial;
  const [forms, body] = bodyParts(message), state = isOpen ? 'half' : message.state, refusal = refusalOf('pub', rights);
  const properties = Object.entries(message.properties ?? {});
  return [
    heading(message.messageId, { parent: ['messages', t('Messages')], badges: state && badge(wordOf(words(), state), COLOURS[state]), actions: [
      state === 'waiting' && button(t('Recall'), () => recall(message), { kind: 'bad', refusal }),
      isOpen && [button(t('Commit'), () => resolve(message, 'commit'), { refusal }), button(t('Roll back'), () => resolve(message, 'rollback'), { kind: 'bad', refusal })]] }),
    error && (error.rest && !message.originTopic ? failure({ message: error.message }) : unfinished(error)), // only a copy has an older original
    h('div.halves.even', null,
      h('div.stack', null, card('story', t('Timeline'), null, [story.error && unfinished(story.error), told?.events && timeline(told)]),
        (story.data || told?.groups?.length > 0) && card('standings', t('State in each group'), null, standings(told))),
      h('div.stack', null,
        card('content', t('Body'), { remark: size(sizeOf(message)), actions: [forms,
          button(t('Download'), () => download(inInstance`messages/${message.messageId}/body`, { topic: message.topic, until: view.params.until }), { kind: 'small' })] }, body),
        card('details', t('Details'), null, details(message)),
        properties.length > 0 && card('properties', t('Properties'), null, facts(...properties.map(([name, value]) => [name, value || '""']))))),
  ];
}
