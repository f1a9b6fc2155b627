// The state of the cluster, refreshed every second, and the leader changes between refreshes.

import { get } from '../../core/api.js';
import { live } from '../../core/resource.js';

/** How long the map marks a partition after its leader has changed. */
const RECENT_MS = 12_000;

export const partitionName = (topic, index) => `${topic}-${index}`;

/**
 * Returns the resource for `GET /api/cluster`, with partitions as objects.
 *
 * `moves` maps the name of each partition whose leader changed recently to `{ from, to, time }`. `topics` and `moves`
 * keep their identity while they are unchanged, so that the map can skip its layout and drawing. `underMinIsr` is the
 * set of partitions that have a leader but reject writes with acks=all.
 */
export function liveCluster() {
  return live('cluster', 1, async (signal, previous) => {
    const cluster = await get('cluster', { since: previous?.version }, signal);
    const topics = cluster.topics?.map(withPartitionObjects) ?? previous.topics;
    const moves = previous ? recentLeaderMoves(previous, topics, cluster.time) : new Map();
    return { ...cluster, topics, moves, underMinIsr: underMinIsr(topics, cluster.minInSync) };
  });
}

function underMinIsr(topics, minInSync) {
  const minimums = new Map(minInSync.map(({ topic, replicas }) => [topic, replicas]));
  return new Set(
    topics
      .filter(({ name }) => minimums.has(name))
      .flatMap(({ partitions }) => partitions)
      .filter(
        ({ topic, leader, replicas, isr }) =>
          leader >= 0 && isr.length < Math.min(minimums.get(topic), replicas.length),
      ),
  );
}

function withPartitionObjects(topic) {
  const partitions = topic.partitions.map(([leader, epoch, replicas, isr], index) => ({
    name: partitionName(topic.name, index),
    topic: topic.name,
    index,
    leader,
    epoch,
    replicas,
    isr,
  }));
  return { ...topic, partitions };
}

function recentLeaderMoves(previous, topics, time) {
  const kept = [...previous.moves].filter(([, move]) => time - move.time < RECENT_MS);
  if (topics === previous.topics && kept.length === previous.moves.size) return previous.moves;
  const moves = new Map(kept);
  const before = new Map(previous.topics.map((topic) => [topic.name, topic.partitions]));
  for (const { name, topic, index, leader } of topics.flatMap(({ partitions }) => partitions)) {
    const from = before.get(topic)?.[index]?.leader ?? leader;
    if (from !== leader) moves.set(name, { from, to: leader, time });
  }
  return moves;
}

/** True if the broker is fenced, or if the console cannot connect to it. A timeout does not count. */
export const isUnavailable = ({ state }) => state === 'down' || state === 'unreachable';

/** Returns the key in `REPLICA_STYLES` for the replica of `partition` on `broker`. */
export function replicaState(partition, broker, moves) {
  if (!partition.replicas.includes(broker.id)) return 'absent';
  if (partition.leader < 0) return 'offline';
  if (isUnavailable(broker)) return 'down';
  if (partition.leader === broker.id) return moves.has(partition.name) ? 'elected' : 'leader';
  return partition.isr.includes(broker.id) ? 'follower' : 'behind';
}

export const isHealthy = ({ leader, replicas, isr }) => leader >= 0 && isr.length >= replicas.length;
