// The groups that have dead letters.
import { column } from '../columns.js';
import { h } from '../dom.js';
import { count } from '../format.js';
import { card, empty, heading, link, unhandledOf } from '../parts.js';
import { inInstance } from '../router.js';
import { table } from '../table.js';
import { t } from '../texts.js';

export const title = () => t('Dead letters');

// A group whose number is not known stays in the list, because it may have some.
export const load = async (get) => (await get(inInstance`groups`)).filter(({ deadLetters }) => deadLetters !== 0);

export const render = (groups) => [heading(title()), card('all', null, null, table({
  id: 'groups', rows: groups, key: ({ group }) => group, sort: '-unhandled',
  columns: [{ ...column.group(), format: (group) => link('dead-letters', group) },
    { name: 'unhandled', title: t('Unhandled'), isNumber: true, value: unhandledOf, format: (n) => h('span', { class: n > 0 && 'bad' }, count(n)) },
    { name: 'deadLetters', title: t('Dead letters'), isNumber: true },
    { name: 'maxAttempts', title: t('Attempts'), isNumber: true, isMinor: true }, column.lag()],
  none: empty(t('There are no dead letters'), t('A message becomes a dead letter when a group fails to process it in all of its attempts.')),
}))];
