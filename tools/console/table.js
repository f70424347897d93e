// A list that sorts, filters and pages in the browser. Its state is in the address, and only one page of rows is in the document.
import { h } from './dom.js';
import { DASH, count } from './format.js';
import { button, empty } from './parts.js';
import { setParams, view } from './router.js';
import { t } from './texts.js';

const collator = new Intl.Collator('en', { numeric: true });
const valueOf = (column, row) => (column.value ? column.value(row) : row[column.name]) ?? null;

function sorted(rows, column, direction) {
  return rows.map((row) => [valueOf(column, row), row]).sort(([a], [b]) => {
    if (a === null || b === null) return (a === null) - (b === null); // unknown values come last in both directions
    return direction * (typeof a === 'string' ? collator.compare(a, b) : a - b);
  }).map(([, row]) => row);
}

export const filterWords = (filter) => filter.split(/\s+/).filter(Boolean);

function filtered(rows, columns, filter, deep) {
  const words = filterWords(filter), searched = columns.filter(({ isNumber }) => !isNumber);
  return words.length === 0 ? rows : rows.filter((row) => {
    const text = searched.map((column) => valueOf(column, row) ?? '').join('\n').toLowerCase();
    return words.every((word) => text.includes(word.toLowerCase()) || deep?.has(row, word));
  });
}

const classOf = ({ title, isNumber, isMinor, kind }) => [!title && 'controls', isNumber && 'number', isMinor && 'minor', kind].filter(Boolean).join(' ');

function header(column, sort, set) {
  if (!column.title) return h('th', { scope: 'col', class: classOf(column) }, h('span.unseen', null, t('Actions')));
  const order = { [column.name]: 'ascending', [`-${column.name}`]: 'descending' }[sort];
  const isDescendingNext = order ? order === 'ascending' : column.isNumber;
  return h('th', { scope: 'col', class: classOf(column), 'aria-sort': order },
    h('button', { type: 'button', onclick: () => set({ sort: `${isDescendingNext ? '-' : ''}${column.name}` }) }, column.title));
}

function cell(column, row) {
  const content = column.cell ? column.cell(row) : (column.format ?? (column.isNumber ? count : (value) => value ?? DASH))(valueOf(column, row));
  return h('td', { class: classOf(column), 'data-title': column.title }, content);
}

function pager(page, pages, first, last, total, set) {
  const turn = (title, to, refusal) => button(title, () => set({ page: to }), { kind: 'small', refusal: (to < 1 || to > pages) && refusal });
  return h('div.pager', null, h('span.quiet', null, t('{first}–{last} of {total}', { first: count(first + 1), last: count(last), total: count(total) })),
    turn(t('Previous'), page - 1, t('This is the first page.')), turn(t('Next'), page + 1, t('This is the last page.')));
}

// A column is { name, title, value(row), format(value) or cell(row), isNumber, isMinor, kind }. A phone hides the minor ones.
// `sort` is the name of a column, with a minus for descending order. The main table of a page has the parameters q, sort and
// page. Any other has a `prefix` for them, and gets a filter only when it has several pages.
// With `deep`, the filter also asks has(row, word), and `pending` is shown while those answers are incomplete.
// A phone shows each row as a block if the table `isWide`, or has a column without a title, which holds controls.
export function table({ id, rows, columns, key, sort: usual, prefix = '', pageRows = prefix ? 10 : 25, none, tools, deep, isWide }) {
  const nameOf = (name) => (prefix ? `${prefix}.${name}` : name), param = (name) => view.params[nameOf(name)];
  const set = (values) => setParams(Object.fromEntries(Object.entries({ page: '', ...values }).map(([name, value]) => [nameOf(name), value])));
  const filter = param('q') ?? '', sort = param('sort') ?? usual ?? '';
  const column = columns.find(({ name }) => name === sort.replace(/^-/, ''));
  const matches = filtered(rows, columns, filter, deep), ordered = column ? sorted(matches, column, sort.startsWith('-') ? -1 : 1) : matches;
  const pages = Math.ceil(ordered.length / pageRows), page = Math.max(1, Math.min(pages, parseInt(param('page'), 10) || 1));
  const first = (page - 1) * pageRows, shown = ordered.slice(first, first + pageRows);
  const hasFilter = filter !== '' || rows.length > (prefix ? pageRows : 0);
  return h(`div#${id}.list`, null,
    (hasFilter || tools) && h('div.tools', { key: 'tools' },
      hasFilter && h('input', { type: 'search', value: filter, placeholder: t('Filter'), 'aria-label': t('Filter'), oninput: ({ target }) => set({ q: target.value }) }),
      tools),
    rows.length === 0 && none,
    deep?.pending,
    rows.length > 0 && shown.length === 0 && !deep?.pending && empty(t('Nothing matches the filter'), button(t('Clear the filter'), () => set({ q: '' }), { kind: 'small' })),
    shown.length > 0 && h('div.scroll', { key: 'rows' }, h('table', { class: (isWide || columns.some(({ title }) => !title)) && 'stacked' },
      h('thead', null, h('tr', { 'data-title': t('Sort by:') }, columns.map((one) => header(one, sort, set)))),
      h('tbody', null, shown.map((row) => h('tr', { key: key?.(row) }, columns.map((one) => cell(one, row))))))),
    pages > 1 && pager(page, pages, first, first + shown.length, ordered.length, set));
}
