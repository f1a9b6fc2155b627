// The page that lists the transactional producers. Producers with an open transaction come first.

import { post } from '../core/api.js';
import { h } from '../core/dom.js';
import { duration, UNKNOWN, words } from '../core/format.js';
import { poll } from '../core/resource.js';
import { confirmAction } from '../ui/dialog.js';
import { brokerLink, button, card, firstOf, pageHeader, topicLink, writes } from '../ui/layout.js';
import { emptyState, stateBadge, whenLoaded } from '../ui/status.js';
import { numberColumn, table } from '../ui/table.js';

const isOpenTransaction = (row) => words(row.state) === 'Ongoing';

function partitionsCell({ partitions }) {
  return firstOf([...Map.groupBy(partitions, (row) => row.topic)], 2, ([topic, rows]) =>
    h('span', topicLink(topic), ' ', h('span.muted', rows.map((row) => row.partition).join(', '))),
  );
}

const COLUMNS = [
  { label: 'Transactional ID', value: (row) => row.id, cell: (row) => h('strong.name', { title: row.id }, row.id) },
  { label: 'State', value: (row) => row.state, cell: (row) => stateBadge(row.state) },
  { label: 'Partitions', cell: partitionsCell },
  { label: 'Coordinator', value: (row) => row.coordinator, cell: (row) => brokerLink(row.coordinator) },
  numberColumn('Producer ID', (row) => row.producerId, String),
  numberColumn(
    'Epoch',
    (row) => row.producerEpoch,
    (epoch) => epoch ?? UNKNOWN,
  ),
  numberColumn(
    'Open for',
    (row) => (isOpenTransaction(row) && row.startedAt ? Math.max(0, Date.now() - row.startedAt) : null),
    duration,
  ),
  numberColumn('Timeout', (row) => row.timeoutMs, duration),
  { cell: (row) => isOpenTransaction(row) && button('Abort', () => confirmAbort(row.id), writes()) },
];

export default function transactionsPage() {
  return [
    pageHeader({
      title: 'Transactions',
      description: 'An open transaction blocks the read_committed consumers of its partitions until it ends.',
    }),
    card(
      {},
      whenLoaded(poll('transactions', {}, 3), ({ transactions }) =>
        table({
          label: 'transactions',
          rows: transactions,
          columns: COLUMNS,
          key: (row) => row.id,
          search: (row) => row.id,
          empty: emptyState('transaction', 'No transactions', 'Producers with a transactional.id appear here.'),
        }),
      ),
    ),
  ];
}

function confirmAbort(id) {
  confirmAction({
    title: 'Abort transaction',
    text: [
      'The open transaction of ',
      h('code', id),
      ' will be aborted, and its producer will be fenced. Consumers ' +
        'with read_committed will never see its records.',
    ],
    action: 'Abort transaction',
    submit: async () => {
      await post('transactions/abort', { id, confirm: id });
      return 'The transaction was aborted.';
    },
  });
}
