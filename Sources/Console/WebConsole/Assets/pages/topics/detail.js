// The page of one topic, with its partitions, records, consumer groups, configuration and events.

import { may, mayOnCluster } from '../../core/api.js';
import { h } from '../../core/dom.js';
import { byteRate, bytes, count, rate } from '../../core/format.js';
import { poll } from '../../core/resource.js';
import { href } from '../../core/router.js';
import { timeChart } from '../../ui/chart.js';
import {
  brokerLink,
  button,
  card,
  groupLink,
  iconButton,
  pageHeader,
  statisticsRow,
  tabs,
  writes,
} from '../../ui/layout.js';
import { emptyState, stateBadge, tag, whenLoaded } from '../../ui/status.js';
import { numberColumn, table } from '../../ui/table.js';
import { diagnosis } from '../cluster/doctor.js';
import { hasUnlistedRecordLoss, recordLossBadge, recordLossNotices } from '../cluster/status.js';
import { timeline } from '../cluster/timeline.js';
import { configTable } from '../config-table.js';
import { openReassignment } from '../reassignments.js';
import { recordBrowser } from '../records/browser.js';
import { openProduce } from '../records/produce.js';
import {
  confirmDeleteTopic,
  confirmEmptyTopic,
  confirmProtection,
  confirmRestoreDefault,
  isProtected,
  openAddPartitions,
  openEditSetting,
} from './actions.js';
import { isInternal, partitionBadge, replicaList, topicBadge } from './replicas.js';
import { isTiered, remoteColumns, remoteErrorNotices, remoteStatistics } from './tiered.js';

export default function topicPage(name) {
  const resource = poll('topic', { name }, 2);
  const topic = resource.data;
  return [
    pageHeader({
      title: name,
      parent: { label: 'Topics', path: ['topics'] },
      badges: topic && [
        statusBadge(topic),
        isInternal(topic) && tag('Internal'),
        isTiered(topic.partitions) && tag('Tiered'),
        isProtected(topic) && tag('Protected'),
      ],
      actions: topic && [
        may('DELETE', topic) && button('Delete', () => confirmDeleteTopic(topic), writes({ symbol: 'trash' })),
        may('DELETE', topic) && button('Empty', () => confirmEmptyTopic(topic), writes()),
        topic.configs &&
          may('ALTER_CONFIGS', topic) &&
          button(isProtected(topic) ? 'Unprotect' : 'Protect', () => confirmProtection(topic), writes()),
        may('ALTER', topic) && button('Add partitions', () => openAddPartitions(topic), writes({ symbol: 'plus' })),
        may('WRITE', topic) && button('Produce', () => openProduce(topic), writes({ symbol: 'play', kind: 'primary' })),
      ],
    }),
    topic && (recordLossBadge(name) || hasUnlistedRecordLoss()) && recordLossNotices(),
    topic && remoteErrorNotices(topic.partitions),
    whenLoaded(resource, () =>
      tabs([
        { id: 'overview', label: 'Overview', view: () => overviewTab(topic) },
        may('READ', topic) && { id: 'records', label: 'Records', view: () => recordBrowser(topic) },
        { id: 'groups', label: 'Groups', count: topic.groups.length, view: () => card({}, groupTable(topic)) },
        topic.configs && { id: 'configuration', label: 'Configuration', view: () => card({}, configurationTab(topic)) },
        { id: 'timeline', label: 'Timeline', view: () => timeline({ topic: name }) },
        mayOnCluster('DESCRIBE') && { id: 'diagnosis', label: 'Diagnosis', view: () => diagnosis('topic', name) },
      ]),
    ),
  ];
}

function statusBadge({ name, partitions }) {
  return topicBadge({
    name,
    offline: partitions.filter(({ leader }) => leader < 0).length,
    underReplicated: partitions.filter(({ isr, replicas }) => isr.length < replicas.length).length,
  });
}

const sizeLabel = (partitions) => (isTiered(partitions) ? 'Local size' : 'Size');

function overviewTab(topic) {
  const { times } = topic.history;
  const chart = (label, name, format) =>
    card(
      { title: label, actions: h('span.chart-value', format(topic[name])) },
      timeChart({ label, times, values: topic.history[name], format, isSize: format === byteRate }),
    );
  return [
    statisticsRow([
      { label: 'Partitions', value: count(topic.partitions.length) },
      { label: 'Replication factor', value: topic.partitions[0]?.replicas.length },
      { label: 'Records', value: count(topic.records) },
      { label: sizeLabel(topic.partitions), value: bytes(topic.size), note: 'without replication' },
      ...remoteStatistics(topic.partitions),
    ]),
    h(
      'div.columns',
      chart('Records per second', 'recordsPerSecond', rate),
      mayOnCluster('DESCRIBE') && chart('Bytes per second', 'bytesPerSecond', byteRate),
    ),
    card({ title: 'Partitions' }, partitionTable(topic)),
  ];
}

function partitionTable({ name, partitions }) {
  const recordsLink = ({ partition }) =>
    h('a', { href: href(['topics', name], { tab: 'records', partition }) }, `Partition ${partition}`);
  return table({
    label: 'partitions',
    rows: partitions,
    key: (row) => row.partition,
    columns: [
      { label: 'Partition', value: (row) => row.partition, cell: recordsLink },
      {
        label: 'Status',
        value: (row) => row.isr.length,
        cell: (row) => partitionBadge({ ...row, topic: name, index: row.partition }),
      },
      { label: 'Leader', value: (row) => row.leader, cell: (row) => brokerLink(row.leader) },
      { label: 'Replicas', cell: replicaList },
      numberColumn('Leader epoch', (row) => row.leaderEpoch),
      numberColumn('Start offset', (row) => row.startOffset),
      numberColumn('End offset', (row) => row.endOffset),
      numberColumn(sizeLabel(partitions), (row) => row.size, bytes),
      ...remoteColumns(partitions),
      {
        cell: (row) =>
          mayOnCluster('ALTER') &&
          iconButton(
            `Reassign partition ${row.partition}`,
            'move',
            () => openReassignment({ topic: name, ...row }),
            writes(),
          ),
      },
    ],
  });
}

function groupTable({ groups }) {
  return table({
    label: 'groups',
    rows: groups,
    key: (group) => group.id,
    search: (group) => group.id,
    empty: emptyState('group', 'No group reads this topic', 'A group appears here once it has committed an offset.'),
    columns: [
      { label: 'Group', value: (group) => group.id, cell: (group) => groupLink(group.id) },
      { label: 'State', value: (group) => group.state, cell: (group) => stateBadge(group.state) },
      numberColumn('Lag', (group) => group.lag),
    ],
  });
}

function configurationTab(topic) {
  const { name, configs } = topic;
  return configTable(
    configs,
    (config) =>
      may('ALTER_CONFIGS', topic) &&
      !config.isReadOnly && [
        /topic/i.test(config.source) &&
          iconButton(
            `Restore the default of ${config.name}`,
            'sync',
            () => confirmRestoreDefault(name, config),
            writes({ key: 'restore' }),
          ),
        iconButton(`Edit ${config.name}`, 'edit', () => openEditSetting(name, config), writes()),
      ],
  );
}
