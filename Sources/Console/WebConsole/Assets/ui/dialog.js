// Modal dialogs. The browser's <dialog> keeps the focus inside, closes on Escape and then restores the focus.

import { h } from '../core/dom.js';
import { refreshAll } from '../core/resource.js';
import { redraw } from '../core/view.js';
import { textField } from './fields.js';
import { button, iconButton } from './layout.js';
import { notice } from './status.js';
import { toast } from './toast.js';

let current = null;
let nextID = 0;

/** Opens a dialog whose content is `view()`, and closes any other dialog. `kind` is a class for its size. */
export function openDialog(title, view, kind) {
  // Close any open dialog first, so that the focus later returns to the control that opened the first dialog.
  document.querySelector('dialog')?.close();
  current = { id: nextID++, title, view, kind };
  redraw();
}

export function closeDialog() {
  document.querySelector('dialog')?.close();
  current = null;
  redraw();
}

export const isDialogOpen = () => current !== null;

export function dialog() {
  if (!current) return null;
  const { id, title, view, kind } = current;
  return h(
    'dialog',
    {
      key: id,
      class: kind,
      'aria-label': title,
      mounted: (element) => {
        element.showModal();
        element.querySelector('input, select, textarea')?.focus();
      },
      onclose: () => {
        if (current?.id === id) current = null;
      },
    },
    h('header.dialog-header', h('h2', title), iconButton('Close', 'close', closeDialog)),
    view(),
  );
}

/**
 * Returns a form's state and a submit handler. The handler calls `action(values)` unless a call is in progress.
 * `run(task)` shows the progress and the error of another asynchronous function in the same form.
 */
export function submission(action) {
  const state = { isBusy: false, error: null };
  state.run = async (task) => {
    if (state.isBusy) return;
    Object.assign(state, { isBusy: true, error: null });
    try {
      await task();
    } catch (error) {
      state.error = error;
    }
    state.isBusy = false;
    redraw();
  };
  state.onsubmit = (event) => {
    event.preventDefault();
    return state.run(() => action(Object.fromEntries(new FormData(event.target))));
  };
  return state;
}

/**
 * Opens a dialog with a form. An error leaves the dialog open with the user's input.
 *
 * - `fields(values)` describes the content. `values` holds what the user has entered so far.
 * - `submit(values)` performs the action and returns a message. If it opens another dialog, it returns nothing.
 * - `typeToConfirm` is a name that the user must type before a destructive action is enabled, or a function of
 *   `values` that returns the name.
 * - `obstacle` explains why the action is not possible, and disables it.
 * - `back()` returns to the previous step.
 */
export function openForm({ title, action, fields, submit, isDestructive, typeToConfirm, obstacle, back, kind }) {
  let values = {};
  const form = submission(async (submitted) => {
    const opened = current;
    const message = await submit(submitted);
    if (!message) return;
    if (current === opened) closeDialog();
    toast(message);
    refreshAll();
  });
  const read = (event) => {
    values = Object.fromEntries(new FormData(event.currentTarget));
  };
  const expected = () => (typeof typeToConfirm === 'function' ? typeToConfirm(values) : typeToConfirm);
  openDialog(
    title,
    () =>
      h(
        'form',
        { onsubmit: form.onsubmit, oninput: read, onchange: read },
        h(
          'div.dialog-body',
          fields(values),
          obstacle && notice('warning', obstacle),
          typeToConfirm && textField(['Type ', h('code', expected()), ' to confirm'], 'confirm'),
          form.error && notice('bad', form.error.message),
        ),
        h(
          'footer.dialog-footer',
          back && button('Back', back, { kind: 'back', symbol: 'left' }),
          button('Cancel', closeDialog),
          h(
            'button.button',
            {
              class: isDestructive ? 'danger' : 'primary',
              disabled: Boolean(obstacle || (typeToConfirm && values.confirm !== expected())),
              'aria-busy': form.isBusy,
            },
            form.isBusy && h('span.spinner'),
            action,
          ),
        ),
      ),
    kind,
  );
}

/** Asks for confirmation of a destructive action. `text` states its consequences. */
export function confirmAction({ text, ...options }) {
  openForm({ isDestructive: true, fields: () => h('p', text), ...options });
}
