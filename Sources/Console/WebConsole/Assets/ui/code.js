// Shows JSON, plain text and bytes.

import { h } from '../core/dom.js';

/** JSON above this length is shown without colours, because colouring needs one element per token. */
const HIGHLIGHTED_LENGTH_MAX = 20_000;
const BYTES_PER_LINE = 16;
const JSON_TOKEN = /("(?:[^"\\]|\\.)*"\s*:?|-?\d[\d.eE+-]*|\btrue\b|\bfalse\b|\bnull\b)/;

/** Colours JSON without parsing it, so numbers keep all of their digits. */
export function highlightJSON(text) {
  if (text.length > HIGHLIGHTED_LENGTH_MAX) return text;
  // `split` places the captured tokens at the odd indices.
  return text.split(JSON_TOKEN).map((part, index) => {
    if (index % 2 === 0) return part;
    if (!part.startsWith('"')) return h('span.syntax-literal', part);
    return h(part.endsWith(':') ? 'span.syntax-key' : 'span.syntax-string', part);
  });
}

/** Returns a code block that the user can scroll with the keyboard. */
export function codeBlock(label, content) {
  return h('pre.code', { tabindex: 0, role: 'group', 'aria-label': label }, content);
}

/** Formats bytes as `hexdump -C` does. */
export function hexDump(bytes) {
  const lines = [];
  for (let offset = 0; offset < bytes.length; offset += BYTES_PER_LINE) {
    const line = [...bytes.subarray(offset, offset + BYTES_PER_LINE)];
    const text = line.map((byte) => (byte >= 0x20 && byte < 0x7f ? String.fromCharCode(byte) : '.')).join('');
    lines.push(`${offset.toString(16).padStart(8, '0')}  ${hex(line).padEnd(3 * BYTES_PER_LINE)} |${text}|`);
  }
  return lines.join('\n');
}

export function hex(bytes) {
  return Array.from(bytes, (byte) => byte.toString(16).padStart(2, '0')).join(' ');
}
