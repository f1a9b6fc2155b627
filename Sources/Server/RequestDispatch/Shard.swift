package import ClusterMembership
package import Coordinators
package import LogManager
package import Mirroring
package import Model
package import Ports
package import ReplicaRecovery
package import Replicas
package import RequestPipeline
package import ServerCore

/// The components that run on one event loop. The shard creates and connects these components, and request handlers
/// access them through the shard.
///
/// Each partition belongs to the same shard for the life of the process, so partition state needs no locks.
///
/// Do not create a weak reference to a shard, because that would slow down every later retain and release of the shard
/// (docs/design/requests.md).
package final class Shard {
    package let context: ShardContext
    package let replicaManager: ReplicaManager
    package let appender: RecordAppender
    package let fetchSessions: FetchSessionManager
    let fetcherManager: ReplicaFetcherManager
    package let recoveryManager: RecoveryManager
    package let coordinatorManager: CoordinatorManager
    package let mirrorManager: MirrorManager
    package let connectionManager: ConnectionManager
    package let topicWaiter: TopicWaiter
    /// The share group delivery state of the partitions that this shard leads.
    package private(set) lazy var shares = SharePartitionManager(
        replicaManager: replicaManager, coordinatorManager: coordinatorManager)
    private let gauges: PartitionGauges
    package private(set) lazy var metadataResponder = MetadataResponder(self)
    /// The last known active controller.
    package var controllerID: BrokerID?
    /// The last known `kraft.version`. It comes from the quorum and is not part of the metadata image.
    package var kraftVersion: Int16 = 0
    /// The API versions of the active controller, or nil until this broker has received them.
    package var controllerVersions: PeerAPIVersions?
    package var describedConfigs = DescribedConfigs()
    /// All shards of the node by index, this one included. Set before the event loops serve requests.
    package private(set) var peers: [LoopBound<Shard>] = []
    /// The node's control plane, which runs on the metadata loop. Set before the loops serve requests.
    package private(set) var controlPlane: LoopBound<ControlPlane>?
    /// The handles with which request handlers reach the Raft driver and the broker sessions. Set together with
    /// `controlPlane`.
    package private(set) var quorum: QuorumAccess?

    package init(index: Int, loop: any EventLoop, node: Node, storage: BrokerStorage) {
        context = ShardContext(index: index, loop: loop, node: node)
        gauges = PartitionGauges(registry: node.metrics)
        replicaManager = ReplicaManager(context: context, storage: storage)
        appender = RecordAppender(replicaManager)
        fetchSessions = FetchSessionManager(replicaManager)
        fetcherManager = ReplicaFetcherManager(replicaManager)
        recoveryManager = RecoveryManager(replicaManager)
        topicWaiter = TopicWaiter(context: context)
        coordinatorManager = CoordinatorManager(
            replicaManager: replicaManager, appender: appender, topicWaiter: topicWaiter)
        mirrorManager = MirrorManager(replicaManager, coordinatorManager)
        connectionManager = ConnectionManager(context: context)
        replicaManager.partitionListener = self
        replicaManager.followerListener = fetcherManager
        replicaManager.corruptionListener = recoveryManager
        replicaManager.deletedLogListener = recoveryManager.deletedLogs
        replicaManager.transactionCoordinator = coordinatorManager
    }

    /// Connects each component of this shard to the same component on all shards.
    package func connect(to group: ShardGroup) {
        peers = group.shards
        replicaManager.peers = group.replicaManagers
        appender.peers = group.appenders
        fetchSessions.peers = group.fetchSessions
        fetchSessions.budget = group.fetchSessionBudget
        coordinatorManager.peers = group.coordinatorManagers
        shares.peers = group.shares
        mirrorManager.peers = group.mirrorManagers
    }

    /// Connects the shard to the control plane. `controlPlane` and `client` must refer to the same object.
    package func connect(
        to controlPlane: LoopBound<ControlPlane>, as client: LoopBound<any ControlPlaneClient>,
        quorum: QuorumAccess
    ) {
        self.controlPlane = controlPlane
        self.quorum = quorum
        context.controlPlane = client
    }

    /// Starts the periodic update of this loop's liveness and gauges.
    package func start() {
        context.recordLiveness()
        context.loop.scheduleTimer(at: context.loop.now + PartitionGauges.interval) { [self] in
            gauges.count(replicaManager, fetcherManager, fetchSessions)
            fetchSessions.evictUnusedSessions()
            replicaManager.checkSlowReplicas()
            coordinatorManager.updateGauges()
            coordinatorManager.checkWaitingGroups()
            connectionManager.checkStalledRequests()
            shares.updateGauges()
            start()
        }
    }

    /// Starts the periodic log cleaner and the periodic log scrubber.
    package func startCleanerAndScrubber() {
        let cleaner = LogCleaner(replicaManager: replicaManager)
        cleaner.start()
        recoveryManager.startScrubbing(notifying: cleaner)
    }

    /// Drops the references to the control plane.
    package func disconnectFromCluster() {
        (controlPlane, quorum) = (nil, nil)
        context.controlPlane = nil
    }

    /// Breaks the reference cycles of the components when a simulated process ends.
    package func processEnded() {
        connect(to: ShardGroup([]))
        disconnectFromCluster()
        // Parked requests in the partitions refer back to the shard.
        replicaManager.processEnded()
        replicaManager.remoteLogs = nil
        mirrorManager.close()
        fetcherManager.processEnded()
        coordinatorManager.groupCoordinators = [:]
        topicWaiter.topicWaits = []
        fetchSessions.processEnded()
        metadataResponder.removeAll()
        connectionManager.processEnded()
    }
}

extension Shard: PartitionListener {
    package func leadershipBegan(_ partition: Partition, _ epoch: LeaderEpoch) {
        coordinatorManager.leadershipBegan(partition, epoch)
        shares.leadershipBegan(partition, epoch)
        mirrorManager.leadershipChanged(of: partition)
        guard partition.name.topic == InternalTopics.offsets else { return }
        leadershipEnded(partition)
        coordinatorManager.startGroupCoordinator(at: partition, epoch)
    }

    package func leadershipEnded(_ partition: Partition) {
        coordinatorManager.leadershipEnded(partition)
        shares.leadershipEnded(partition)
        mirrorManager.leadershipChanged(of: partition)
    }
}
