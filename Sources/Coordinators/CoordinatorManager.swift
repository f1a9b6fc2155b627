internal import Coordination
internal import Groups
package import Metadata
package import Model
package import Ports
package import Replicas
package import ServerCore
internal import ShareState
package import Transactions

extension MetadataImage {
    /// Returns the partition of an internal topic that `key` maps to, or nil if the topic does not exist yet.
    package func place(of key: Identifier, in topic: Identifier) -> PartitionKey? {
        guard let topic = self.topic(named: topic), topic.partitionCount > 0 else { return nil }
        return PartitionKey(
            topic.id, CoordinatedKey.partition(of: key, among: topic.partitionCount))
    }
}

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
    /// The transaction state of this shard.
    package private(set) lazy var transactions = ShardTransactions(self)
    /// Looks up the end offset of any partition in the cluster.
    private(set) lazy var endOffsets = EndOffsets(self)
    /// The share coordinators of the `__share_group_state` partitions that this shard leads.
    private(set) lazy var shareState = ShardShareState(self)
    /// Sends requests to the share coordinator of any share partition.
    package private(set) lazy var sharePersister = SharePersister(self)
    /// The coordinator managers of all shards by index, this one included. Set before the loops serve.
    package var peers: [LoopBound<CoordinatorManager>] = []

    package init(replicaManager: ReplicaManager, appender: RecordAppender, topicWaiter: TopicWaiter) {
        context = replicaManager.context
        self.replicaManager = replicaManager
        self.appender = appender
        self.topicWaiter = topicWaiter
        groupMetrics = GroupMetrics(registry: context.node.metrics)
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
        groupMetrics.count(coordinatorsInOrder, work: context.node.coordinatorWork.count)
        transactions.count()
        shareState.count()
    }

    // MARK: Transaction verification

    package func enlist(_ request: EnlistRequest, isQuestion: Bool, _ done: @escaping (ErrorCode) -> Void) {
        transactions.enlist(request, isQuestion: isQuestion, done)
    }

    package func verificationFailed() { transactions.metrics.notVerified() }

    // MARK: Metadata changes

    /// Passes a metadata update to the coordinators, after the shard's replicas have applied it.
    package func metadataChanged(_ image: MetadataImage, _ delta: MetadataDelta) {
        var deleted: [TopicID: Identifier] = [:]
        delta.deletedTopics.forEach { id, topic in deleted[id] = topic.name }
        forgetOffsets(inTopics: deleted)
        if !deleted.isEmpty { shareState.partitionsDeleted() }
        if delta.features.contains(FeatureName.transactionVersion) {
            transactions.settingsChanged()
        }
        tellGroups(image, delta)
    }

    /// Has the clients of a broker reconnect after its registration has changed.
    package func brokerChanged(_ id: BrokerID) {
        transactions.brokerChanged(id)
        endOffsets.brokerChanged(id)
        sharePersister.brokerChanged(id)
    }

    /// Notifies the group coordinators of new ACLs, which can change the topics that pattern subscriptions match.
    package func accessChanged() {
        for coordinator in coordinatorsInOrder {
            coordinator.handle { mind, now, time in mind.accessChanged(now: now, time: time) }
        }
    }

    /// Removes the groups' offsets for deleted topics.
    func forgetOffsets(inTopics topics: [TopicID: Identifier]) {
        guard !topics.isEmpty else { return }
        for coordinator in coordinatorsInOrder {
            coordinator.handle { mind, now, time in
                mind.topicsDeleted(topics, now: now, time: time)
            }
        }
    }

    /// Notifies group coordinators of changes to topics, replicas and broker racks, which can trigger a new assignment.
    /// Leader and ISR changes do not affect assignments and are ignored.
    func tellGroups(_ image: MetadataImage, _ delta: MetadataDelta) {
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

    /// Runs `body` with the coordinator of `group`, on the coordinator's loop. Calls `refused` instead, on any loop, if
    /// this broker is not the coordinator or has not finished loading.
    package func coordinate(
        _ group: Identifier, refused: @escaping @Sendable (ErrorCode) -> Void,
        _ body: @escaping @Sendable (GroupCoordinator) -> Void
    ) {
        reach(group, in: InternalTopics.offsets, refused, body) { $0.groupCoordinators[$1] }
    }

    /// Like `coordinate(_:refused:_:)`, for the coordinator of a transactional ID.
    ///
    /// - Parameter isPatient: Whether the request waits while the coordinator loads its log.
    package func coordinateTransaction(
        _ id: Identifier, isPatient: Bool = true, refused: @escaping @Sendable (ErrorCode) -> Void,
        _ body: @escaping @Sendable (TransactionCoordinator) -> Void
    ) {
        reach(id, in: InternalTopics.transactions, isPatient: isPatient, refused, body) {
            $0.transactions.coordinators[$1]
        }
    }

    /// Like `coordinate(_:refused:_:)`, for the coordinator of a share partition.
    func coordinateShareState(
        _ key: ShareStateKey, refused: @escaping @Sendable (ErrorCode) -> Void,
        _ body: @escaping @Sendable (ShareStateCoordinator) -> Void
    ) {
        reach(key.coordinatorKey, in: InternalTopics.shareState, refused, body) {
            $0.shareState.coordinators[$1]
        }
    }

    private func reach<One: Coordinator>(
        _ key: Identifier, in topic: Identifier, isPatient: Bool = true,
        _ refused: @escaping @Sendable (ErrorCode) -> Void,
        _ body: @escaping @Sendable (One) -> Void,
        _ find: @escaping @Sendable (CoordinatorManager, PartitionKey) -> One?
    ) {
        guard let place = context.image.place(of: key, in: topic) else {
            refused(.notCoordinator)
            return
        }
        peers[context.node.shardIndex(of: place)].runGathered { owner in
            guard let coordinator = find(owner, place) else {
                refused(.notCoordinator)
                return
            }
            let begin = { (refusal: ErrorCode?) in
                if let refusal { refused(refusal) } else { body(coordinator) }
            }
            if isPatient { coordinator.whenLoaded(begin) } else { begin(coordinator.refusal) }
        }
    }
}
