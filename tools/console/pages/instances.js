// The instances that the visitor may see, and the creation of a new one.
import { change } from '../api.js';
import { column, minor } from '../columns.js';
import { ask } from '../dialog.js';
import { h } from '../dom.js';
import { badge, button, card, empty } from '../parts.js';
import { address, go, reloadCluster, view } from '../router.js';
import { table } from '../table.js';
import { t } from '../texts.js';
import { administratorRefusal, capacityFields, instanceTabs, retentionField, stateWord } from './instance.js';

export const title = () => t('Instances');
export const load = () => Promise.resolve({}); // the frame has the list already
export const needsNoInstance = true;

const create = () => ask({
  title: t('Create instance'), action: t('Create'), intro: t('An instance has its own topics, groups, users and quota.'),
  fields: [{ name: 'instance', label: t('Name'), required: true }, ...capacityFields(), retentionField(),
    { name: 'replicas', label: t('Replicas'), options: [['', t('default')], '1', '2', '3'], help: t('Each copy of the data needs a storage node. This cannot be changed later.') }],
  async run(values) {
    const made = await change('POST', 'instances', values);
    // This node may learn of the new instance a moment after the leader.
    if (!view.instances.some(({ instance }) => instance === made.instance)) view.instances.push(made);
    go(address('start', '', {}, made.instance));
    reloadCluster();
    return t('The instance {name} is ready.', { name: made.instance });
  },
});

export const render = () => [
  instanceTabs(button(t('Create instance'), create, { kind: 'primary', refusal: administratorRefusal() })),
  card('all', null, null, table({
    id: 'instances', rows: view.instances, key: ({ instance }) => instance, sort: 'instance',
    columns: [{ name: 'instance', title: t('Instance'), kind: 'name', format: (name) => h('a', { href: address('instance', '', {}, name) }, name) },
      { name: 'mode', title: t('Mode'), format: badge }, { name: 'reserved', title: t('Reserved TPS'), isNumber: true, value: ({ reserved }) => reserved || null },
      { name: 'shards', title: t('Shards'), isNumber: true, isMinor: true }, { name: 'state', title: t('State'), value: stateWord, isMinor: true }, minor(column.time('created', t('Created')))],
    none: empty(t('There is no instance yet.'), t('Create an instance for each team or stage.')),
  })),
];
