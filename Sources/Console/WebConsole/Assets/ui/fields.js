import { h } from '../core/dom.js';
import { icon } from './icons.js';

/** Returns a labelled control. `hint` explains the control, and `error` explains why its value was rejected. */
function labelledField(label, control, { hint, error }) {
  control.attributes['aria-invalid'] = error ? true : null;
  return h(
    'label.field',
    { key: control.attributes.name },
    h('span.field-label', label),
    control,
    error && h('span.field-error', icon('bad'), error),
    hint && h('span.field-hint', hint),
  );
}

export function textField(label, name, { hint, error, ...attributes } = {}) {
  return labelledField(label, h('input', { name, autocomplete: 'off', spellcheck: 'false', ...attributes }), {
    hint,
    error,
  });
}

export function numberField(label, name, attributes = {}) {
  return textField(label, name, { type: 'number', min: 0, ...attributes });
}

export function textArea(label, name, { hint, error, ...attributes } = {}) {
  return labelledField(label, h('textarea.mono', { name, rows: 3, spellcheck: 'false', ...attributes }), {
    hint,
    error,
  });
}

/** Returns a <select>. `options` is an array of values, or of `[value, label]` pairs. */
export function select(options, attributes) {
  return h(
    'select',
    attributes,
    options.map((option) => {
      const [value, label] = Array.isArray(option) ? option : [option, option];
      return h('option', { key: value, value: String(value) }, label);
    }),
  );
}

export function selectField(label, name, options, { hint, error, ...attributes } = {}) {
  return labelledField(label, select(options, { name, ...attributes }), { hint, error });
}

export function checkbox(label, checked, change) {
  return h(
    'label.checkbox',
    h('input', { type: 'checkbox', checked, onchange: (event) => change(event.target.checked) }),
    label,
  );
}

/** A filter that applies while the user types. The `/` shortcut focuses the first filter on the page. */
export function searchBox(label, value, change) {
  return h(
    'div.search-box',
    icon('search'),
    h('input', {
      type: 'search',
      value,
      placeholder: label,
      'aria-label': label,
      spellcheck: 'false',
      oninput: (event) => change(event.target.value),
    }),
  );
}

/** Places fields side by side. */
export const fieldRow = (...fields) => h('div.field-row', fields);

/** Returns null for an empty field, and the number otherwise. */
export const optionalNumber = (text) => (text === '' ? null : Number(text));

/** Parses lines of the form `name=value` into pairs. Throws if a line has no name. */
export function parsePairs(text) {
  return text
    .split('\n')
    .filter((line) => line.trim())
    .map((line) => {
      const separator = line.indexOf('=');
      if (separator < 1) throw new Error(`The line “${line}” is not of the form name=value.`);
      return [line.slice(0, separator).trim(), line.slice(separator + 1)];
    });
}

/** Parses integers that are separated by commas or spaces. Throws if there is anything else. */
export function parseIntegers(text) {
  return text
    .split(/[\s,]+/)
    .filter(Boolean)
    .map((word) => {
      if (!/^\d+$/.test(word)) throw new Error(`“${word}” is not a number.`);
      return Number(word);
    });
}
