// What the overview and a topic's page say about topics that are copied from another cluster.
import { settled } from './api.js';
import { column, minor } from './columns.js';
import { h } from './dom.js';
import { DASH, count, duration, sentence, time } from './format.js';
import { badge, card, facts, failure, note } from './parts.js';
import { inInstance, view } from './router.js';
import { table } from './table.js';
import { t, wordOf } from './texts.js';

// Gives { data } or { error }, because the rest of a page must appear also while a shard does not answer.
export const loadMirror = (get, topic) => settled(get(inInstance`mirrors`, { topic }));

const stateWord = (state) => wordOf({ 'not-started': t('not started'), copying: t('copying'), 'caught-up': t('caught up'), stopped: t('stopped'), switched: t('switched'),
  refused: t('not copied'), deleted: t('deleted at the source') }, state);
const stateBadge = ({ state, hasGap }) => badge(stateWord(state), hasGap ? 'critical' : { 'caught-up': 'good', copying: 'info', stopped: 'critical' }[state]);
// An unknown lag is the worst one, so it sorts first.
const UNKNOWN_MS = Number.MAX_SAFE_INTEGER;
const lagOf = ({ mirror, lagMs }) => (mirror === 'switched' ? null : lagMs ?? UNKNOWN_MS);
const lagText = (lagMs) => (lagMs === UNKNOWN_MS ? t('unknown') : duration(lagMs));
const leftText = ({ mirror, left }) => (left === null && mirror !== 'switched' ? t('unknown') : count(left));
const losses = (skipped) => (skipped > 0 ? h('span.bad', null, count(skipped)) : count(skipped));

// Only operators get a gap's reason and remedy.
function gapNotices(topics) {
  const otherCount = topics[0]?.otherGaps ?? 0;
  return [...topics.filter(({ hasGap }) => hasGap).map(({ topic, why, hint }) => h('p.notice', null,
    [t('The mirror does not copy all of topic {topic}.', { topic }), why && sentence(why), hint && sentence(hint)].filter(Boolean).join(' '))),
  otherCount > 0 && h('p.notice', null, t('Some groups, users or delayed messages are not copied. The health findings name them.'))].filter(Boolean);
}

export function mirrorsCard({ data, error }) {
  if (error) return card('mirror', t('Mirrored topics'), null, failure(error));
  return card('mirror', t('Mirrored topics'), null, ...gapNotices(data), table({
    id: 'mirror-list', prefix: 'mirror', rows: data, key: ({ topic }) => topic, sort: '-lagMs',
    columns: [column.topic(), { name: 'state', title: t('State'), value: ({ state }) => stateWord(state), cell: stateBadge },
      minor({ name: 'source', title: t('Source') }), view.session.isOperator && minor({ name: 'runner', title: t('Runner') }),
      { name: 'lagMs', title: t('Behind the source'), isNumber: true, value: lagOf, format: lagText }, minor({ name: 'left', title: t('Left to copy'), isNumber: true, cell: leftText }),
      { name: 'skipped', title: t('Accepted losses'), isNumber: true, format: losses }].filter(Boolean),
  }));
}

export function mirrorCard({ data, error }) {
  if (error) return card('mirror', t('Mirror'), null, failure(error));
  const [topic] = data;
  return topic && card('mirror', t('Mirror'), { actions: stateBadge(topic) }, ...gapNotices(data),
    note(topic.mirror === 'switched' ? t('This topic was copied from another cluster, and is now open to producers.')
      : t('This topic is a copy from another cluster. It refuses sends until an operator switches it.')),
    facts([t('Source'), topic.source], [t('Runner'), topic.runner], topic.mirror !== 'switched' && [t('Behind the source'), lagText(lagOf(topic))],
      [t('Copied'), count(topic.copied)], [t('Left to copy'), leftText(topic)], [t('Accepted losses'), losses(topic.skipped)],
      [t('Last message'), topic.lastMessage ? time(topic.lastMessage) : DASH]));
}
