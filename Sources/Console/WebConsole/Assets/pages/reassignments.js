// The page that lists the partition reassignments that are in progress.

import { mayOnCluster, post } from '../core/api.js';
import { h } from '../core/dom.js';
import { UNKNOWN } from '../core/format.js';
import { poll } from '../core/resource.js';
import { confirmAction, openForm } from '../ui/dialog.js';
import { fieldRow, numberField, parseIntegers, textField } from '../ui/fields.js';
import { button, card, pageHeader, topicLink, writes } from '../ui/layout.js';
import { bar, emptyState, notice, whenLoaded } from '../ui/status.js';
import { numberColumn, table } from '../ui/table.js';
import { balancerStatus, liveBalancer, MOVE_REASONS } from './balancer.js';

const brokersExcept = (replicas, excluded) => replicas.filter((id) => !excluded.includes(id)).join(', ');

const COLUMNS = [
  { label: 'Topic', value: (row) => row.topic, cell: (row) => topicLink(row.topic) },
  numberColumn('Partition', (row) => row.partition),
  { label: 'From brokers', value: (row) => brokersExcept(row.replicas, row.adding) },
  { label: 'To brokers', value: (row) => brokersExcept(row.replicas, row.removing) },
  { label: 'Reason', value: (row) => row.reason },
  numberColumn(
    'Progress',
    (row) => row.progress,
    (progress) =>
      progress === null ? UNKNOWN : h('span.with-bar', `${Math.floor(100 * progress)} %`, bar(progress, 1)),
  ),
  { cell: (row) => mayOnCluster('ALTER') && button('Cancel', () => confirmCancellation(row), writes()) },
];

export default function reassignmentsPage() {
  const status = liveBalancer(2);
  return [
    pageHeader({
      title: 'Reassignments',
      description: 'Partitions whose replicas are moving between brokers.',
      actions:
        mayOnCluster('ALTER') &&
        button('Reassign a partition', () => openReassignment({}), writes({ symbol: 'move', kind: 'primary' })),
    }),
    balancerStatus(status),
    card(
      { title: 'Moving partitions' },
      whenLoaded(poll('reassignments', {}, 2), ({ reassignments }) =>
        table({
          label: 'reassignments',
          rows: withBalancerReasons(reassignments, status.data?.balancer),
          columns: COLUMNS,
          key: (row) => `${row.topic} ${row.partition}`,
          search: (row) => row.topic,
          empty: emptyState('move', 'No replicas are moving', [
            'To plan the moves for a whole cluster, run ',
            h('code', 'martlet cluster rebalance'),
            '.',
          ]),
        }),
      ),
    ),
  ];
}

/** Adds to each reassignment the reason why the balancer started it, if the balancer's state is available. */
function withBalancerReasons(reassignments, balancer) {
  const moves = new Map(balancer?.moves.map((move) => [`${move.topic} ${move.partition}`, move]));
  return reassignments.map((row) => {
    const move = moves.get(`${row.topic} ${row.partition}`);
    return { ...row, isPlanned: Boolean(move), reason: MOVE_REASONS[move?.reason] ?? (balancer ? 'Manual' : UNKNOWN) };
  });
}

/** Opens the reassignment dialog. `initial` holds the initial values of the form. */
export function openReassignment(initial) {
  openForm({
    title: 'Reassign a partition',
    action: 'Start reassignment',
    fields: () => [
      fieldRow(
        textField('Topic', 'topic', { required: true, value: initial.topic }),
        numberField('Partition', 'partition', { required: true, value: initial.partition }),
      ),
      textField('Brokers', 'replicas', {
        required: true,
        value: initial.replicas?.join(', '),
        hint: 'Broker IDs, separated by commas. The first is the preferred leader.',
      }),
      notice('info', 'New replicas copy the whole partition. The old ones are deleted when the new ones are in sync.'),
    ],
    submit: async ({ topic, partition, replicas }) => {
      await post('reassignments/start', {
        topic,
        partition: Number(partition),
        replicas: parseIntegers(replicas),
        confirm: topic,
      });
      return `The reassignment of ${topic}-${partition} has started.`;
    },
  });
}

function confirmCancellation({ topic, partition, isPlanned }) {
  confirmAction({
    title: 'Cancel the reassignment',
    text:
      `Partition ${topic}-${partition} will keep its original replicas. The partial copies will be deleted.` +
      (isPlanned ? ' The balancer started this move, and will plan it again unless you cancel its operation.' : ''),
    action: 'Cancel the reassignment',
    submit: async () => {
      await post('reassignments/cancel', { topic, partition, confirm: topic });
      return `The reassignment of ${topic}-${partition} was cancelled.`;
    },
  });
}
