// Access to the current theme for code that draws on a canvas. See also ../theme.js.

import { redraw } from './view.js';

const tokens = new Map();

export const currentTheme = () => document.documentElement.dataset.theme;

export function toggleTheme() {
  dispatchEvent(new CustomEvent('selecttheme', { detail: currentTheme() === 'dark' ? 'light' : 'dark' }));
}

/** Returns the value of a custom property in styles/tokens.css: `token('accent')`. */
export function token(name) {
  if (!tokens.has(name)) tokens.set(name, getComputedStyle(document.documentElement).getPropertyValue(`--${name}`));
  return tokens.get(name);
}

addEventListener('themechange', () => {
  tokens.clear();
  redraw();
});
