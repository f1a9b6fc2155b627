// The components that show a broker's status and address on several pages.

import { mayOnCluster } from '../../core/api.js';
import { badge } from '../../ui/status.js';
import { drainBadge, liveBalancer } from '../balancer.js';

const FAULT_LABELS = { down: 'Down', unreachable: 'Unreachable', 'not-ready': 'Not ready' };

export function brokerBadges(cluster, broker) {
  const fault = FAULT_LABELS[broker.state];
  const isUnverified = broker.state === 'unverified';
  const isBehind = broker.state === 'up' && broker.outOfSync > 0;
  const drain = mayOnCluster('DESCRIBE_CONFIGS') && drainBadge(liveBalancer(5).data?.balancer, broker);
  return [
    fault && badge('bad', fault),
    isUnverified && badge('warning', 'Unverified'),
    isBehind && badge('warning', 'Catching up', 'sync'),
    drain ?? (broker.state === 'up' && !isBehind && badge('good', 'Up')),
    cluster.controllerId === broker.id && badge('info', 'Controller', 'cluster'),
  ];
}

export function brokerAddress({ host, port, rack }) {
  return [host ? `${host}:${port}` : 'Address unknown', rack].filter(Boolean).join(' · ');
}
