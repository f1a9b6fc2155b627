internal import Coordinators
internal import Groups
internal import LogStorage
internal import Metadata
internal import Model
internal import Replicas
internal import Replication
internal import RequestDispatch
internal import ServerCore

/// The state of one local replica at the time of a scrape.
struct ReplicaSnapshot: Sendable {
    /// The state that only a leader has.
    struct Leader: Sendable {
        let highWatermark: Offset
        let inSyncCount: Int
        let minInSyncCount: Int
    }

    let logStartOffset: Offset
    let logEndOffset: Offset
    let leader: Leader?
}

/// The values that one data loop contributes to a scrape. The loop only copies numbers. All other work, such as sorting
/// and building labels, happens on the collector's loop.
struct ShardSnapshot: Sendable {
    let image: MetadataImage
    let limits: SeriesLimits
    private(set) var replicas: [(key: PartitionKey, state: ReplicaSnapshot)] = []
    private(set) var groups: [GroupProgress] = []

    init(of shard: Shard) {
        image = shard.context.image
        limits = SeriesLimits(shard.context.brokerSettings)
        guard !shard.context.isClosed else { return }
        replicas.reserveCapacity(shard.replicaManager.partitions.count)
        for (key, partition) in shard.replicaManager.partitions where !partition.isOffline {
            let leader = partition.leader.map {
                ReplicaSnapshot.Leader(
                    highWatermark: partition.highWatermark, inSyncCount: $0.inSyncReplicas.count,
                    minInSyncCount: $0.effectiveMinInSync)
            }
            let state = ReplicaSnapshot(
                logStartOffset: partition.log.earliestOffset,
                logEndOffset: partition.log.logEndOffset, leader: leader)
            replicas.append((key, state))
        }
        guard limits.consumerLag > 0 else { return }
        // A coordinator that is still loading would report outdated offsets.
        for coordinator in shard.coordinatorManager.groupCoordinators.values
        where coordinator.rejection == nil {
            groups += coordinator.stateMachine.progress
        }
    }
}
