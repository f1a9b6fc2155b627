// The findings of `martlet doctor` for the cluster, of the connectors, and of `martlet explain` for a topic or group.

import { mayOnCluster, session } from '../../core/api.js';
import { h } from '../../core/dom.js';
import { clock, count, words } from '../../core/format.js';
import { poll } from '../../core/resource.js';
import { codeBlock } from '../../ui/code.js';
import { button, card, pageHeader, properties, statisticsRow } from '../../ui/layout.js';
import { badge, emptyState, notice, SEVERITY_TONES, tag, whenLoaded } from '../../ui/status.js';
import { remedyText } from './status.js';

export default function doctorPage() {
  if (!mayOnCluster('DESCRIBE')) {
    const reason = 'The checks require the Describe permission on the cluster.';
    return [pageHeader({ title: 'Doctor' }), emptyState('lock', 'You do not have permission to see this data', reason)];
  }
  // The checks send many requests, so they run only on demand.
  const resource = poll('doctor', {}, null);
  const ofConnectors = connectorFindings();
  return [
    pageHeader({
      title: 'Doctor',
      description: [
        'The checks of ',
        h('code', 'martlet doctor'),
        resource.data && `, last run at ${clock(resource.data.time)}`,
        '.',
      ],
      actions: runAgainButton(resource),
    }),
    whenLoaded(resource, ({ examined, findings }) => [
      statisticsRow(Object.entries(examined).map(([name, total]) => ({ label: words(name), value: count(total) }))),
      findings.length + ofConnectors.length > 0
        ? findingCards([...findings, ...ofConnectors])
        : card({}, emptyState('good', 'No problems found', 'Every check passed.')),
    ]),
  ];
}

/** Returns the findings of the connectors. The Connectors page reports a worker that does not respond. */
function connectorFindings() {
  if (!session.features.connect || !mayOnCluster('DESCRIBE_CONFIGS')) return [];
  const clusters = poll('connectors', {}, 3).data?.clusters ?? [];
  return clusters.flatMap(({ connectors }) => connectors.flatMap(({ findings }) => findings));
}

/** Explains why a topic or group is unavailable, lagging or rebalancing. */
export function diagnosis(kind, name) {
  const resource = poll('explain', { kind, name }, null);
  return whenLoaded(resource, ({ summary, findings, observations, unavailableEvidence }) => [
    card({ title: 'Diagnosis', description: summary, actions: runAgainButton(resource) }),
    unavailableEvidence.map((sentence) => notice('info', sentence)),
    findingCards(findings),
    observations.length > 0 &&
      card({ title: 'Observations' }, h('div.card-body', codeBlock('Observations', observations.join('\n')))),
  ]);
}

function runAgainButton(resource) {
  return button(resource.isLoading ? 'Running…' : 'Run again', () => resource.isLoading || resource.refresh(), {
    symbol: 'sync',
    'aria-busy': resource.isLoading,
  });
}

function findingCards(findings) {
  return findings.map((finding) =>
    h(
      'article.card.finding',
      h('div.actions', badge(SEVERITY_TONES[finding.severity], words(finding.severity)), tag(finding.check)),
      h('h2', finding.problem),
      properties([
        ['Evidence', finding.evidence],
        ['What to do', finding.remedies.map((remedy) => h('p', remedyText(remedy)))],
      ]),
    ),
  );
}
