// The current location, stored in the URL's fragment: `#/topics/orders?tab=records&offset=42`.
//
// Tabs, filters and sort orders are query parameters, so a copied link restores the whole view.

import { redraw } from './view.js';

/** The decoded path segments and the query parameters of the current location. */
export const route = { path: [], query: new URLSearchParams() };

function decodePathSegment(segment) {
  try {
    return decodeURIComponent(segment);
  } catch {
    // Keep a malformed escape sequence, as in a truncated link. The page then reports an unknown name.
    return segment;
  }
}

function readLocation() {
  const [, path, query] = location.hash.match(/^#?([^?]*)\??(.*)$/s);
  route.path = path.split('/').filter(Boolean).map(decodePathSegment);
  route.query = new URLSearchParams(query);
  redraw();
}

/** Encodes query parameters with a leading `?`. Parameters without a value are omitted. */
export function queryString(parameters) {
  const present = Object.entries(parameters).filter(([, value]) => ![null, undefined, '', false].includes(value));
  return present.length > 0 ? `?${new URLSearchParams(present)}` : '';
}

/** Returns the link to a page: `href(['topics', name], { tab: 'records' })`. */
export function href(path, query = {}) {
  return `#/${path.map(encodeURIComponent).join('/')}${queryString(query)}`;
}

/** Returns a query parameter of the current location. */
export function param(name, fallback = '') {
  return route.query.get(name) ?? fallback;
}

/** Changes query parameters without adding a history entry. `null` removes a parameter. */
export function setParams(changes) {
  history.replaceState(null, '', href(route.path, { ...Object.fromEntries(route.query), ...changes }));
  readLocation();
}

export function navigate(path, query) {
  location.hash = href(path, query);
}

addEventListener('hashchange', readLocation);
readLocation();
