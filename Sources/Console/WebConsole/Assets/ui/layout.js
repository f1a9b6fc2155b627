// The building blocks of a page: heading, tabs, cards, statistics and buttons.

import { session } from '../core/api.js';
import { h } from '../core/dom.js';
import { UNKNOWN } from '../core/format.js';
import { href, param, route } from '../core/router.js';
import { icon } from './icons.js';
import { toast } from './toast.js';

/** Maps each navigation bar to the link that it was last scrolled to, so that a redraw does not scroll it again. */
const revealed = new WeakMap();

/** The heading of a page. `parent` is the `{ label, path }` of the list that contains the page. */
export function pageHeader({ title, parent, badges, description, actions }) {
  return h(
    'header.page-header',
    h(
      'div.page-heading',
      parent && h('a.breadcrumb', { href: href(parent.path) }, icon('left'), parent.label),
      h(
        'div.page-title',
        h(
          'h1',
          {
            tabindex: -1,
            updated: () => {
              document.title = `${title} · Martlet`;
            },
          },
          title,
        ),
        badges,
      ),
      description && h('p.muted', description),
    ),
    h('div.actions', actions),
  );
}

/** Returns the attributes of a navigation link. In a narrow window, the current link is scrolled into view. */
export function navigationLink(isCurrent) {
  const reveal = (link) => {
    const row = link.parentElement;
    if (!isCurrent || revealed.get(row) === link) return;
    revealed.set(row, link);
    row.scrollLeft = link.offsetLeft - row.offsetLeft - (row.clientWidth - link.offsetWidth) / 2;
  };
  return { 'aria-current': isCurrent ? 'page' : null, updated: reveal };
}

/** Returns a tab bar followed by the view of the selected tab. Each entry is `{ id, label, count, view }`. */
export function tabs(entries) {
  const available = entries.filter(Boolean);
  const selected = available.find((entry) => entry.id === param('tab')) ?? available[0];
  return [
    h(
      'nav.tabs',
      { 'aria-label': 'Sections' },
      available.map((entry) =>
        h(
          'a',
          {
            key: entry.id,
            href: href(route.path, { tab: entry === available[0] ? null : entry.id }),
            ...navigationLink(entry === selected),
          },
          entry.label,
          entry.count > 0 && h('span.count', entry.count),
        ),
      ),
    ),
    h('div.stack', { key: selected.id }, selected.view()),
  ];
}

export function card({ title, description, actions }, ...content) {
  return h(
    'section.card',
    { key: title, 'aria-label': title },
    title &&
      h(
        'header.card-header',
        h('div', h('h2', title), description && h('p.muted', description)),
        h('div.actions', actions),
      ),
    content,
  );
}

/** Returns a row of summary statistics, such as counts and rates. Each entry is `{ label, value, note, tone }`. */
export function statisticsRow(entries) {
  return h(
    'dl.figures',
    entries
      .filter(Boolean)
      .map(({ label, value, note, tone }) =>
        h(
          'div.figure',
          { class: tone },
          h('dt', label),
          h('dd', tone && icon(tone), h('strong', value ?? UNKNOWN), note && note !== UNKNOWN && h('span.muted', note)),
        ),
      ),
  );
}

/** A list of `[label, value]` pairs. */
export function properties(entries) {
  return h(
    'dl.properties',
    entries.filter(Boolean).map(([label, value]) => [h('dt', label), h('dd', value ?? UNKNOWN)]),
  );
}

/** A button. `kind` is `primary`, `danger` or `quiet`. */
export function button(label, onclick, { symbol, kind, ...attributes } = {}) {
  return h('button.button', { type: 'button', class: kind, onclick, ...attributes }, symbol && icon(symbol), label);
}

export function iconButton(label, symbol, onclick, attributes = {}) {
  return h(
    'button.button.quiet.square',
    { type: 'button', title: label, 'aria-label': label, onclick, ...attributes },
    icon(symbol),
  );
}

/** Returns the attributes of a button that changes the cluster. The button is disabled in a read-only console. */
export function writes(attributes = {}) {
  return session.readOnly ? { ...attributes, disabled: true, title: session.readOnlyReason } : attributes;
}

/** A button that copies `text()` to the clipboard. */
export function copyButton(label, text) {
  return iconButton(label, 'copy', async () => {
    try {
      await navigator.clipboard.writeText(text());
      toast('Copied to the clipboard.');
    } catch {
      toast('The browser denied access to the clipboard. Copying requires HTTPS or localhost.', 'bad');
    }
  });
}

/** Returns a group of buttons in which exactly one button is selected. `options` maps values to labels. */
export function segmented(label, options, selected, select) {
  return h(
    'div.segmented',
    { role: 'group', 'aria-label': label },
    Object.entries(options).map(([value, text]) =>
      h('button', { type: 'button', 'aria-pressed': value === selected, onclick: () => select(value) }, text),
    ),
  );
}

export const topicLink = (name, query) => h('a.name', { href: href(['topics', name], query), title: name }, name);
export const groupLink = (id, query) => h('a.name', { href: href(['groups', id], query), title: id }, id);

export function brokerLink(id) {
  return id === null || id < 0 ? UNKNOWN : h('a.nowrap', { href: href(['brokers', id]) }, `Broker ${id}`);
}

/** Shows the first `limit` items, followed by the number of omitted items. */
export function firstOf(items, limit, view) {
  if (items.length === 0) return h('span.muted', UNKNOWN);
  return h(
    'span.inline-list',
    items.slice(0, limit).map((item) => view(item)),
    items.length > limit && h('span.muted', `+${items.length - limit}`),
  );
}
