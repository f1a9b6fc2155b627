package import ClusterMembership
internal import Coordinators
package import LogManager
internal import Mirroring
package import Ports
package import ReplicaRecovery
internal import Replicas
internal import ServerCore

/// References to the components of all shards of a node, each bound to its loop. Every array is ordered by shard index.
package struct ShardGroup: Sendable {
    package let shards: [LoopBound<Shard>]
    let replicaManagers: [LoopBound<ReplicaManager>]
    let appenders: [LoopBound<RecordAppender>]
    let fetchSessions: [LoopBound<FetchSessionManager>]
    let fetchSessionBudget: FetchSessionBudget
    let coordinatorManagers: [LoopBound<CoordinatorManager>]
    let shares: [LoopBound<SharePartitionManager>]
    let mirrorManagers: [LoopBound<MirrorManager>]
    package let logReceivers: [LoopBound<any LoadedLogListener>]
    package let logOwners: [LoopBound<any LogMaintainer>]
    package let metadataListeners: [LoopBound<any MetadataListener>]

    /// Creates a group from all shards of a node. The shards must not be in use on their loops yet.
    package init(_ all: [Shard]) {
        func bind<Component>(_ component: (Shard) -> Component) -> [LoopBound<Component>] {
            all.map { LoopBound(component($0), on: $0.context.loop) }
        }
        shards = bind { $0 }
        replicaManagers = bind { $0.replicaManager }
        appenders = bind { $0.appender }
        fetchSessions = bind { $0.fetchSessions }
        fetchSessionBudget = FetchSessionBudget(shardCount: all.count)
        coordinatorManagers = bind { $0.coordinatorManager }
        shares = bind { $0.shares }
        mirrorManagers = bind { $0.mirrorManager }
        logReceivers = bind { $0.replicaManager.placement }
        logOwners = bind { $0.replicaManager.maintenance }
        metadataListeners = bind { $0 }
    }
}
