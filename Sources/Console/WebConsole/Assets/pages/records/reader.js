// Reads, searches and follows a topic through a series of bounded requests.

import { get } from '../../core/api.js';
import { redraw } from '../../core/view.js';

/** The maximum number of records that the page keeps. The records that were read first are dropped first. */
const RETAINED_MAX = 500;
/** The smaller limit that replaces `RETAINED_MAX` while the page follows a topic. */
const RETAINED_WHILE_FOLLOWING = 100;
/** A search pauses after this many requests, and the user decides whether it continues. */
const REQUESTS_PER_SEARCH = 30;
const FOLLOW_INTERVAL_MS = 500;
const RETRY_INTERVAL_MS = 2000;

export const isSearch = (query) => Boolean(query.key || query.header || query.value || query.filter);

const sleep = (milliseconds) =>
  new Promise((resolve) => {
    setTimeout(resolve, milliseconds);
  });

/** Reads records with the `GET /api/records` parameters in `query`, and collects them in `records`. */
export class RecordReader {
  records = [];
  warnings = [];
  error = null;
  /** The reader's activity: `reading`, `following` or `idle`. */
  activity = 'idle';
  scanned = 0;
  scannedBytes = 0;
  remaining = null;
  isAtEnd = false;
  /** True if the reader has skipped records while following a topic that grows faster than the page can show. */
  hasSkipped = false;
  #cursor = null;
  #request = null;

  constructor(query) {
    this.query = query;
  }

  /** Reads until `limit` more records have arrived, the topic ends, or `REQUESTS_PER_SEARCH` is reached. */
  async readMore() {
    const signal = this.#begin('reading');
    let missing = this.query.limit;
    for (let requests = 0; requests < REQUESTS_PER_SEARCH && missing > 0; requests += 1) {
      const page = await this.#readPage({ limit: missing }, signal);
      if (signal.aborted) return;
      if (!page || page.done || (page.scanned === 0 && page.warnings.length > 0)) break;
      missing -= page.records.length;
    }
    this.stop();
  }

  /**
   * Reads new records until `stop` is called. This method retries after errors, so that reading survives a failover.
   */
  async follow() {
    const signal = this.#begin('following');
    while (!signal.aborted) {
      if (!document.hidden) {
        if (this.remaining > RETAINED_WHILE_FOLLOWING && !isSearch(this.query)) {
          this.hasSkipped = true;
          this.#cursor = null;
        }
        await this.#readPage({ from: 'newest', follow: true, limit: RETAINED_WHILE_FOLLOWING }, signal);
      }
      await sleep(this.error ? RETRY_INTERVAL_MS : FOLLOW_INTERVAL_MS);
    }
  }

  /** Cancels the request in flight. `readMore` and `follow` continue from the same position. */
  stop() {
    this.#request?.abort();
    this.activity = 'idle';
    redraw();
  }

  dispose() {
    this.#request?.abort();
  }

  #begin(activity) {
    this.stop();
    this.activity = activity;
    this.#request = new AbortController();
    return this.#request.signal;
  }

  /** Returns the response, or null if the request failed or was cancelled. */
  async #readPage(parameters, signal) {
    let page = null;
    try {
      page = await get('records', { ...this.query, ...parameters, cursor: this.#cursor }, signal);
      this.error = null;
    } catch (error) {
      if (!signal.aborted) this.error = error;
    }
    if (signal.aborted) return null;
    if (page) this.#append(page);
    redraw();
    return page;
  }

  #append({ records, cursor, done, scanned, scannedBytes, remaining, warnings }) {
    const known = new Set(this.records.map(position));
    const all = [...this.records, ...records.filter((record) => !known.has(position(record)))];
    const first = all.length - (this.activity === 'following' ? RETAINED_WHILE_FOLLOWING : RETAINED_MAX);
    // A record that the user has opened stays on the page.
    this.records = all.filter((record, index) => index >= first || record.isOpen);
    // A link to a specific record opens that record's details.
    if (this.#cursor === null && this.query.from === 'offset' && this.query.partition && records.length > 0) {
      records[0].isOpen = true;
    }
    this.#cursor = cursor;
    this.scanned += scanned;
    this.scannedBytes += scannedBytes;
    Object.assign(this, { remaining, warnings, isAtEnd: done });
  }
}

/** Identifies a record within its topic. */
export const position = ({ partition, offset }) => `${partition}:${offset}`;
