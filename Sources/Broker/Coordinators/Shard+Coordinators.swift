internal import Coordination
internal import Groups
internal import Metadata
internal import Model
internal import Ports
internal import Security
internal import ShareState

/// The lifecycle of this shard's coordinators, and the routing of requests to coordinators.
extension Shard {
    /// Starts the partition's coordinator, if it needs one, after this broker has become the leader.
    func leadershipBegan(_ partition: Partition, _ epoch: LeaderEpoch) {
        if partition.name.topic == InternalTopics.transactions {
            transactions.leadershipBegan(partition, epoch)
        }
        if partition.name.topic == InternalTopics.shareState {
            shareState.leadershipBegan(partition, epoch)
        }
        shares.leadershipBegan(partition, epoch)
        guard partition.name.topic == InternalTopics.offsets else { return }
        leadershipEnded(partition)
        let coordinator = GroupCoordinator(partition, epoch: epoch, shard: self)
        groupCoordinators[partition.key] = coordinator
        coordinator.begin(at: partition)
    }

    /// Closes the partition's coordinator and share partitions after this broker has lost leadership.
    func leadershipEnded(_ partition: Partition) {
        partition.coordinator = nil
        groupCoordinators.removeValue(forKey: partition.key)?.close()
        transactions.leadershipEnded(partition)
        shareState.leadershipEnded(partition)
        shares.leadershipEnded(partition)
    }

    /// Removes the groups' offsets for deleted topics.
    func removeOffsets(inTopics topics: [TopicID: Identifier]) {
        guard !topics.isEmpty else { return }
        for coordinator in coordinatorsInOrder {
            coordinator.handle { stateMachine, now, time in
                stateMachine.topicsDeleted(topics, now: now, time: time)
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

    /// Installs a new authorizer. Changed ACLs can change the topics that pattern subscriptions match.
    func updateAuthorizer(_ authorizer: Authorizer) {
        self.authorizer = authorizer
        for coordinator in coordinatorsInOrder {
            coordinator.handle { stateMachine, now, time in
                stateMachine.aclsChanged(now: now, time: time)
            }
        }
    }

    func groupSettingsChanged() {
        let settings = GroupSettings(brokerSettings)
        for coordinator in coordinatorsInOrder { coordinator.settingsChanged(settings) }
    }

    var coordinatorsInOrder: [GroupCoordinator] {
        groupCoordinators.values.sorted { $0.key.partition < $1.key.partition }
    }

    /// Runs `body` with the coordinator of `group`, on the coordinator's loop. Calls `onRejection` instead, on any loop, if
    /// this broker is not the coordinator or has not finished loading.
    func withGroupCoordinator(
        _ group: Identifier, onRejection: @escaping @Sendable (ErrorCode) -> Void,
        _ body: @escaping @Sendable (GroupCoordinator) -> Void
    ) {
        withCoordinator(group, in: InternalTopics.offsets, onRejection, body) {
            $0.groupCoordinators[$1]
        }
    }

    /// Like `withGroupCoordinator(_:onRejection:_:)`, for the coordinator of a transactional ID.
    ///
    /// - Parameter waitsForLoad: Whether the request waits while the coordinator loads its log.
    func withTransactionCoordinator(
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

    /// Like `withGroupCoordinator(_:onRejection:_:)`, for the coordinator of a share partition.
    func withShareCoordinator(
        _ key: ShareStateKey, onRejection: @escaping @Sendable (ErrorCode) -> Void,
        _ body: @escaping @Sendable (ShareStateCoordinator) -> Void
    ) {
        withCoordinator(key.coordinatorKey, in: InternalTopics.shareState, onRejection, body) {
            $0.shareState.coordinators[$1]
        }
    }

    private func withCoordinator<Target: Coordinator>(
        _ key: Identifier, in topic: Identifier, waitsForLoad: Bool = true,
        _ onRejection: @escaping @Sendable (ErrorCode) -> Void,
        _ body: @escaping @Sendable (Target) -> Void,
        _ find: @escaping @Sendable (Shard, PartitionKey) -> Target?
    ) {
        guard let partitionKey = image.coordinatorPartition(of: key, in: topic) else {
            onRejection(.notCoordinator)
            return
        }
        peers[node.shardIndex(of: partitionKey)].runCoalesced { shard in
            guard let coordinator = find(shard, partitionKey) else {
                onRejection(.notCoordinator)
                return
            }
            let begin = { (rejection: ErrorCode?) in
                if let rejection { onRejection(rejection) } else { body(coordinator) }
            }
            if waitsForLoad { coordinator.whenLoaded(begin) } else { begin(coordinator.rejection) }
        }
    }
}

extension MetadataImage {
    /// Returns the partition of an internal topic that `key` maps to, or nil if the topic does not exist yet.
    func coordinatorPartition(of key: Identifier, in topic: Identifier) -> PartitionKey? {
        guard let topic = self.topic(named: topic), topic.partitionCount > 0 else { return nil }
        return PartitionKey(
            topic.id, CoordinatorPartitioner.partition(of: key, among: topic.partitionCount))
    }
}
