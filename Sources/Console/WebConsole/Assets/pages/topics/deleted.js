// The deleted topics that can still be undeleted, and the dialogs that undelete and purge them.

import { may, post } from '../../core/api.js';
import { h } from '../../core/dom.js';
import { bytes, dateTime } from '../../core/format.js';
import { poll } from '../../core/resource.js';
import { navigate } from '../../core/router.js';
import { confirmAction, openForm } from '../../ui/dialog.js';
import { selectField, textField } from '../../ui/fields.js';
import { button, card, pageHeader, writes } from '../../ui/layout.js';
import { badge, emptyState, notice, whenLoaded } from '../../ui/status.js';
import { numberColumn, table } from '../../ui/table.js';

const isIncomplete = (topic) => topic.incompletePartitions.length > 0;

function statusBadge(topic) {
  if (topic.restoring) return badge('info', 'Restoring');
  return isIncomplete(topic) ? badge('warning', 'Incomplete') : badge('info', 'Retained');
}

const COLUMNS = [
  { label: 'Name', value: (topic) => topic.name, cell: (topic) => h('strong.name', { title: topic.id }, topic.name) },
  { label: 'Status', cell: statusBadge },
  { label: 'Deleted', value: (topic) => topic.deletedAt, cell: (topic) => dateTime(topic.deletedAt) },
  { label: 'Retained until', value: (topic) => topic.expiresAt, cell: (topic) => dateTime(topic.expiresAt) },
  numberColumn('Partitions', (topic) => topic.partitions),
  numberColumn('Size of all replicas', (topic) => topic.size, bytes),
  numberColumn('Remote size', (topic) => topic.remoteSize, bytes),
  {
    cell: (topic) =>
      !topic.restoring &&
      may('DELETE', topic) &&
      h(
        'span.nowrap',
        button('Undelete', () => openUndeleteDialog(topic), writes()),
        ' ',
        button('Purge', () => confirmPurge(topic), writes()),
      ),
  },
];

export function deletedTopicsPage() {
  return [
    pageHeader({
      title: 'Deleted topics',
      parent: { label: 'Topics', path: ['topics'] },
      description: 'A deleted topic can be undeleted until it expires, or until a disk runs low on space.',
    }),
    card(
      {},
      whenLoaded(poll('deleted-topics', {}, 3), ({ topics }) =>
        table({
          label: 'deleted topics',
          rows: topics,
          columns: COLUMNS,
          key: (topic) => topic.id,
          search: (topic) => topic.name,
          empty: emptyState('topic', 'No deleted topics', 'The deleted topics that you may describe appear here.'),
        }),
      ),
    ),
  ];
}

function openUndeleteDialog(topic) {
  const { name, id } = topic;
  openForm({
    title: 'Undelete topic',
    action: 'Undelete',
    fields: () => [
      h('p', 'The topic will return with its records, its configuration and the offsets of its consumer groups.'),
      textField('Name', 'newName', {
        value: name,
        required: true,
        maxlength: 249,
        hint: 'Enter another name if this name is in use again.',
      }),
      isIncomplete(topic) &&
        notice('warning', `No complete copy remains of these partitions: ${topic.incompletePartitions.join(', ')}.`),
      selectField('If a partition has no complete copy', 'incomplete', [
        ['refuse', 'Do not undelete the topic'],
        ['restore', 'Restore the records that remain'],
      ]),
    ],
    submit: async ({ newName, incomplete }) => {
      await post('topics/undelete', { name, id, newName, incomplete });
      navigate(['topics', newName]);
      return `Topic ${name} was undeleted.`;
    },
  });
}

function confirmPurge({ name, id }) {
  confirmAction({
    title: 'Purge deleted topic',
    text: 'The brokers will remove the local and remote records of this topic. This cannot be undone.',
    action: 'Purge topic',
    typeToConfirm: name,
    submit: async ({ confirm }) => {
      await post('topics/purge', { name, id, confirm });
      return `Topic ${name} was purged.`;
    },
  });
}
