// Keyboard shortcuts, and the dialog that lists them.

import { needsLogin } from '../core/api.js';
import { h } from '../core/dom.js';
import { navigate } from '../core/router.js';
import { isDialogOpen, openDialog } from '../ui/dialog.js';
import { openSearch } from './search.js';
import { offeredSections } from './sections.js';

/** The time within which the user must press the second key of a shortcut that starts with `g`. */
const SEQUENCE_TIMEOUT_MS = 2000;

export function openShortcutHelp() {
  const shortcuts = [
    [['Ctrl', 'K'], 'Go to a page, topic or group'],
    [['/'], 'Filter the page'],
    [['?'], 'Show the shortcuts'],
    [['←', '→'], 'Move in the partition map'],
    ...offeredSections().map(({ shortcut, label }) => [['g', shortcut], label]),
  ];
  openDialog(
    'Keyboard shortcuts',
    () =>
      h(
        'div.dialog-body',
        h(
          'dl.shortcuts',
          shortcuts.map(([keys, label]) =>
            h(
              'div',
              h('dt', label),
              h(
                'dd',
                keys.map((key) => h('kbd', key)),
              ),
            ),
          ),
        ),
      ),
    'wide',
  );
}

function focusFilter() {
  const filter = document.querySelector('main input[type=search]');
  if (filter) filter.focus();
  else openSearch();
}

export function installShortcuts() {
  let sequenceStart = -Infinity;

  function actionFor(event) {
    if (event.ctrlKey || event.metaKey) return event.key === 'k' && openSearch;
    if (event.altKey || event.target.matches('input:not([type=checkbox]), textarea, select')) return null;
    const followsG = event.timeStamp - sequenceStart < SEQUENCE_TIMEOUT_MS;
    sequenceStart = !followsG && event.key === 'g' ? event.timeStamp : -Infinity;
    const section = followsG && offeredSections().find(({ shortcut }) => shortcut === event.key);
    if (section) return () => navigate([section.id]);
    return { '/': focusFilter, '?': openShortcutHelp }[event.key];
  }

  document.addEventListener('keydown', (event) => {
    const action = !isDialogOpen() && !needsLogin() && actionFor(event);
    if (!action) return;
    event.preventDefault();
    action();
  });
}
