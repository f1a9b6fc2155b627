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

    /// Installs a new authorizer. Changed ACLs can change the topics that pattern subscriptions match.
    func accessChanged(_ authorizer: Authorizer) {
        self.authorizer = authorizer
        for coordinator in coordinatorsInOrder {
            coordinator.handle { mind, now, time in mind.accessChanged(now: now, time: time) }
        }
    }

    func groupSettingsChanged() {
        let settings = GroupSettings(brokerSettings)
        for coordinator in coordinatorsInOrder { coordinator.settingsChanged(settings) }
    }

    var coordinatorsInOrder: [GroupCoordinator] {
        groupCoordinators.values.sorted { $0.key.partition < $1.key.partition }
    }

    /// Runs `body` with the coordinator of `group`, on the coordinator's loop. Calls `refused` instead, on any loop, if
    /// this broker is not the coordinator or has not finished loading.
    func coordinate(
        _ group: Identifier, refused: @escaping @Sendable (ErrorCode) -> Void,
        _ body: @escaping @Sendable (GroupCoordinator) -> Void
    ) {
        reach(group, in: InternalTopics.offsets, refused, body) { $0.groupCoordinators[$1] }
    }

    /// Like `coordinate(_:refused:_:)`, for the coordinator of a transactional ID.
    ///
    /// - Parameter isPatient: Whether the request waits while the coordinator loads its log.
    func coordinateTransaction(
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
        _ find: @escaping @Sendable (Shard, PartitionKey) -> One?
    ) {
        guard let place = image.place(of: key, in: topic) else {
            refused(.notCoordinator)
            return
        }
        peers[node.shardIndex(of: place)].runGathered { shard in
            guard let coordinator = find(shard, place) else {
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

extension MetadataImage {
    /// Returns the partition of an internal topic that `key` maps to, or nil if the topic does not exist yet.
    func place(of key: Identifier, in topic: Identifier) -> PartitionKey? {
        guard let topic = self.topic(named: topic), topic.partitionCount > 0 else { return nil }
        return PartitionKey(
            topic.id, CoordinatedKey.partition(of: key, among: topic.partitionCount))
    }
}
