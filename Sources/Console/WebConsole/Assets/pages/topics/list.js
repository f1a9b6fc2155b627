// The page that lists all topics with their size, throughput and consumer groups.

import { mayOnAnyTopic, mayOnCluster, session } from '../../core/api.js';
import { h } from '../../core/dom.js';
import { byteRate, bytes, compact, count, rate, sum } from '../../core/format.js';
import { poll } from '../../core/resource.js';
import { navigate, param, setParams } from '../../core/router.js';
import { checkbox } from '../../ui/fields.js';
import { button, card, firstOf, groupLink, pageHeader, statisticsRow, topicLink, writes } from '../../ui/layout.js';
import { emptyState, tag, whenLoaded } from '../../ui/status.js';
import { numberColumn, table } from '../../ui/table.js';
import { openCreateTopic } from './actions.js';
import { deletedTopicsPage } from './deleted.js';
import { isInternal, topicBadge } from './replicas.js';

const COLUMNS = [
  {
    label: 'Name',
    value: (topic) => topic.name,
    cell: (topic) => [topicLink(topic.name), isInternal(topic) && [' ', tag('Internal')]],
  },
  { label: 'Status', value: (topic) => (topic.offline > 0 ? 0 : 2 - (topic.underReplicated > 0)), cell: topicBadge },
  numberColumn('Partitions', (topic) => topic.partitions),
  numberColumn('Replicas', (topic) => topic.replicationFactor),
  numberColumn('Records', (topic) => topic.records, compact),
  numberColumn('Size', (topic) => topic.size, bytes),
  numberColumn('Records in', (topic) => topic.recordsPerSecond, rate),
  numberColumn('Bytes in', (topic) => topic.bytesPerSecond, byteRate),
  { label: 'Read by', cell: (topic) => h('span.nowrap.short', firstOf(topic.groups, 1, groupLink)) },
];

/** Create on an existing topic usually comes from an ACL for a prefix, which also allows further topics. */
const mayCreateTopics = () => mayOnCluster('CREATE') || mayOnAnyTopic('CREATE');

export default function topicsPage() {
  if (param('deleted') === 'true') return deletedTopicsPage();
  return [
    pageHeader({
      title: 'Topics',
      actions: [
        button('Deleted topics', () => navigate(['topics'], { deleted: true })),
        mayCreateTopics() && button('Create topic', openCreateTopic, writes({ symbol: 'plus', kind: 'primary' })),
      ],
    }),
    whenLoaded(poll('topics', {}, 3), topicListContent),
  ];
}

function topicListContent({ topics, sampledAt }) {
  const showsInternal = param('internal') === 'true';
  const rows = topics.filter((topic) => showsInternal || !isInternal(topic));
  const sampled = (name) => (sampledAt ? sum(rows, (topic) => topic[name]) : null);
  return [
    statisticsRow([
      { label: 'Topics', value: count(rows.length) },
      { label: 'Partitions', value: count(sum(rows, (topic) => topic.partitions)) },
      { label: 'Size', value: bytes(sampled('size')), note: 'without replication' },
      { label: 'Records in', value: rate(sampled('recordsPerSecond')), note: byteRate(sampled('bytesPerSecond')) },
    ]),
    card(
      {},
      table({
        label: 'topics',
        rows,
        columns: COLUMNS,
        key: (topic) => topic.name,
        search: (topic) => topic.name,
        controls: checkbox('Internal topics', showsInternal, (internal) => setParams({ internal })),
        empty: emptyState(
          'topic',
          'No topics',
          session.user && 'The cluster has no topics that you may describe.',
          // Without a topic, no broker reveals whether the user has an ACL for a prefix.
          button('Create your first topic', openCreateTopic, writes({ symbol: 'plus' })),
        ),
      }),
    ),
  ];
}
