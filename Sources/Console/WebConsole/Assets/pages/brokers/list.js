// The Brokers page, which lists the brokers and the members of the metadata quorum.

import { h } from '../../core/dom.js';
import { bytes, count, duration, rate, UNKNOWN } from '../../core/format.js';
import { brokerLink, card, pageHeader } from '../../ui/layout.js';
import { badge, bar, tag, whenLoaded } from '../../ui/status.js';
import { numberColumn, table } from '../../ui/table.js';
import { liveCluster } from '../cluster/model.js';
import { brokerAddress, brokerBadges } from './badges.js';

/** A healthy member of the quorum fetches at least twice a second. */
const SILENCE_MAX_MS = 5000;

export default function brokersPage() {
  return [
    pageHeader({ title: 'Brokers', description: 'The nodes of the cluster and their share of the partitions.' }),
    whenLoaded(liveCluster(), (cluster) => [card({}, brokerTable(cluster)), cluster.quorum && quorumCard(cluster)]),
  ];
}

function brokerTable(cluster) {
  const shareColumn = (label, name) => {
    const most = Math.max(...cluster.brokers.map((broker) => broker[name]));
    const cell = (broker) => h('span.with-bar', count(broker[name]), bar(broker[name], most));
    return { ...numberColumn(label, (broker) => broker[name]), cell };
  };
  return table({
    label: 'brokers',
    rows: cluster.brokers,
    key: (broker) => broker.id,
    search: (broker) => `${broker.id} ${brokerAddress(broker)}`,
    columns: [
      { label: 'Broker', value: (broker) => broker.id, cell: (broker) => brokerLink(broker.id) },
      {
        label: 'Status',
        value: (broker) => broker.state,
        cell: (broker) => h('span.inline-list', brokerBadges(cluster, broker)),
      },
      { label: 'Address', value: (broker) => brokerAddress({ ...broker, rack: null }) },
      { label: 'Rack', value: (broker) => broker.rack ?? UNKNOWN },
      shareColumn('Leaders', 'leaders'),
      shareColumn('Replicas', 'replicas'),
      numberColumn('Out of sync', (broker) => broker.outOfSync),
      numberColumn('Size', (broker) => broker.size, bytes),
      numberColumn('Records in', (broker) => broker.recordsPerSecond, rate),
    ],
  });
}

function quorumCard({ quorum, time }) {
  const rows = [
    ...quorum.voters.map((voter) => ({ ...voter, role: voter.id === quorum.leaderId ? 'Leader' : 'Follower' })),
    ...quorum.observers.map((observer) => ({ ...observer, role: 'Observer' })),
  ];
  const isFetching = ({ lastFetch }) => lastFetch !== null && time - lastFetch < SILENCE_MAX_MS;
  const description = `Epoch ${quorum.epoch}, high watermark ${count(quorum.highWatermark)}`;
  return card(
    { title: 'Metadata quorum', description },
    table({
      label: 'quorum members',
      rows,
      key: (row) => row.id,
      prefix: 'quorum-',
      columns: [
        { label: 'Node', value: (row) => `Node ${row.id}` },
        {
          label: 'Role',
          value: (row) => row.role,
          cell: (row) =>
            row.role === 'Leader'
              ? badge('info', 'Active controller', 'cluster')
              : h('span.inline-list', tag(row.role), !isFetching(row) && badge('warning', 'Not fetching')),
        },
        numberColumn('Log end offset', (row) => (row.logEndOffset < 0 ? null : row.logEndOffset)),
        numberColumn('Lag', (row) => (row.logEndOffset < 0 ? null : row.lag)),
        numberColumn('Time since last fetch', (row) => row.lastFetch && Math.max(0, time - row.lastFetch), duration),
      ],
    }),
  );
}
