// Polls the server for data for as long as a page displays that data.

import { apiURL, get } from './api.js';
import { redraw, retain } from './view.js';

const RETRY_SECONDS = 2;
/** The errors after which the previous data is discarded, because it is no longer valid. */
const FINAL_ERRORS = new Set(['not_found', 'forbidden', 'login_required']);

const active = new Set();

/**
 * The latest result of a repeated request. `data` is null until the first response. `error` is null unless the
 * latest request failed.
 *
 * One request is in flight at a time, and the interval starts when it completes. A hidden tab sends no requests.
 */
class Resource {
  data = null;
  error = null;
  isLoading = false;
  #timer = null;
  #request = null;

  constructor(seconds, load) {
    this.seconds = seconds;
    this.load = load;
    active.add(this);
    this.refresh();
  }

  async refresh() {
    this.#stop();
    this.#request = new AbortController();
    const { signal } = this.#request;
    this.isLoading = true;
    try {
      const data = await this.load(signal, this.data);
      if (signal.aborted) return;
      Object.assign(this, { data, error: null });
    } catch (error) {
      if (signal.aborted) return;
      this.error = error;
      if (FINAL_ERRORS.has(error.code)) this.data = null;
    }
    this.isLoading = false;
    const delay = this.error?.code === 'disconnected' ? RETRY_SECONDS : this.seconds;
    if (delay) this.#timer = setTimeout(() => document.hidden || this.refresh(), delay * 1000);
    redraw();
  }

  #stop() {
    clearTimeout(this.#timer);
    this.#request?.abort();
  }

  dispose() {
    this.#stop();
    active.delete(this);
  }
}

/** Returns a resource that calls `load(signal, previousData)` every `seconds`, or once if `seconds` is null. */
export function live(key, seconds, load) {
  return retain(key, () => new Resource(seconds, load));
}

/** Returns a resource for a GET route. */
export function poll(path, parameters, seconds) {
  return live(apiURL(path, parameters), seconds, (signal) => get(path, parameters, signal));
}

/** Reloads everything on the page, for example after a change. */
export function refreshAll() {
  for (const resource of active) resource.refresh();
}

document.addEventListener('visibilitychange', () => {
  if (document.hidden) return;
  for (const resource of active) if (resource.seconds || resource.error) resource.refresh();
});
