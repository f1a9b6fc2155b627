// The status and the address of a broker, as several pages show them.

import { badge } from '../../ui/status.js';
import { drainBadge, liveBalancer } from '../balancer.js';

export function brokerBadges(cluster, broker) {
  const isDown = broker.state === 'down';
  const isBehind = !isDown && broker.outOfSync > 0;
  const drain = drainBadge(liveBalancer(5).data?.balancer, broker);
  return [
    isDown && badge('bad', 'Down'),
    isBehind && badge('warning', 'Catching up', 'sync'),
    drain ?? (!isDown && !isBehind && badge('good', 'Up')),
    cluster.controllerId === broker.id && badge('info', 'Controller', 'cluster'),
  ];
}

export function brokerAddress({ host, port, rack }) {
  return [host ? `${host}:${port}` : 'Address unknown', rack].filter(Boolean).join(' · ');
}
