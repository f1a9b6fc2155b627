// The "Go to" dialog, which finds pages, topics and groups by name. The dialog follows the ARIA combobox pattern.

import { h } from '../core/dom.js';
import { poll } from '../core/resource.js';
import { navigate } from '../core/router.js';
import { closeDialog, openDialog } from '../ui/dialog.js';
import { icon } from '../ui/icons.js';
import { offeredSections } from './sections.js';

const RESULTS_MAX = 14;

function findSearchResults(text) {
  const topics = poll('topics', {}, 5).data?.topics ?? [];
  const groups = poll('groups', {}, 5).data?.groups ?? [];
  const needle = text.trim().toLowerCase();
  const position = (target) => target.label.toLowerCase().indexOf(needle);
  return [
    ...offeredSections().map(({ id, label, symbol }) => ({ label, symbol, kind: 'Page', path: [id] })),
    ...topics.map(({ name }) => ({ label: name, symbol: 'topic', kind: 'Topic', path: ['topics', name] })),
    ...groups.map(({ id }) => ({ label: id, symbol: 'group', kind: 'Group', path: ['groups', id] })),
  ]
    .filter((target) => position(target) >= 0)
    .sort((first, second) => position(first) - position(second))
    .slice(0, RESULTS_MAX);
}

function openSearchResult(target) {
  closeDialog();
  navigate(target.path);
}

export function openSearch() {
  const state = { text: '', index: 0 };
  openDialog(
    'Go to',
    () => {
      const targets = findSearchResults(state.text);
      const onkeydown = (event) => {
        const step = { ArrowDown: 1, ArrowUp: -1, Enter: 0 }[event.key];
        if (step === undefined || targets.length === 0) return;
        event.preventDefault();
        state.index = (state.index + step + targets.length) % targets.length;
        if (step === 0) openSearchResult(targets[state.index]);
      };
      return h(
        'div.dialog-body',
        h('input', {
          role: 'combobox',
          placeholder: 'Page, topic or group',
          'aria-label': 'Page, topic or group',
          'aria-expanded': true,
          'aria-controls': 'targets',
          'aria-activedescendant': `target-${state.index}`,
          oninput: (event) => Object.assign(state, { text: event.target.value, index: 0 }),
          onkeydown,
        }),
        h(
          'ul.targets',
          { id: 'targets', role: 'listbox', 'aria-label': 'Results' },
          targets.map((target, index) =>
            h(
              'li',
              {
                id: `target-${index}`,
                role: 'option',
                'aria-selected': index === state.index,
                onclick: () => openSearchResult(target),
              },
              icon(target.symbol),
              h('span.name', target.label),
              h('span.muted', target.kind),
            ),
          ),
        ),
        targets.length === 0 && h('p.muted', { role: 'status' }, 'No page, topic or group has this name.'),
      );
    },
    'at-top',
  );
}
