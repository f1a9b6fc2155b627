// Short messages that confirm an action. Screen readers announce them.

import { h } from '../core/dom.js';
import { redraw } from '../core/view.js';
import { icon } from './icons.js';

const VISIBLE_MS = 6000;
const VISIBLE_MAX = 3;

let messages = [];
let nextID = 0;

export function toast(text, tone = 'good') {
  const id = nextID++;
  messages = [...messages, { id, text, tone }].slice(-VISIBLE_MAX);
  setTimeout(() => {
    messages = messages.filter((message) => message.id !== id);
    redraw();
  }, VISIBLE_MS);
  redraw();
}

export function toasts() {
  return h(
    'div.toasts',
    { role: 'status' },
    messages.map(({ id, text, tone }) => h('div.toast', { key: id, class: tone }, icon(tone), h('span', text))),
  );
}
