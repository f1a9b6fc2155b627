// The browser's part of a login with OpenID Connect. The provider sends the browser back to the console's own page,
// which passes the response to the server in an ordinary same-origin request (decision 0524).

import { logIn, post } from '../core/api.js';

const PAGE_KEY = 'martlet page before login';

/** The parameters of the provider's response, or null if the provider has not opened this document. */
let response = null;

const query = new URLSearchParams(location.search);
if (query.has('state')) {
  response = Object.fromEntries(query);
  // Remove the code from the address bar and from the history.
  history.replaceState(null, '', location.pathname);
  // Only a fragment is restored, so the login cannot lead to another site.
  location.replace(`#${(sessionStorage.getItem(PAGE_KEY) ?? '/').replace(/^#/, '')}`);
  sessionStorage.removeItem(PAGE_KEY);
}

/** Returns the provider's response once, and null afterwards. */
export function takeProviderResponse() {
  const taken = response;
  response = null;
  return taken;
}

/** Sends the browser to the provider's login page. */
export async function beginSingleSignOn() {
  const { url } = await post('oidc/begin');
  sessionStorage.setItem(PAGE_KEY, location.hash);
  location.assign(url);
}

export const completeSingleSignOn = (parameters) => logIn(parameters, 'oidc/complete');
