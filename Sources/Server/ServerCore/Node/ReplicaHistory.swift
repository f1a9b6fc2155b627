public import InternalRecords
public import Metadata
public import Model
internal import Synchronization

/// The past assignments and leader elections of this broker's replicas. The node builds this history by replaying the
/// metadata log, so the history normally includes changes that happened while the node was down. The history starts at
/// the metadata snapshot that the node loaded at startup. A quorum recovery clears the history.
public final class ReplicaHistory: Sendable {
    private struct Leadership {
        /// The last broker that was the leader.
        var leader: BrokerID?
        /// The first leader epoch since which no other broker has been the leader.
        var firstEpoch = LeaderEpoch.none
        var lastUncleanEpoch = LeaderEpoch.none
    }

    /// One value for each existing partition that the replayed metadata has assigned to this broker at some time.
    private let topics = Mutex<[TopicID: [Int32: Leadership]]>([:])
    /// The deleted topics that had a replica on this broker at some time, according to the metadata records that this
    /// broker has replayed.
    private let deletedTopics = Mutex<Set<TopicID>>([])
    /// The maximum size of `deletedTopics`. Further topic deletions are not recorded. If the broker still has a log of
    /// such an unrecorded topic, it keeps that log as a stray log.
    private static let deletedTopicsMax = 100_000
    /// The metadata offset of the latest disaster recovery of the controller quorum, or nil if there was no such
    /// recovery. `topics` contains only the replica assignments since that recovery.
    private let recoveryOffset = Mutex<Offset?>(nil)

    private let followsCleanShutdown = Atomic(false)

    init() {}

    /// Records that this broker's previous process has shut down cleanly.
    public func recordCleanShutdown() { followsCleanShutdown.store(true, ordering: .relaxed) }

    /// Adds the partition changes in `records`. `image` is the result of replaying them.
    public func record(_ records: [MetadataRecord], image: MetadataImage, node: BrokerID) {
        let recovery = image.recoveryOffset
        if recoveryOffset.withLock({ exchange(&$0, with: recovery) }) != recovery {
            // Clear the recorded replica assignments, because the metadata quorum has gone through a disaster recovery.
            // Such a recovery can lose recent assignments. If this broker kept a lost assignment in its history, the
            // broker would wrongly conclude that the replica was moved to another broker.
            topics.withLock { $0 = [:] }
            deletedTopics.withLock { $0 = [] }
        }
        for record in records {
            if case .topic(let created) = record {
                // Restoring a deleted topic creates the topic again with the same ID. The topic must then no longer
                // count as deleted.
                deletedTopics.withLock { _ = $0.remove(TopicID(created.topicID)) }
            } else if case .partition(let created) = record {
                update(PartitionKey(TopicID(created.topicID), created.partitionID), image, node)
            } else if case .partitionChange(let change) = record {
                update(PartitionKey(TopicID(change.topicID), change.partitionID), image, node)
            } else if case .removeTopic(let removal) = record {
                remove(TopicID(removal.topicID))
            }
        }
    }

    private func remove(_ topic: TopicID) {
        guard topics.withLock({ $0.removeValue(forKey: topic) }) != nil else { return }
        deletedTopics.withLock { if $0.count < Self.deletedTopicsMax { $0.insert(topic) } }
    }

    private func update(_ key: PartitionKey, _ image: MetadataImage, _ node: BrokerID) {
        guard let state = image.partition(key), state.replicas.contains(node) else { return }
        var leadership = leadership(of: key) ?? Leadership()
        if let leader = state.leader, leader != leadership.leader {
            (leadership.leader, leadership.firstEpoch) = (leader, state.leaderEpoch)
        }
        if state.recoveryState == .recovering { leadership.lastUncleanEpoch = state.leaderEpoch }
        topics.withLock { $0[key.topicID, default: [:]][key.partition] = leadership }
    }

    private func leadership(of key: PartitionKey) -> Leadership? {
        topics.withLock { $0[key.topicID]?[key.partition] }
    }

    /// Returns true if the replayed metadata has assigned the partition to this broker at some time.
    public func wasAssigned(_ key: PartitionKey) -> Bool { leadership(of: key) != nil }

    /// Returns true if the replayed metadata log shows that the topic was deleted, and that this broker had one of the
    /// topic's replicas at some time before the deletion.
    public func wasDeleted(_ topic: TopicID) -> Bool {
        deletedTopics.withLock { $0.contains(topic) }
    }

    /// Returns true if the partition had an unclean leader election after `epoch`.
    public func hadUncleanElection(_ key: PartitionKey, after epoch: LeaderEpoch) -> Bool {
        leadership(of: key).map { $0.lastUncleanEpoch > epoch } ?? false
    }

    /// Returns true if the partition's current leader is known to have every record that was committed in the leader
    /// epoch `epoch`. All of these conditions must hold:
    ///
    /// - The last shutdown of this broker was clean.
    /// - The partition has had no unclean election since `epoch`.
    /// - The current leader epoch (`current`) is `epoch + 1`. A higher epoch could mean that the leader has restarted
    ///   since its election, and has lost records in that restart.
    public func wasHandedOver(
        _ key: PartitionKey, after epoch: LeaderEpoch, in current: LeaderEpoch
    )
        -> Bool
    {
        followsCleanShutdown.load(ordering: .relaxed) && !hadUncleanElection(key, after: epoch)
            && Int64(current.rawValue) == Int64(epoch.rawValue) + 1
    }

    /// Returns true if `leader` was the partition's leader in `epoch`, and no other broker has been the leader since.
    public func hasLed(_ key: PartitionKey, _ leader: BrokerID, since epoch: LeaderEpoch) -> Bool {
        leadership(of: key).map { $0.leader == leader && $0.firstEpoch <= epoch } ?? false
    }
}
