// Tables that are filtered, sorted and paged in the browser. Only the current page is rendered.

import { h } from '../core/dom.js';
import { count } from '../core/format.js';
import { param, setParams } from '../core/router.js';
import { searchBox } from './fields.js';
import { icon } from './icons.js';
import { button, iconButton } from './layout.js';
import { emptyState } from './status.js';

const PAGE_SIZE = 50;
const collator = new Intl.Collator('en', { numeric: true });

/**
 * A table whose filter, order and page are stored in the URL.
 *
 * - `columns` holds `{ label, value(row), cell(row), isNumeric }`. A column with `value` can be sorted, and shows
 *   that value unless it has `cell`. A column without a label holds the row's buttons.
 * - `key(row)` identifies a row, and `search(row)` returns the text that the filter matches.
 * - `controls` appear next to the filter, and `empty` replaces a table without rows.
 * - `prefix` separates the URL parameters of several tables on one page.
 */
export function table({ label, rows, columns, key, search, controls, empty, prefix = '', pageSize = PAGE_SIZE }) {
  const state = {
    filter: param(`${prefix}q`),
    sort: param(`${prefix}sort`),
    update: (name, value) => setParams({ [`${prefix}page`]: null, [prefix + name]: value }),
  };
  const needle = state.filter.trim().toLowerCase();
  const matching = search && needle ? rows.filter((row) => search(row).toLowerCase().includes(needle)) : rows;
  const pageCount = Math.ceil(matching.length / pageSize);
  const page = Math.max(1, Math.min(parseInt(param(`${prefix}page`), 10) || 1, pageCount));
  const visible = sortedRows(matching, columns, state.sort).slice((page - 1) * pageSize, page * pageSize);
  return [
    ((search && rows.length > 0) || controls) &&
      h(
        'div.toolbar',
        search && searchBox(`Filter ${label}`, state.filter, (text) => state.update('q', text)),
        controls,
      ),
    rows.length === 0 && (empty ?? emptyState('search', `No ${label}`)),
    rows.length > 0 &&
      matching.length === 0 &&
      emptyState(
        'search',
        `No ${label} match the filter`,
        null,
        button('Clear', () => state.update('q', null)),
      ),
    visible.length > 0 &&
      h(
        'div.table-scroll',
        h(
          'table',
          { 'aria-label': label },
          h(
            'thead',
            h(
              'tr',
              columns.map((column) => headerCell(column, state)),
            ),
          ),
          h(
            'tbody',
            visible.map((row) =>
              h(
                'tr',
                { key: key(row) },
                columns.map((column) => h('td', { class: alignmentClass(column) }, (column.cell ?? column.value)(row))),
              ),
            ),
          ),
        ),
      ),
    pageCount > 1 &&
      pagingControls({ page, pageCount, pageSize, total: matching.length }, (to) => state.update('page', to)),
  ];
}

/** A right-aligned column that shows `format(value(row))`. */
export function numberColumn(label, value, format = count) {
  return { label, value, cell: (row) => format(value(row)), isNumeric: true };
}

const sortName = (column) => column.label?.toLowerCase().replaceAll(' ', '-');
const alignmentClass = (column) => (column.isNumeric ? 'numeric' : !column.label && 'row-actions');

/** `sort` is a column's name, with a leading minus sign for descending order. Unknown values come last. */
function sortedRows(rows, columns, sort) {
  const column = columns.find((candidate) => candidate.value && sortName(candidate) === sort.replace(/^-/, ''));
  if (!column) return rows;
  const direction = sort.startsWith('-') ? -1 : 1;
  return rows.toSorted((first, second) => {
    const [left, right] = [column.value(first) ?? null, column.value(second) ?? null];
    if (left === null || right === null) return (left === null) - (right === null);
    return direction * (column.isNumeric ? left - right : collator.compare(left, right));
  });
}

function headerCell(column, { sort, update }) {
  const attributes = { scope: 'col', class: alignmentClass(column) };
  if (!column.value) return h('th', attributes, column.label ?? h('span.visually-hidden', 'Actions'));
  const [ascending, descending] = [sortName(column), `-${sortName(column)}`];
  const [first, second] = column.isNumeric ? [descending, ascending] : [ascending, descending];
  const order = (sort === ascending && 'ascending') || (sort === descending && 'descending') || null;
  return h(
    'th',
    { ...attributes, 'aria-sort': order },
    h(
      'button',
      { type: 'button', onclick: () => update('sort', sort === first ? second : first) },
      column.label,
      order && icon(order === 'ascending' ? 'up' : 'down'),
    ),
  );
}

/** Returns the paging controls. The first and last buttons stay focusable, so the keyboard focus is not lost. */
function pagingControls({ page, pageCount, pageSize, total }, select) {
  const step = (label, symbol, target) => {
    const exists = target >= 1 && target <= pageCount;
    return iconButton(label, symbol, () => exists && select(target), { 'aria-disabled': !exists });
  };
  const [first, last] = [(page - 1) * pageSize + 1, Math.min(page * pageSize, total)];
  return h(
    'nav.pager',
    { 'aria-label': 'Pages' },
    h('span.muted', `${count(first)}–${count(last)} of ${count(total)}`),
    step('Previous page', 'left', page - 1),
    step('Next page', 'right', page + 1),
  );
}
