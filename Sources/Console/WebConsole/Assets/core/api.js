// Requests to the console's JSON API, which docs/console-api.md describes.

import { queryString } from './router.js';
import { redraw } from './view.js';

/** The server limits the time that it spends on a request, so a longer wait means that it is frozen or unreachable. */
const REQUEST_TIMEOUT_MS = 30_000;

/** A failed request. `code` is the server's error code, or `disconnected` if no response arrived. */
export class ApiError extends Error {
  constructor(code, message) {
    super(message);
    this.code = code;
  }
}

/** The latest response of `GET /api/session`. The object is empty until the first response arrives. */
export const session = {};

/**
 * The latest response of `GET /api/permissions`. Its members are null while the cluster has not responded. The pages
 * then offer everything, and the brokers decide.
 */
export const permissions = { cluster: null, anyTopic: null };

/** True if the user's ACLs allow an operation, such as `ALTER`, on the cluster. */
export const mayOnCluster = (operation) => permissions.cluster?.includes(operation) ?? true;

/** True if the user's ACLs allow an operation on at least one existing topic. */
export const mayOnAnyTopic = (operation) => permissions.anyTopic?.includes(operation) ?? true;

/** True if the user's ACLs allow an operation on a topic or group that the API has described. */
export const may = (operation, resource) => resource.permissions.includes(operation);

export const needsLogin = () => session.loginRequired && !session.user;

/** The state of the connection to the node. `lostAt` is the time at which the node stopped responding, or null. */
export const connection = { lostAt: null };

/** Returns the URL of an API route. The URL is relative, so the console also works below a proxy's path prefix. */
export function apiURL(path, parameters = {}) {
  return `api/${path}${queryString(parameters)}`;
}

const parseJSONBody = ({ body }) => JSON.parse(body);

/** Returns the `headers` and the `body` of a successful response, or throws an `ApiError`. */
async function sendRequest(url, { signal, isFile, ...options }) {
  const timeout = AbortSignal.timeout(REQUEST_TIMEOUT_MS);
  let response, body;
  try {
    response = await fetch(url, { ...options, signal: signal ? AbortSignal.any([signal, timeout]) : timeout });
    body = await (response.ok && isFile ? response.blob() : response.text());
  } catch (error) {
    if (signal?.aborted) throw error;
    connection.lostAt ??= Date.now();
    throw new ApiError('disconnected', 'The node that serves this console did not respond.');
  }
  connection.lostAt = null;
  if (response.ok) return { headers: response.headers, body };
  // A proxy in front of the node may respond with an error page of its own.
  const isJSON = response.headers.get('Content-Type')?.startsWith('application/json');
  const { code = 'unavailable', message = `The server responded with status ${response.status}.` } =
    (isJSON && JSON.parse(body).error) || {};
  if (code === 'login_required' && session.user) {
    Object.assign(session, { user: null, hasExpired: true });
    await loadSession();
  }
  throw new ApiError(code, message);
}

/** Sends a GET request. Aborting `signal` cancels it. */
export function get(path, parameters, signal) {
  return sendRequest(apiURL(path, parameters), { signal }).then(parseJSONBody);
}

/** Sends a GET request, and returns the response's `headers` and its `body` as a Blob. */
export function getFile(path, parameters) {
  return sendRequest(apiURL(path, parameters), { isFile: true });
}

/** Sends a POST request with the session's CSRF token. */
export async function post(path, body = {}) {
  const attempt = () =>
    sendRequest(apiURL(path), {
      method: 'POST',
      headers: { 'Content-Type': 'application/json', 'X-CSRF-Token': session.csrfToken },
      body: JSON.stringify(body),
    }).then(parseJSONBody);
  try {
    return await attempt();
  } catch (error) {
    if (error.code !== 'csrf') throw error;
    // The CSRF token changes when the node restarts, so reload the session and retry once. Do not retry if another tab
    // has logged in as a different user in the meantime.
    const { user } = session;
    await loadSession();
    if (session.user !== user) throw error;
    return attempt();
  }
}

export async function loadSession(signal) {
  Object.assign(session, await get('session', {}, signal));
  redraw();
  return session;
}

export async function logIn(credentials, path = 'login') {
  Object.assign(session, await post(path, credentials), { hasExpired: false });
}

export async function logOut() {
  await post('logout');
  await loadSession();
}
