// Resets a group's offsets in two steps: the user selects a target, and then confirms a preview of the result.

import { post, session } from '../../core/api.js';
import { h } from '../../core/dom.js';
import { count, plural, sum } from '../../core/format.js';
import { openForm } from '../../ui/dialog.js';
import { fieldRow, numberField, parseIntegers, selectField, textField } from '../../ui/fields.js';
import { statisticsRow } from '../../ui/layout.js';

const PREVIEW_ROWS_MAX = 200;
const TARGETS = [
  ['earliest', 'The earliest offset'],
  ['latest', 'The latest offset'],
  ['time', 'A point in time'],
  ['offset', 'A specific offset'],
  ['shift', 'The current offset, shifted'],
];

const VALUE_FIELDS = {
  time: () => textField('Local time', 'time', { type: 'datetime-local', step: 1, required: true }),
  offset: () => numberField('Offset', 'offset', { required: true }),
  shift: () => numberField('Records', 'shift', { min: null, required: true, hint: 'A negative number moves back.' }),
};

export function openOffsetReset({ id, offsets }) {
  const topics = [...new Set(offsets.map((row) => row.topic))];
  openForm({
    title: 'Reset offsets',
    action: 'Preview',
    fields: ({ to, topic }) => [
      fieldRow(selectField('Move to', 'to', TARGETS), VALUE_FIELDS[to]?.()),
      fieldRow(
        selectField('Topic', 'topic', [['', 'All topics'], ...topics]),
        topic && textField('Partitions', 'partitions', { placeholder: 'All', hint: 'For example: 0, 3' }),
      ),
      h('p.muted', 'The preview changes nothing.'),
    ],
    submit: async ({ to, topic, partitions, time, offset, shift }) => {
      const request = {
        id,
        to,
        value: time ? new Date(time).getTime() : (offset ?? shift),
        ...(topic && { topic }),
        ...(partitions && { partitions: parseIntegers(partitions) }),
      };
      openPreviewDialog(id, await post('groups/preview-reset', request));
    },
  });
}

function resetBlockedReason({ active, offsets }) {
  if (session.readOnly) return session.readOnlyReason;
  if (active) return 'The group has active members. Stop its consumers before you reset its offsets.';
  return offsets.length === 0 && 'The group has no offsets to reset.';
}

function openPreviewDialog(id, preview) {
  const { offsets } = preview;
  const distances = offsets.map(({ target, current }) => target - (current ?? target));
  const moved = (direction) => sum(distances, (distance) => Math.max(0, direction * distance));
  openForm({
    title: 'Confirm the new offsets',
    action: 'Reset offsets',
    kind: 'wide',
    isDestructive: true,
    obstacle: resetBlockedReason(preview),
    fields: () => [
      statisticsRow([
        { label: 'Read again', value: count(moved(-1)), note: 'records' },
        { label: 'Skipped', value: count(moved(1)), note: 'records', tone: moved(1) > 0 && 'warning' },
        { label: 'Lag afterwards', value: count(sum(offsets, (row) => Number(row.lagAfter))), note: 'records' },
      ]),
      previewTable(offsets.slice(0, PREVIEW_ROWS_MAX)),
      offsets.length > PREVIEW_ROWS_MAX && h('p.muted', `and ${count(offsets.length - PREVIEW_ROWS_MAX)} more`),
    ],
    submit: async () => {
      const targets = offsets.map(({ topic, partition, target }) => ({ topic, partition, target }));
      await post('groups/reset', { id, offsets: targets, confirm: id });
      return `The offsets of ${plural(offsets.length, 'partition')} were reset.`;
    },
  });
}

function previewTable(rows) {
  const numbers = {
    Partition: 'partition',
    Current: 'current',
    New: 'target',
    'Lag now': 'lagBefore',
    'Lag afterwards': 'lagAfter',
  };
  return h(
    'div.card.preview',
    { tabindex: 0 },
    h(
      'table',
      { 'aria-label': 'new offsets' },
      h(
        'thead',
        h(
          'tr',
          h('th', 'Topic'),
          Object.keys(numbers).map((label) => h('th.numeric', label)),
        ),
      ),
      h(
        'tbody',
        rows.map((row) =>
          h(
            'tr',
            h('td', h('span.name', row.topic)),
            Object.values(numbers).map((name) => h('td.numeric', count(row[name]))),
          ),
        ),
      ),
    ),
  );
}
