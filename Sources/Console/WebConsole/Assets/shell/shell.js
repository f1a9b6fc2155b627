// The frame around every page: navigation, notices, dialogs and the choice between the login form and a page.

import { loadSession, logOut, needsLogin, permissions, session } from '../core/api.js';
import { h } from '../core/dom.js';
import { clock, duration } from '../core/format.js';
import { health, isOwnBrokerUnavailable, silentSince, watchHealth } from '../core/health.js';
import { live, poll } from '../core/resource.js';
import { href, route } from '../core/router.js';
import { currentTheme, toggleTheme } from '../core/theme.js';
import { closeDialog, dialog } from '../ui/dialog.js';
import { icon } from '../ui/icons.js';
import { button, iconButton, navigationLink, pageHeader } from '../ui/layout.js';
import { emptyState, loading, notice, whenLoaded } from '../ui/status.js';
import { toast, toasts } from '../ui/toast.js';
import { loginPage } from './login.js';
import { openSearch } from './search.js';
import { offeredSections, SECTIONS } from './sections.js';
import { openShortcutHelp } from './shortcuts.js';
import { takeProviderResponse } from './single-sign-on.js';

const SESSION_REFRESH_SECONDS = 30;
const PERMISSIONS_REFRESH_SECONDS = 5;

let hasNavigated = false;

addEventListener('hashchange', () => {
  hasNavigated = true;
  closeDialog();
});

export function shell() {
  const resource = live('session', SESSION_REFRESH_SECONDS, loadSession);
  if (!resource.data) return h('main.centered', whenLoaded(resource));
  // A user who is already logged in discards the response, so that a forged link cannot affect the session.
  const providerResponse = takeProviderResponse();
  if (needsLogin()) return loginPage(providerResponse);
  watchHealth();
  const { data, error } = poll('permissions', {}, PERMISSIONS_REFRESH_SECONDS);
  if (!data && !error) return h('main.centered', loading());
  Object.assign(permissions, data ?? { cluster: null, anyTopic: null });
  const section = SECTIONS.find(({ id }) => id === (route.path[0] ?? 'cluster'));
  return [
    button('Skip to content', focusHeading, { kind: 'skip-link' }),
    h('div.shell', sidebar(section), h('main', statusNotices(), currentPage(section))),
    dialog(),
    toasts(),
  ];
}

function focusHeading() {
  document.querySelector('h1')?.focus({ preventScroll: true });
}

function currentPage(section) {
  const name = route.path[1];
  const file = name === undefined ? section?.list : section?.detail;
  if (!file) {
    return h(
      'div.page',
      pageHeader({ title: 'Not found' }),
      emptyState('search', 'This page does not exist', 'Check the link, or select a page in the navigation.'),
    );
  }
  const module = live(`page ${file}`, null, () => import(`../pages/${file}.js`));
  // Browsers do not retry a failed import until the document is reloaded.
  if (module.error) {
    return emptyState(
      'bad',
      'The page could not be loaded',
      module.error.message,
      button('Reload', () => location.reload()),
    );
  }
  return whenLoaded(module, (loaded) =>
    h('div.page', { key: href(route.path), mounted: resetScrollAndFocus }, renderPageOrError(loaded, name)),
  );
}

/** Renders a page, or an error message if the page throws, so that a bug leaves the navigation usable. */
function renderPageOrError(module, name) {
  try {
    return module.default(name);
  } catch (error) {
    console.error(error);
    return emptyState('bad', 'The page cannot be shown', `This is a bug in the console. Please report it: ${error}`);
  }
}

/** Scrolls to the top and focuses the heading after a navigation, as a browser does for a new document. */
function resetScrollAndFocus() {
  if (!hasNavigated) return;
  scrollTo(0, 0);
  focusHeading();
}

/** Returns a notice with the most important reason why the page may be out of date, if there is any reason. */
function healthNotice() {
  const { metadata, error } = health;
  if (silentSince()) {
    return notice(
      'bad',
      h('strong', 'Disconnected. '),
      `The node that serves this console has not responded since ${clock(silentSince())}, so the page is out of ` +
        'date. The console keeps retrying. Every other node serves the same console.',
    );
  }
  if (error) return notice('bad', h('strong', 'The cluster does not respond, so the page is out of date. '), error);
  if (metadata?.hasDiverged) {
    return notice('bad', h('strong', 'The brokers have different metadata. '), 'Open the Doctor page for details.');
  }
  if (metadata?.isStale) {
    const age = metadata.ageMs === null ? 'of unknown age' : `${duration(metadata.ageMs)} old`;
    return notice(
      'bad',
      h('strong', `The metadata is ${age}. `),
      'No controller has confirmed the metadata since then, so leaders and in-sync replicas may be out of date.',
    );
  }
  return (
    isOwnBrokerUnavailable() &&
    notice(
      'bad',
      h('strong', 'The broker on this node is unavailable. '),
      'The page may be out of date. Every other node serves the same console.',
    )
  );
}

function statusNotices() {
  return [
    healthNotice(),
    session.notice && notice('info', session.notice),
    session.readOnly && h('p.read-only', icon('lock'), h('strong', 'Read-only.'), session.readOnlyReason),
  ];
}

function sidebar(selected) {
  const otherTheme = currentTheme() === 'dark' ? 'light' : 'dark';
  return h(
    'aside.sidebar',
    h('a.brand', { href: href([]) }, h('img', { src: 'assets/logo.svg', alt: '' }), 'Martlet'),
    h('button.search-button', { type: 'button', onclick: openSearch }, icon('search'), 'Go to…', h('kbd', 'Ctrl K')),
    h(
      'nav',
      { 'aria-label': 'Main' },
      offeredSections().map((section) => [
        section.heading && h('div.nav-heading', section.heading),
        h(
          'a',
          { href: href([section.id]), ...navigationLink(section === selected) },
          icon(section.symbol),
          section.label,
        ),
      ]),
    ),
    h(
      'footer',
      session.user &&
        h(
          'div.sidebar-row',
          h('span.account', icon('user'), h('span.name', session.user)),
          iconButton('Log out', 'logout', () => logOut().catch((error) => toast(error.message, 'bad'))),
        ),
      h(
        'div.sidebar-row',
        h('span.muted', session.node && `Node ${session.node.id} · `, session.version),
        iconButton('Keyboard shortcuts', 'keyboard', openShortcutHelp),
        iconButton(`Use the ${otherTheme} theme`, otherTheme === 'dark' ? 'moon' : 'sun', toggleTheme),
      ),
    ),
  );
}
