// The render loop. Each render computes a description of the whole page from the URL and the server's data.

import { createRenderer } from './dom.js';

const retained = new Map();
let used = new Set();
let draw = null;
let isScheduled = false;

/** Renders `view()` into `root` now, after every event handler, and whenever `redraw` is called. */
export function mount(root, view) {
  const render = createRenderer(root, redraw);
  draw = () => {
    isScheduled = false;
    used = new Set();
    render(view());
    for (const [key, state] of retained) {
      if (used.has(key)) continue;
      retained.delete(key);
      state.dispose?.();
    }
  };
  draw();
}

/** Schedules a render. Calls in the same task result in one render. */
export function redraw() {
  if (isScheduled || !draw) return;
  isScheduled = true;
  queueMicrotask(draw);
}

/**
 * Returns the state that is stored under `key`, and calls `create` if there is no such state.
 *
 * The state is discarded after the first render that does not request it, and its optional `dispose` method is then
 * called. Leaving a page therefore stops the page's polling and cancels its requests.
 */
export function retain(key, create) {
  used.add(key);
  if (!retained.has(key)) retained.set(key, create());
  return retained.get(key);
}

/** Returns `compute()`, and reuses the result until one of `inputs` changes. */
export function memoize(key, inputs, compute) {
  const cache = retain(`memoize ${key}`, () => ({}));
  if (!cache.inputs || inputs.some((input, index) => input !== cache.inputs[index])) {
    cache.value = compute();
    cache.inputs = inputs;
  }
  return cache.value;
}
