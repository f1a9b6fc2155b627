// The start page: the cluster's health, the partition map and the latest events.

import { mayOnCluster, post } from '../../core/api.js';
import { h } from '../../core/dom.js';
import { byteRate, count, plural, rate, sum } from '../../core/format.js';
import { isOutOfDate } from '../../core/health.js';
import { poll } from '../../core/resource.js';
import { href } from '../../core/router.js';
import { memoize } from '../../core/view.js';
import { timeChart } from '../../ui/chart.js';
import { confirmAction } from '../../ui/dialog.js';
import {
  brokerLink,
  button,
  card,
  firstOf,
  groupLink,
  pageHeader,
  statisticsRow,
  topicLink,
  writes,
} from '../../ui/layout.js';
import { badge, whenLoaded } from '../../ui/status.js';
import { numberColumn, table } from '../../ui/table.js';
import { isInternal, partitionBadge, replicaList } from '../topics/replicas.js';
import { backupStatus } from './backup.js';
import { eventList } from './events.js';
import { partitionMap } from './map.js';
import { isHealthy, liveCluster, partitionName } from './model.js';
import { problemNotices, verdictBadge } from './status.js';

/** The number of topics, and of groups, that the page lists for a user who may not describe the cluster. */
const OWN_RESOURCES_MAX = 12;

export default function overviewPage() {
  const resource = liveCluster();
  return [
    pageHeader({
      title: 'Overview',
      badges: h('span', { role: 'status' }, resource.data && mayOnCluster('DESCRIBE') && verdictBadge(resource.error)),
      description: resource.data && ['Cluster ', h('code', resource.data.clusterId)],
      actions: mayOnCluster('ALTER') && button('Elect preferred leaders', confirmElection, writes({ symbol: 'crown' })),
    }),
    whenLoaded(resource, (cluster) => {
      const lags = (cluster.totals.underReplicated > 0 && poll('catch-up', {}, 1).data?.replicas) || [];
      return [
        problemNotices(),
        !mayOnCluster('DESCRIBE') && ownResources(cluster),
        clusterFigures(cluster),
        partitionMap(cluster, lags),
        h('div.columns', latestEvents(), throughputChart(cluster)),
        unhealthyPartitions(cluster, lags),
        backupStatus(),
      ];
    }),
  ];
}

/** Returns the links to the topics and groups that the user may describe. */
function ownResources({ topics }) {
  const links = (names, link) =>
    h('div.card-body', names.length > 0 ? firstOf(names, OWN_RESOURCES_MAX, link) : h('span.muted', 'None'));
  const listLink = (section) => h('a', { href: href([section]) }, 'Show all');
  const topicNames = topics.filter((topic) => !isInternal(topic)).map(({ name }) => name);
  const groupLinks = ({ groups }) =>
    links(
      groups.map(({ id }) => id),
      groupLink,
    );
  return h(
    'div.columns',
    card({ title: 'Your topics', actions: listLink('topics') }, links(topicNames, topicLink)),
    card({ title: 'Your groups', actions: listLink('groups') }, whenLoaded(poll('groups', {}, 3), groupLinks)),
  );
}

function clusterFigures(cluster) {
  const { brokers, totals, controllerId, quorum, history } = cluster;
  const up = brokers.filter((broker) => broker.state === 'up').length;
  // A count of zero would suggest that the cluster is healthy. Show zero only if the metadata is current and every
  // running broker has responded.
  const isConfirmed = !isOutOfDate() && !brokers.some(({ state }) => ['unreachable', 'unverified'].includes(state));
  const problemCount = (value) => (value > 0 || isConfirmed ? count(value) : 'Unknown');
  const latest = (name) => history[name].at(-1);
  return statisticsRow([
    { label: 'Brokers', value: up, note: `of ${brokers.length} up`, tone: up < brokers.length && 'warning' },
    !cluster.quorumForbidden && {
      label: 'Controller',
      value: controllerId === null ? 'Unknown' : `Node ${controllerId}`,
      note: quorum && `epoch ${quorum.epoch}`,
      tone: controllerId === null && 'bad',
    },
    { label: 'Partitions', value: count(totals.partitions), note: partitionsNote(cluster) },
    {
      label: 'Under-replicated',
      value: problemCount(totals.underReplicated),
      tone: totals.underReplicated > 0 && 'warning',
    },
    { label: 'Offline', value: problemCount(totals.offline), tone: totals.offline > 0 && 'bad' },
    { label: 'Records in', value: rate(latest('recordsPerSecond')), note: byteRate(latest('bytesPerSecond')) },
  ]);
}

/** The map and the topic list omit internal topics by default, so this note counts the internal partitions. */
function partitionsNote({ topics }) {
  const internal = sum(topics.filter(isInternal), ({ partitions }) => partitions.length);
  return internal > 0 ? `${count(internal)} internal` : `in ${plural(topics.length, 'topic')}`;
}

function latestEvents() {
  return card(
    { title: 'Latest events', actions: h('a', { href: href(['timeline']) }, 'Open the timeline') },
    whenLoaded(poll('timeline', { limit: 4 }, 1), ({ events }) => eventList(events, { isBrief: true })),
  );
}

function throughputChart({ history: { times, recordsPerSecond } }) {
  return card(
    { title: 'Records per second' },
    timeChart({ label: 'Records per second', times, values: recordsPerSecond, format: rate }),
  );
}

function unhealthyPartitions({ topics, underMinIsr }, lags) {
  const severity = (partition) => (partition.leader < 0 ? 2 : Number(underMinIsr.has(partition)));
  const status = (row) =>
    underMinIsr.has(row) ? badge('bad', 'Under min ISR: rejects acks=all') : partitionBadge(row);
  const rows = memoize('unhealthy partitions', [topics, underMinIsr.size], () =>
    topics
      .toSorted((first, second) => isInternal(first) - isInternal(second))
      .flatMap(({ partitions }) => partitions)
      .filter((partition) => !isHealthy(partition))
      .sort((first, second) => severity(second) - severity(first)),
  );
  const lagByName = new Map(
    lags
      .toSorted((first, second) => first.lag - second.lag)
      .map(({ topic, partition, lag }) => [partitionName(topic, partition), lag]),
  );
  return (
    rows.length > 0 &&
    card(
      { title: 'Partitions that need attention' },
      table({
        label: 'partitions',
        rows,
        key: (row) => row.name,
        pageSize: 10,
        columns: [
          { label: 'Topic', value: (row) => row.topic, cell: (row) => topicLink(row.topic) },
          numberColumn('Partition', (row) => row.index),
          { label: 'Status', cell: status },
          { label: 'Leader', value: (row) => row.leader, cell: (row) => brokerLink(row.leader) },
          { label: 'Replicas', cell: replicaList },
          numberColumn('Records behind', (row) => lagByName.get(row.name)),
        ],
      }),
    )
  );
}

function confirmElection() {
  confirmAction({
    title: 'Elect preferred leaders',
    text:
      'The leadership of every partition returns to its first replica, if that replica is in sync. Clients of the ' +
      'affected partitions retry briefly.',
    action: 'Elect leaders',
    isDestructive: false,
    submit: async () => {
      const { elected } = await post('cluster/elect-preferred', { confirm: 'elect' });
      return `The leader of ${plural(elected, 'partition')} changed.`;
    },
  });
}
