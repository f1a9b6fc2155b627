internal import Configuration
internal import Groups
package import Metadata
package import Model
package import Ports
package import Replicas
package import ServerCore
internal import Shares
package import Transactions

/// The group, transaction and share coordinators of one shard, and the routing of requests to the shard that hosts a
/// coordinator.
package final class CoordinatorManager: TransactionCoordinatorClient {
    let context: ShardContext
    let replicaManager: ReplicaManager
    let appender: RecordAppender
    let topicWaiter: TopicWaiter
    /// The group coordinators of the `__consumer_offsets` partitions that this shard leads.
    package var groupCoordinators: [PartitionKey: GroupCoordinator] = [:]
    let groupMetrics: GroupMetrics
    /// The transaction coordinators and the marker sender of this shard.
    package private(set) lazy var transactions = TransactionCoordinatorManager(self)
    /// Looks up the end offset of any partition in the cluster.
    private(set) lazy var endOffsets = EndOffsetClient(self)
    /// The share coordinators of the `__share_group_state` partitions that this shard leads.
    private(set) lazy var shareState = ShareCoordinatorManager(self)
    /// Sends requests to the share coordinator of any share partition.
    package private(set) lazy var sharePersister = SharePersister(self)
    /// The coordinator managers of all shards by shard index, including this one. Set before the loops serve requests.
    package var peers: [LoopBound<CoordinatorManager>] = []
    /// The entries of `group.coordinator.rebalance.protocols`, which cannot change at run time.
    private let rebalanceProtocols: [String]

    package init(replicaManager: ReplicaManager, appender: RecordAppender, topicWaiter: TopicWaiter)
    {
        context = replicaManager.context
        self.replicaManager = replicaManager
        self.appender = appender
        self.topicWaiter = topicWaiter
        groupMetrics = GroupMetrics(registry: context.node.metrics)
        rebalanceProtocols = context.brokerSettings.list("group.coordinator.rebalance.protocols")
    }

    /// True if the finalized `group.version` and the broker's settings enable consumer groups (KIP-848).
    package var servesConsumerGroups: Bool {
        context.image.level(of: FeatureName.groupVersion) >= 1
            && rebalanceProtocols.contains("consumer")
    }

    /// True if the finalized `streams.version` and the broker's settings enable streams groups (KIP-1071).
    package var servesStreamsGroups: Bool {
        context.image.level(of: FeatureName.streamsVersion) >= 1
            && rebalanceProtocols.contains("streams")
    }

    /// Starts the partition's transaction or share coordinator, if it needs one, after a leader election.
    package func leadershipBegan(_ partition: Partition, _ epoch: LeaderEpoch) {
        if partition.name.topic == InternalTopics.transactions {
            transactions.leadershipBegan(partition, epoch)
        }
        if partition.name.topic == InternalTopics.shareState {
            shareState.leadershipBegan(partition, epoch)
        }
    }

    /// Starts the group coordinator of a `__consumer_offsets` partition. Its previous coordinator must be closed.
    package func startGroupCoordinator(at partition: Partition, _ epoch: LeaderEpoch) {
        let coordinator = GroupCoordinator(partition, epoch: epoch, coordinatorManager: self)
        groupCoordinators[partition.key] = coordinator
        coordinator.begin(at: partition)
    }

    /// Closes the partition's coordinator after this broker has lost leadership.
    package func leadershipEnded(_ partition: Partition) {
        partition.coordinator = nil
        groupCoordinators.removeValue(forKey: partition.key)?.close()
        transactions.leadershipEnded(partition)
        shareState.leadershipEnded(partition)
    }

    /// Updates the gauges of all coordinators.
    package func updateGauges() {
        groupMetrics.updateGauges(coordinatorsInOrder, work: context.node.coordinatorWork.count)
        transactions.updateGauges()
        shareState.updateGauges()
    }

    /// Makes each group coordinator log a warning if a group's members have waited too long for their assignment.
    package func checkWaitingGroups() {
        for coordinator in coordinatorsInOrder { coordinator.checkWaitingGroups() }
    }

    // MARK: Transaction verification

    package func addOrVerifyPartition(
        _ request: AddPartitionsParams, verifyOnly: Bool, _ done: @escaping (ErrorCode) -> Void
    ) {
        transactions.addPartitionsToTransaction(request, verifyOnly: verifyOnly, done)
    }

    package func verificationFailed() { transactions.metrics.recordVerificationFailure() }

    // MARK: Metadata changes

    /// Passes a metadata update to the coordinators, after the shard's replicas have applied it.
    package func metadataChanged(_ image: MetadataImage, _ delta: MetadataDelta) {
        var deleted: [TopicID: Identifier] = [:]
        delta.deletedTopics.forEach { id, topic in deleted[id] = topic.name }
        let changed = delta.changedDeletedTopics
        if !changed.isEmpty {
            let ids = Dictionary(deleted.map { ($0.value, $0.key) }) { first, _ in first }
            for coordinator in coordinatorsInOrder {
                coordinator.updateRetainedOffsets(changed: changed, deleted: ids)
            }
            for coordinator in transactions.inOrder { coordinator.abortTransactions(in: changed) }
        }
        // A topic that was deleted and undeleted within this update keeps its offsets.
        removeOffsets(inTopics: deleted.filter { image.topic($0.key) == nil })
        if !deleted.isEmpty || !changed.isEmpty { shareState.partitionsDeleted() }
        if delta.features.contains(FeatureName.transactionVersion) {
            transactions.settingsChanged()
        }
        notifyGroupCoordinators(image, delta)
    }

    /// Updates the coordinators' connections to a broker whose registration has changed.
    package func brokerChanged(_ id: BrokerID) {
        transactions.brokerChanged(id)
        endOffsets.brokerChanged(id)
        sharePersister.brokerChanged(id)
    }

    /// Notifies the group coordinators of new ACLs, which can change the topics that pattern subscriptions match.
    package func updateAuthorizer() {
        for coordinator in coordinatorsInOrder {
            coordinator.handle { stateMachine, now, time in
                stateMachine.aclsChanged(now: now, time: time)
            }
        }
    }

    /// Removes the groups' offsets for deleted topics.
    func removeOffsets(inTopics topics: [TopicID: Identifier]) {
        guard !topics.isEmpty else { return }
        let retained = Set(topics.keys.filter { context.image.deletedTopic($0) != nil })
        for coordinator in coordinatorsInOrder {
            coordinator.handle { stateMachine, now, time in
                stateMachine.topicsDeleted(topics, retained: retained, now: now, time: time)
            }
        }
    }

    /// Notifies group coordinators of changes to topics, replicas and broker racks, which can trigger a new assignment.
    /// Leader and ISR changes do not affect assignments and are ignored.
    func notifyGroupCoordinators(_ image: MetadataImage, _ delta: MetadataDelta) {
        guard !groupCoordinators.isEmpty else { return }
        var names: Set<Identifier> = []
        delta.deletedTopics.forEach { _, topic in names.insert(topic.name) }
        delta.forEachPartition(in: image) { change in
            if change.before?.replicas != change.after.replicas { names.insert(change.topic) }
        }
        let hasMovedRack = delta.brokers.elements.contains {
            delta.before.broker($0)?.rack != image.broker($0)?.rack
        }
        let topics = hasMovedRack ? nil : names.sorted()
        for coordinator in coordinatorsInOrder {
            coordinator.metadataChanged(image, topics: topics)
        }
    }

    package func groupSettingsChanged() {
        let settings = GroupSettings(context.brokerSettings)
        for coordinator in coordinatorsInOrder { coordinator.settingsChanged(settings) }
    }

    package var coordinatorsInOrder: [GroupCoordinator] {
        groupCoordinators.values.sorted { $0.key.partition < $1.key.partition }
    }

    // MARK: Routing

    /// Runs `body` with the coordinator of `group`, on the coordinator's loop. Calls `onRejection` instead, on any
    /// loop, if this broker is not the coordinator or has not finished loading.
    package func withGroupCoordinator(
        _ group: Identifier, onRejection: @escaping @Sendable (ErrorCode) -> Void,
        _ body: @escaping @Sendable (GroupCoordinator) -> Void
    ) {
        withCoordinator(group, in: InternalTopics.offsets, onRejection, body) {
            $0.groupCoordinators[$1]
        }
    }

    /// Runs `body` with the coordinator of a transactional ID, on the coordinator's loop. Calls `onRejection` instead
    /// if that coordinator is not available on this broker.
    ///
    /// - Parameter waitsForLoad: Whether the request waits while the coordinator loads its log.
    package func withTransactionCoordinator(
        _ id: Identifier, waitsForLoad: Bool = true,
        onRejection: @escaping @Sendable (ErrorCode) -> Void,
        _ body: @escaping @Sendable (TransactionCoordinator) -> Void
    ) {
        withCoordinator(
            id, in: InternalTopics.transactions, waitsForLoad: waitsForLoad, onRejection, body
        ) {
            $0.transactions.coordinators[$1]
        }
    }

    /// Runs `body` with the coordinator of a share partition, on the coordinator's loop. Calls `onRejection` instead if
    /// that coordinator is not available on this broker.
    func withShareCoordinator(
        _ key: ShareStateKey, onRejection: @escaping @Sendable (ErrorCode) -> Void,
        _ body: @escaping @Sendable (ShareCoordinator) -> Void
    ) {
        withCoordinator(key.coordinatorKey, in: InternalTopics.shareState, onRejection, body) {
            $0.shareState.coordinators[$1]
        }
    }

    private func withCoordinator<Target: Coordinator>(
        _ key: Identifier, in topic: Identifier, waitsForLoad: Bool = true,
        _ onRejection: @escaping @Sendable (ErrorCode) -> Void,
        _ body: @escaping @Sendable (Target) -> Void,
        _ find: @escaping @Sendable (CoordinatorManager, PartitionKey) -> Target?
    ) {
        guard let partitionKey = context.coordinatorPartition(of: key, in: topic) else {
            onRejection(.notCoordinator)
            return
        }
        peers[context.node.shardIndex(of: partitionKey)].runCoalesced { owner in
            guard let coordinator = find(owner, partitionKey) else {
                onRejection(.notCoordinator)
                return
            }
            guard let rejection = coordinator.rejection else { return body(coordinator) }
            guard waitsForLoad else { return onRejection(rejection) }
            coordinator.whenLoaded { error in
                if let error { onRejection(error) } else { body(coordinator) }
            }
        }
    }
}
