// Badges, notices, and the loading, empty and error states. Each tone has its own icon, so colour is never the
// only signal.

import { h } from '../core/dom.js';
import { words } from '../core/format.js';
import { isOutOfDate } from '../core/health.js';
import { icon } from './icons.js';
import { button } from './layout.js';

/** The tone (colour and icon) for each state of a group, transaction or connector. Other states are neutral. */
const STATE_TONES = {
  good: ['Stable', 'Running', 'Complete commit'],
  info: ['Ongoing', 'Prepare commit'],
  warning: [
    'Preparing rebalance',
    'Completing rebalance',
    'Assigning',
    'Reconciling',
    'Not ready',
    'Unassigned',
    'Restarting',
    'Prepare abort',
    'Prepare epoch fence',
  ],
  bad: ['Failed', 'Dead'],
};

const ERROR_STATES = {
  forbidden: ['lock', 'You do not have permission to see this data'],
  not_found: ['search', 'Not found'],
  not_configured: ['connector', 'Not configured'],
  unavailable: ['clock', 'The cluster is not responding'],
  disconnected: ['bad', 'Disconnected'],
};

export const SEVERITY_TONES = { note: 'info', info: 'info', warning: 'warning', error: 'bad' };

/**
 * Returns a badge. `tone` is `good`, `info`, `warning`, `bad` or `neutral`. While the page is out of date, a `good`
 * badge is shown as unconfirmed, because the state may have changed.
 */
export function badge(tone, label, symbol = tone) {
  if (tone === 'good' && isOutOfDate()) {
    return h('span.badge', { class: 'neutral', title: `Last known state: ${label}` }, icon('neutral'), 'Unconfirmed');
  }
  return h('span.badge', { class: tone }, icon(symbol), label);
}

/** Returns a neutral label for a category, such as a schema type. Use `badge` for a status. */
export const tag = (label) => h('span.tag', label);

export function stateBadge(state) {
  const label = words(state);
  return badge(Object.keys(STATE_TONES).find((tone) => STATE_TONES[tone].includes(label)) ?? 'neutral', label);
}

export function notice(tone, ...content) {
  return h('div.notice', { class: tone, role: tone === 'bad' ? 'alert' : 'status' }, icon(tone), h('div', content));
}

export function emptyState(symbol, title, text, action) {
  return h('div.empty', h('div.empty-icon', icon(symbol)), h('h2', title), text && h('p.muted', text), action);
}

export function loading() {
  return h('div.loading', { role: 'status' }, h('span.spinner'), 'Loading…');
}

/** Shows `view(data)`, or the resource's loading or error state. Old data stays visible while a refresh fails. */
export function whenLoaded(resource, view) {
  const { data, error } = resource;
  if (data) {
    // Omit the warning for a lost connection, because shell.js shows one notice for the whole page.
    const isStale = error && error.code !== 'disconnected';
    return [isStale && notice('warning', `This data may be out of date. ${error.message}`), view(data)];
  }
  if (!error) return loading();
  const [symbol, title] = ERROR_STATES[error.code] ?? ['warning', 'The request failed'];
  return emptyState(
    symbol,
    title,
    error.message,
    button('Try again', () => resource.refresh(), { symbol: 'sync' }),
  );
}

/** A bar that shows `value` as a share of `total`. The caller shows the number next to it. */
export function bar(value, total, tone = 'info') {
  return h('progress.bar', { class: tone, value: value ?? 0, max: total || 1, 'aria-hidden': true });
}
