// The list of an instance's topics.
import { change } from '../api.js';
import { column, minor } from '../columns.js';
import { ask } from '../dialog.js';
import { badge, button, card, empty, heading, refusalOf } from '../parts.js';
import { address, go, inInstance } from '../router.js';
import { table } from '../table.js';
import { t } from '../texts.js';
import { topicFields } from './topic.js';

const TYPES = ['normal', 'fifo', 'delay', 'transaction', 'priority', 'lite', 'mixed'];

export const title = () => t('Topics');
export const load = (get) => get(inInstance`topics`);

const create = () => ask({
  title: t('Create topic'), action: t('Create'),
  fields: [{ name: 'topic', label: t('Name'), required: true },
    { name: 'type', label: t('Type'), options: TYPES, help: t('The type decides which messages the topic accepts. It cannot be changed later.') }, ...topicFields()],
  async run(values) {
    await change('POST', inInstance`topics`, values);
    go(address('topics', values.topic));
    return t('The topic {name} is ready.', { name: values.topic });
  },
});

export const render = (topics) => [
  heading(title(), { actions: button(t('Create topic'), create, { kind: 'primary', refusal: refusalOf() }) }),
  card('all', null, null, table({
    id: 'topics', rows: topics, key: ({ topic }) => topic, sort: 'topic',
    columns: [column.topic(), { name: 'type', title: t('Type'), format: badge, isMinor: true }, column.sendRate(), minor(column.receiveRate()),
      { name: 'messages', title: t('Messages'), isNumber: true, isMinor: true }, column.storedBytes(),
      { name: 'queues', title: t('Queues'), isNumber: true, isMinor: true }, { name: 'groupCount', title: t('Groups'), isNumber: true, isMinor: true }],
    none: empty(t('There are no topics yet'), t('Create a topic, and send a test message to it.')),
  })),
];
