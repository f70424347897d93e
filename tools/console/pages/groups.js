// The list of an instance's consumer groups.
import { change } from '../api.js';
import { column, minor } from '../columns.js';
import { ask } from '../dialog.js';
import { badge, button, card, empty, heading, link, refusalOf } from '../parts.js';
import { address, go, inInstance } from '../router.js';
import { table } from '../table.js';
import { t } from '../texts.js';
import { groupFields } from './group.js';

export const title = () => t('Groups');
export const load = (get) => get(inInstance`groups`);

const create = () => ask({
  title: t('Create group'), action: t('Create'), fields: [{ name: 'group', label: t('Name'), required: true }, ...groupFields()],
  async run(values) {
    await change('POST', inInstance`groups`, values);
    go(address('groups', values.group));
    return t('The group {name} is ready.', { name: values.group });
  },
});

const nameOf = ({ group, paused }) => [link('groups', group), paused && [' ', badge(t('paused'), 'warning')]];

export const render = (groups) => [
  heading(title(), { actions: button(t('Create group'), create, { kind: 'primary', refusal: refusalOf() }) }),
  card('all', null, null, table({
    id: 'groups', rows: groups, key: ({ group }) => group, sort: '-lag',
    columns: [{ ...column.group(), cell: nameOf }, { name: 'order', title: t('Order'), format: badge, isMinor: true }, column.lag(), column.age(), minor(column.receiveRate()),
      minor(column.deadLetters()), { name: 'maxAttempts', title: t('Attempts'), isNumber: true, isMinor: true }],
    none: empty(t('There are no groups yet'), t('A consumer group remembers which messages its consumers have finished. Create one for each application.')),
  })),
];
