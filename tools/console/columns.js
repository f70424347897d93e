// Columns that the lists of several pages share.
import { beginningOf, sizeOf } from './body.js';
import { h } from './dom.js';
import { DASH, exactTime, rate, size, time } from './format.js';
import { age, deadLetterLink, link, topicLink } from './parts.js';
import { address } from './router.js';
import { t } from './texts.js';

const CELL_CHARACTERS = 200;

// Users' text may be of any length. A list shows its beginning, and the page of the message shows all of it.
const clipped = (text) => (text ? h('span.clip', null, text.slice(0, CELL_CHARACTERS)) : DASH);

export const column = {
  topic: (name = 'topic') => ({ name, title: t('Topic'), kind: 'name', format: topicLink }),
  group: () => ({ name: 'group', title: t('Group'), kind: 'name', format: (group) => link('groups', group) }),
  lag: () => ({ name: 'lag', title: t('Lag'), isNumber: true }),
  age: () => ({ name: 'lagMs', title: t('Age of lag'), isNumber: true, cell: age }),
  deadLetters: () => ({ name: 'deadLetters', title: t('Dead letters'), isNumber: true, cell: deadLetterLink }),
  sendRate: () => ({ name: 'sendRate', title: t('Sent/s'), isNumber: true, format: rate }),
  receiveRate: () => ({ name: 'receiveRate', title: t('Received/s'), isNumber: true, format: rate }),
  storedBytes: () => ({ name: 'storedBytes', title: t('Size'), isNumber: true, format: size }),
  time: (name, title = t('Time'), format = time) => ({ name, title, kind: 'time', value: (row) => row[name] && exactTime(row[name]), cell: (row) => format(row[name]) }),

  // The beginning of an id tells the producers apart, and its end the messages of one producer.
  messageId: (topicOf = ({ topic }) => topic) => ({
    name: 'messageId', title: t('Message'),
    cell: (row) => h('a.id', { href: address('messages', row.messageId, { topic: topicOf(row) }), title: row.messageId },
      row.messageId.length > 14 ? `${row.messageId.slice(0, 6)}…${row.messageId.slice(-7)}` : row.messageId),
  }),
  keys: () => ({ name: 'keys', title: t('Key'), value: ({ keys }) => keys?.join(', '), format: clipped }),
  tag: () => ({ name: 'tag', title: t('Tag'), format: clipped }),
  body: () => ({ name: 'body', title: t('Body'), kind: 'body', value: beginningOf, format: clipped }),
  bodySize: () => ({ name: 'bodyBytes', title: t('Size'), isNumber: true, value: sizeOf, format: size }),
};

export const minor = (one) => ({ ...one, isMinor: true });
export const messageKey = ({ messageId, shard, position, topic, queue, offset }) => [messageId, shard, position, topic, queue, offset].join(' ');
