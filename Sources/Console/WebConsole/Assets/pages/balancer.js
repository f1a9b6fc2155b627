// Shows the state of the partition balancer, which runs `martlet cluster drain`, `decommission` and `rebalance`.

import { get } from '../core/api.js';
import { h } from '../core/dom.js';
import { byteRate, bytes, count, words } from '../core/format.js';
import { live } from '../core/resource.js';
import { brokerLink, card, statisticsRow, topicLink } from '../ui/layout.js';
import { badge, notice } from '../ui/status.js';
import { table } from '../ui/table.js';
import { liveCluster } from './cluster/model.js';

const PHASE_TONES = { waiting: 'warning', blocked: 'bad' };

export const MOVE_REASONS = {
  drain: 'Drain',
  replicationFactor: 'Replication factor',
  rebuild: 'Dead broker',
  balance: 'Rebalance',
};

/** Returns the resource for the balancer. Its `data.balancer` is null if the brokers run Apache Kafka. */
export function liveBalancer(seconds) {
  return live(`balancer ${seconds}`, seconds, (signal) => get('balancer', {}, signal));
}

/** Returns the badge of a broker that is being drained or is drained, and nothing for any other broker. */
export function drainBadge(balancer, { id, replicas }) {
  if (!balancer?.drained.includes(id)) return null;
  if (balancer.decommissioned.includes(id)) return badge('neutral', 'Decommissioning', 'logout');
  return replicas > 0 ? badge('info', 'Draining', 'move') : badge('neutral', 'Drained');
}

export function balancerStatus({ data, error }) {
  if (error && error.code !== 'disconnected') {
    return notice(error.code === 'forbidden' ? 'info' : 'warning', `The balancer cannot be shown. ${error.message}`);
  }
  if (!data?.balancer) return null;
  const { phase, detail, isSelfBalancing, pendingMoves, pendingBytes, throttle, hasSizes } = data.balancer;
  const tone = PHASE_TONES[phase];
  return [
    statisticsRow([
      { label: 'Balancer', value: words(phase), tone },
      { label: 'Self-balancing', value: isSelfBalancing ? 'On' : 'Off' },
      { label: 'Partitions left', value: count(pendingMoves), note: pendingMoves > 0 && bytes(pendingBytes) },
      { label: 'Throttle', value: throttle === null ? 'None' : byteRate(throttle), note: throttle && 'per broker' },
    ]),
    detail && notice(tone ?? 'info', detail),
    !hasSizes && notice('warning', 'The balancer ignores disk use, because the controller cannot read the sizes.'),
    operationsView(data.balancer),
  ];
}

function brokerOperation(id, isDecommission, brokers) {
  const broker = brokers?.find((candidate) => candidate.id === id);
  const finished = isDecommission
    ? 'The broker is empty. The controller unregisters the broker after its shutdown.'
    : 'The broker is empty and receives no replicas.';
  let status = brokers && 'The broker is not registered.';
  if (broker) status = broker.replicas > 0 ? `Replicas left: ${count(broker.replicas)}` : finished;
  const command = isDecommission ? 'decommission' : 'drain';
  return { name: words(command), target: brokerLink(id), status, command: `cluster ${command} --id ${id}` };
}

function operationsView({ drained, decommissioned, isRebalancing, replicationFactors }) {
  const brokers = drained.length > 0 ? liveCluster().data?.brokers : null;
  const rows = [
    ...drained.map((id) => brokerOperation(id, decommissioned.includes(id), brokers)),
    isRebalancing && { name: 'Rebalance', target: 'All brokers', status: 'In progress', command: 'cluster rebalance' },
    ...replicationFactors.map(({ topic, factor }) => ({
      name: 'Replication factor',
      target: topicLink(topic),
      status: `Changing to ${factor}`,
      command: `topics --alter --topic ${topic}`,
    })),
  ].filter(Boolean);
  return (
    rows.length > 0 &&
    card(
      { title: 'Operations' },
      table({
        label: 'operations',
        rows,
        key: (row) => row.command,
        prefix: 'operation-',
        columns: [
          { label: 'Operation', value: (row) => row.name },
          { label: 'Applies to', cell: (row) => row.target },
          { label: 'Status', cell: (row) => h('span.value', row.status) },
          { label: 'To cancel', cell: (row) => h('code.value', `martlet ${row.command} --cancel`) },
        ],
      }),
    )
  );
}
