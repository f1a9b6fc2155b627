// The components that show the replicas and the health of a partition or topic.

import { h } from '../../core/dom.js';
import { count } from '../../core/format.js';
import { badge } from '../../ui/status.js';
import { hasUnlistedRecordLoss, recordLossBadge } from '../cluster/status.js';

/** Returns true for an internal topic. `_schemas` counts as internal, although Kafka does not mark it as such. */
export const isInternal = ({ name, internal }) => internal || name === '_schemas';

/** Returns a row with one tile for each replica, in the same style as the partition map. */
export function replicaList({ leader, replicas, isr }) {
  return h(
    'span.replicas',
    replicas.map((id) => {
      const role = (id === leader && 'leader') || (isr.includes(id) ? 'in sync' : 'out of sync');
      return h(
        'span.replica',
        { class: role.replaceAll(' ', '-'), title: `Broker ${id}: ${role}` },
        id,
        h('span.visually-hidden', ` ${role}, `),
      );
    }),
  );
}

export function partitionBadge({ topic, index, leader, replicas, isr }) {
  if (leader < 0) return badge('bad', 'Offline');
  return (
    recordLossBadge(topic, index) ??
    (isr.length < replicas.length ? badge('warning', 'Under-replicated') : inSyncBadge())
  );
}

/**
 * Returns the status badge of a topic. `offline` and `underReplicated` are numbers of partitions. The best status is
 * "In sync", because only the Diagnosis tab runs all checks of a topic's health.
 */
export function topicBadge({ name, offline, underReplicated }) {
  if (offline > 0) return badge('bad', `${count(offline)} offline`);
  return (
    recordLossBadge(name) ??
    (underReplicated > 0 ? badge('warning', `${count(underReplicated)} under-replicated`) : inSyncBadge())
  );
}

const inSyncBadge = () => (hasUnlistedRecordLoss() ? badge('warning', 'May lack records') : badge('good', 'In sync'));
