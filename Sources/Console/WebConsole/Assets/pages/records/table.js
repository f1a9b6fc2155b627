// The list of records, and the details of an opened record as JSON, text or hex.

import { mayOnAnyTopic } from '../../core/api.js';
import { h } from '../../core/dom.js';
import { bytes, count, timestamp } from '../../core/format.js';
import { href } from '../../core/router.js';
import { codeBlock, hex, hexDump, highlightJSON } from '../../ui/code.js';
import { icon } from '../../ui/icons.js';
import { button, copyButton, properties, segmented, writes } from '../../ui/layout.js';
import { notice, tag } from '../../ui/status.js';
import { schemaType } from '../schemas/formats.js';
import { openResend } from './produce.js';
import { position } from './reader.js';

const PREVIEW_LENGTH = 130;
/** Matches control characters, which a browser shows as boxes. They occur in binary data that is valid UTF-8. */
const CONTROL_CHARACTER = /[^\P{Cc}\t\n\r]/u;
const HEADINGS = ['Time', 'Partition', 'Offset', 'Key', 'Value'];

export function recordTable(topic, records) {
  return h(
    'div.table-scroll',
    h(
      'table.records',
      { 'aria-label': 'records' },
      h(
        'thead',
        h(
          'tr',
          HEADINGS.map((label) => h('th', { scope: 'col' }, label)),
        ),
      ),
      h(
        'tbody',
        records.map((record) => [
          summaryRow(record),
          record.isOpen &&
            h(
              'tr.record-details',
              { key: position(record) },
              h('td', { colspan: HEADINGS.length }, recordDetails(topic, record)),
            ),
        ]),
      ),
    ),
  );
}

function summaryRow(record) {
  // A click anywhere in the row opens or closes the record, unless the click ends a text selection.
  const onclick = (event) => {
    if (event.target.closest('button') || getSelection().isCollapsed) record.isOpen = !record.isOpen;
  };
  return h(
    'tr.record',
    { key: position(record), onclick },
    h(
      'td',
      h(
        'button',
        { type: 'button', 'aria-expanded': Boolean(record.isOpen) },
        icon(record.isOpen ? 'down' : 'right'),
        timestamp(record.timestamp),
      ),
    ),
    h('td', record.partition),
    h('td', record.offset),
    h('td.mono', dataPreview(record.key)),
    h('td.mono', dataPreview(record.value)),
  );
}

function rawBytes({ text, base64 }) {
  if (typeof text === 'string') return new TextEncoder().encode(text);
  return Uint8Array.from(atob(base64), (character) => character.charCodeAt(0));
}

const isPrintable = ({ text }) => typeof text === 'string' && !CONTROL_CHARACTER.test(text.slice(0, PREVIEW_LENGTH));

/** Returns a one-line preview of a key, a value or a header. */
function dataPreview(data) {
  if (!data) return h('span.muted', 'null');
  if (data.size === 0) return h('span.muted', 'empty');
  if (data.json) {
    return highlightJSON(
      data.json
        .slice(0, 4 * PREVIEW_LENGTH)
        .replace(/\n\s*/g, ' ')
        .slice(0, PREVIEW_LENGTH),
    );
  }
  if (isPrintable(data)) return data.text.slice(0, PREVIEW_LENGTH);
  return [tag('Binary'), ' ', hex(rawBytes({ text: data.text?.slice(0, 48), base64: data.base64?.slice(0, 64) }))];
}

function recordDetails(topic, record) {
  const { partition, offset, headers } = record;
  const link = href(['topics', topic], { tab: 'records', partition, from: 'offset', offset });
  return h(
    'div.record-parts',
    dataView('Value', record.value),
    h(
      'div.stack',
      dataView('Key', record.key),
      h(
        'section',
        h('header', h('h3', 'Headers'), h('span.muted', count(headers.length))),
        properties(
          headers.map(({ name, value }) => [
            h('span.name', name),
            h('span.mono', value && isPrintable(value) ? value.text : dataPreview(value)),
          ]),
        ),
      ),
      h(
        'div.record-actions',
        mayOnAnyTopic('WRITE') && button('Send again', () => openResend(topic, record), writes({ symbol: 'play' })),
        h('a.record-link', { href: link }, icon('link'), 'Link to this record'),
      ),
    ),
  );
}

const schemaTag = ({ type, name, id }) => tag([schemaType(type), name, id && `ID ${id}`].filter(Boolean).join(' · '));

function dataView(label, data) {
  if (!data) return h('section', h('header', h('h3', label), h('span.muted', 'null')));
  const isText = typeof data.text === 'string';
  const formats = { ...(data.json && { json: 'JSON' }), ...(isText && { text: 'Text' }), hex: 'Hex' };
  data.format ??= data.json || isPrintable(data) ? Object.keys(formats)[0] : 'hex';
  const text = data.format === 'hex' ? hexDump(rawBytes(data)) : data[data.format];
  return h(
    'section',
    h(
      'header',
      h('h3', label),
      h('span.muted', bytes(data.size)),
      data.schema && schemaTag(data.schema),
      h(
        'div.actions',
        segmented(`${label} format`, formats, data.format, (format) => {
          data.format = format;
        }),
        copyButton(`Copy the ${label.toLowerCase()}`, () => text),
      ),
    ),
    data.schemaError && notice('warning', data.schemaError),
    data.truncated && notice('info', 'Only the first 64 KiB are shown. An export contains the whole record.'),
    codeBlock(label, data.format === 'json' ? highlightJSON(text) : text),
  );
}
