// The page of one broker, with its log directories and its configuration.

import { h } from '../../core/dom.js';
import { bytes, count, sum, UNKNOWN } from '../../core/format.js';
import { poll } from '../../core/resource.js';
import { card, pageHeader, statisticsRow } from '../../ui/layout.js';
import { badge, bar, emptyState, whenLoaded } from '../../ui/status.js';
import { numberColumn, table } from '../../ui/table.js';
import { isUnavailable, liveCluster } from '../cluster/model.js';
import { configTable } from '../config-table.js';
import { configActions } from './actions.js';
import { brokerAddress, brokerBadges } from './badges.js';

export default function brokerPage(id) {
  const resource = liveCluster();
  const broker = resource.data?.brokers.find((candidate) => String(candidate.id) === id);
  return [
    pageHeader({
      title: `Broker ${id}`,
      parent: { label: 'Brokers', path: ['brokers'] },
      badges: broker && brokerBadges(resource.data, broker),
      description: broker && [brokerAddress(broker), broker.problem].filter(Boolean).join(' · '),
    }),
    whenLoaded(resource, () =>
      broker ? brokerPageContent(broker) : emptyState('search', 'Not found', 'The cluster has no broker with this ID.'),
    ),
  ];
}

function brokerPageContent(broker) {
  const details = !isUnavailable(broker) && poll('broker', { id: broker.id }, 10);
  const size = details.data && sum(details.data.logDirs, (row) => (row.error ? null : row.size));
  return [
    statisticsRow([
      { label: 'Leaders', value: count(broker.leaders) },
      { label: 'Replicas', value: count(broker.replicas) },
      { label: 'Out of sync', value: count(broker.outOfSync), tone: broker.outOfSync > 0 && 'warning' },
      { label: 'Size on disk', value: bytes(size) },
    ]),
    details
      ? whenLoaded(details, ({ logDirs, configs }) => [
          card({ title: 'Log directories' }, directoryTable(logDirs)),
          card(
            { title: 'Configuration' },
            configTable(configs, (config) => configActions(String(broker.id), config)),
          ),
        ])
      : card(
          {},
          emptyState(
            'bad',
            'The broker is down',
            'The disks and the configuration appear when the broker is up again.',
          ),
        ),
  ];
}

function diskUse({ totalBytes, usableBytes }) {
  if (!totalBytes) return UNKNOWN;
  const share = 1 - usableBytes / totalBytes;
  return h(
    'span.with-bar',
    `${Math.round(100 * share)} % of ${bytes(totalBytes)}`,
    bar(share, 1, share > 0.85 ? 'warning' : 'info'),
  );
}

function directoryTable(rows) {
  return table({
    label: 'log directories',
    rows,
    key: (row) => row.path,
    prefix: 'directory-',
    columns: [
      { label: 'Path', cell: (row) => h('code.value', row.path) },
      { label: 'Status', cell: (row) => (row.error ? badge('bad', row.error) : badge('good', 'Online')) },
      numberColumn('Size', (row) => row.size, bytes),
      { label: 'Disk in use', cell: diskUse, isNumeric: true },
    ],
  });
}
