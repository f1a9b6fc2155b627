// The page that shows the lag, the newest cut and the findings of each cluster mirror.

import { h } from '../core/dom.js';
import { count, duration, words } from '../core/format.js';
import { poll } from '../core/resource.js';
import { brokerLink, card, pageHeader, statisticsRow, topicLink } from '../ui/layout.js';
import { badge, emptyState, notice, SEVERITY_TONES, whenLoaded } from '../ui/status.js';
import { numberColumn, table } from '../ui/table.js';
import { findingText, remedyText } from './cluster/status.js';

const STATE_TONES = { PAUSED: 'warning', STOPPING: 'warning', FAILED: 'bad', STOPPED: 'neutral' };

const hasProblem = ({ findings }) => findings.some(({ severity }) => severity !== 'note');

/** A topic stays in the state MIRRORING while its source is unreachable, so that state alone is not a good sign. */
function stateBadge(topic, mirror) {
  const tone = STATE_TONES[topic.state] ?? (hasProblem(mirror) ? 'neutral' : 'good');
  return badge(tone, topic.state === 'STOPPED' ? 'Failed over' : words(topic.state));
}

/** Shows all remedies of a finding, because the next command depends on whether the source or only the link is lost. */
function findingNotice(finding) {
  const alternatives = finding.remedies.slice(1).map((remedy) => h('p', remedyText(remedy)));
  return notice(SEVERITY_TONES[finding.severity], findingText(finding), alternatives);
}

export default function mirrorsPage() {
  return [
    pageHeader({
      title: 'Mirrors',
      description: 'A mirror copies the topics of another cluster. A failover keeps at least the newest cut.',
    }),
    whenLoaded(poll('mirrors', {}, 2), ({ mirrors }) =>
      mirrors.length > 0
        ? mirrors.map(mirrorSection)
        : card({}, emptyState('copy', 'No mirrors', 'Create a mirror with martlet cluster-mirrors --create.')),
    ),
  ];
}

function mirrorSection(mirror) {
  const tone = hasProblem(mirror) && 'warning';
  const hasFailedOver = mirror.topics?.length > 0 && mirror.topics.every(({ state }) => state === 'STOPPED');
  return h(
    'div.stack',
    { key: mirror.name },
    h('h2', `Mirror ${mirror.name}`),
    mirror.findings.map(findingNotice),
    !hasFailedOver &&
      statisticsRow([
        { label: 'Age of the newest cut', value: duration(mirror.cutAgeMs), tone },
        { label: 'Lag in records', value: mirror.lag === null ? 'Unknown' : count(mirror.lag) },
        { label: 'Lag in time', value: duration(mirror.lagMs) },
      ]),
    mirror.topics && topicsCard(mirror),
  );
}

function topicsCard(mirror) {
  return card(
    {
      title: `Topics of ${mirror.name}`,
      description: ['Source ', h('code', mirror.bootstrapServers), ', coordinated by ', brokerLink(mirror.coordinator)],
    },
    table({
      label: `topics of ${mirror.name}`,
      prefix: `${mirror.name}-`,
      rows: mirror.topics,
      key: (row) => row.name,
      search: (row) => row.name,
      columns: [
        { label: 'Topic', value: (row) => row.name, cell: (row) => topicLink(row.name) },
        { label: 'State', value: (row) => row.state, cell: (row) => stateBadge(row, mirror) },
        numberColumn('Partitions', (row) => row.partitionCount),
        numberColumn('Lag in records', (row) => row.lag),
        numberColumn('Lag in time', (row) => row.lagMs, duration),
        numberColumn('Age of the cut', (row) => row.cutAgeMs, duration),
      ],
      empty: emptyState('topic', 'No topics', 'Select topics with martlet cluster-mirrors --start.'),
    }),
  );
}
