// Polls the cluster's health on every page, so that the console can warn when a page's data is out of date.

import { connection, get, session } from './api.js';
import { live } from './resource.js';
import { redraw } from './view.js';

const REFRESH_SECONDS = 1;
/** The server waits at most 2.5 s for a broker, so a longer wait means that the node is frozen or unreachable. */
const RESPONSE_TIMEOUT_MS = 4000;

/**
 * `metadata` and `unavailableBrokers` are the latest response of `GET /api/health`. `overdueSince` is the time at which
 * the request in flight was sent, if that request is overdue. `error` is the message of a failed request.
 */
export const health = { metadata: null, unavailableBrokers: [], overdueSince: null, error: null };

export function watchHealth() {
  live('health', REFRESH_SECONDS, async (signal) => {
    const sentAt = Date.now();
    const timer = setTimeout(() => {
      health.overdueSince = sentAt;
      redraw();
    }, RESPONSE_TIMEOUT_MS);
    try {
      Object.assign(health, await get('health', {}, signal), { error: null });
    } catch (error) {
      // A rate-limited request does not indicate a problem with the cluster.
      if (error.code === 'unavailable') health.error = error.message;
      throw error;
    } finally {
      clearTimeout(timer);
      health.overdueSince = null;
    }
  });
}

/** Returns the time at which the node that serves the console stopped responding, or null if it responds. */
export const silentSince = () => connection.lostAt ?? health.overdueSince;

/** True if the console's server responds, but the broker on the same node is fenced or does not respond. */
export const isOwnBrokerUnavailable = () => health.unavailableBrokers.includes(session.node?.id);

/** Returns true if the data on the page may no longer match the state of the cluster. */
export const isOutOfDate = () =>
  Boolean(silentSince() || health.error || health.metadata?.isStale) || isOwnBrokerUnavailable();
