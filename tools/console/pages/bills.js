// The bill of a day or a month, hour by hour.
import { download } from '../api.js';
import { field } from '../dialog.js';
import { h } from '../dom.js';
import { DASH, count, money } from '../format.js';
import { badge, button, card, choice, empty, note, tile, tiles } from '../parts.js';
import { address, inInstance, setParams, view } from '../router.js';
import { table } from '../table.js';
import { t } from '../texts.js';
import { billLines, capacityTabs } from './capacity.js';

export const title = () => t('Bills');
export const inputs = ['by', 'date'];
export const blank = null;
export const waitMs = (costMs) => Math.max(60000, 500 * costMs);

// Hours, days and months of the bill are those of UTC.
function period() {
  const by = view.params.by === 'month' ? 'month' : 'day', date = view.params.date ?? new Date().toISOString().slice(0, 10);
  return { by, value: by === 'month' ? date.slice(0, 7) : date };
}

export const load = (get) => get(inInstance`bills`, { [period().by]: period().value });

const hourText = (hour) => `${hour.slice(0, 10)} ${hour.slice(11, 16)}`;

function periodForm() {
  const { by, value } = period();
  const onchange = ({ target }) => /^[2-9]\d{3}-\d\d/.test(target.value) && setParams({ date: by === 'month' ? `${target.value}-01` : target.value, hour: '', page: '' });
  return h('section#forms.card.search', null, choice('by', t('Period'), by, [['day', t('Day')], ['month', t('Month')]]),
    field({ name: by, label: by === 'month' ? t('Month (UTC)') : t('Day (UTC)'), type: by === 'month' ? 'month' : 'date', value, onchange }),
    button(t('Download CSV'), () => download(inInstance`bills`, { [by]: value, format: 'csv' })));
}

function content({ totals, closed, examplePrices, items, hours }) {
  const chosen = hours.find(({ hour }) => hour === view.params.hour), usage = (name) => hours.map((hour) => hour.usage[name]);
  const units = (name) => count(usage(name).reduce((a, b) => a + b, 0));
  return [
    tiles(tile('total', t('Total'), totals.map(({ total, currency }) => `${money(total, total < 1e9 ? 4 : 2)} ${currency}`).join(' + ') || DASH, closed ? t('final') : t('so far')),
      tile('sent', t('Sent'), units('sent'), t('units')), tile('received', t('Received'), units('received'), t('units')),
      tile('peak', t('Peak'), `${count(Math.max(0, ...usage('peakTps')))} TPS`, t('in the busiest second'))),
    h('div.halves', null,
      card('hours-card', t('Hours'), { remark: 'UTC' }, table({
        id: 'hours', rows: hours, key: ({ hour }) => hour, sort: '-hour', pageRows: 24,
        columns: [{ name: 'hour', title: t('Hour'), kind: 'time', value: ({ hour }) => hourText(hour),
          cell: ({ hour, closed: isClosed }) => [h('a', { href: address('bills', '', { ...view.params, hour }), 'aria-current': hour === chosen?.hour && 'true' }, hourText(hour)), ' ', !isClosed && badge(t('draft'))] },
        ...[['sent', t('Sent')], ['received', t('Received')], ['peakTps', t('Peak')]].map(([name, text]) => ({ name, title: text, isNumber: true, isMinor: true, value: (row) => row.usage[name] })),
        { name: 'total', title: t('Amount'), isNumber: true, cell: ({ total, currency }) => `${money(total)} ${currency}` }],
        none: empty(t('There is no bill for this period'), t('The instance did not exist then, or the period has not begun.')),
      })),
      card('items', chosen ? t('Items of {hour}', { hour: hourText(chosen.hour) }) : t('Items of the period'),
        { actions: chosen && h('a', { href: address('bills', '', { ...view.params, hour: '' }) }, t('Show the whole period')) },
        chosen ? billLines(chosen.lines, t('Total'), [chosen]) : billLines(items, t('Total'), totals), examplePrices && note(t('The prices are examples.')))),
  ];
}

export const render = (bills) => [capacityTabs(), periodForm(), bills ? content(bills) : !view.error && h('p#loading.empty', { role: 'status' }, t('Loading…'))];
