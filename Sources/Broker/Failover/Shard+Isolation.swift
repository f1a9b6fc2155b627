internal import Metadata
internal import Model
internal import Ports
internal import Replication
internal import WireMessages

/// The behaviour of a leader that has lost both its lease and its followers (`LeaderIsolationDetector`, decision 0066).
extension Shard {
    /// Returns true if this broker leads the partition according to its own metadata, but has probably been replaced.
    func isIsolatedLeader(of key: PartitionKey) -> Bool {
        guard !isolation.isEmpty, let state = image.partition(key) else { return false }
        return isIsolatedLeader(of: state)
    }

    /// Returns the same for a partition whose state the caller has already looked up.
    func isIsolatedLeader(of state: PartitionImage) -> Bool {
        guard !isolation.isEmpty, state.leader == nodeID else { return false }
        return (state.isr + state.eligibleLeaderReplicas).contains(
            where: isolation.unreachable.contains)
    }

    /// Returns true if this broker leads the partition and no write can commit: an in-sync follower has stopped
    /// fetching, and no controller is available to remove it from the ISR.
    func cannotCommit(to key: PartitionKey) -> Bool {
        guard !isolation.isEmpty, let state = image.partition(key), state.leader == nodeID
        else { return false }
        return isIsolatedLeader(of: state)
            || state.isr.contains(where: isolation.disconnected.contains)
    }

    /// Returns the error for a write that the broker must not append, or nil if it may.
    func isolationError(for key: PartitionKey, acks: RequiredAcks) -> ProducePartitionResult? {
        guard !isolation.isEmpty else { return nil }
        // With acks=0 the client does not retry, so the records are better kept unless they will be truncated.
        guard acks == .none ? isIsolatedLeader(of: key) : cannotCommit(to: key) else { return nil }
        return .failure(
            .notLeaderOrFollower,
            "Broker \(nodeID.rawValue) has lost contact with the controller and with an in-sync "
                + "replica. Refresh the metadata from another broker and retry.")
    }

    /// Replaces OUT_OF_ORDER_SEQUENCE_NUMBER with a retriable error while the broker has no lease. The missing
    /// sequence numbers may have gone to a new leader, and the original error is fatal for some producers.
    func maskingSequenceError(_ outcome: ProducePartitionResult, of partition: Partition)
        -> ProducePartitionResult
    {
        guard outcome.error == .outOfOrderSequenceNumber, partition.assigned.replicas.count > 1,
            !node.lease.isHeld(at: loop.clock)
        else { return outcome }
        return .failure(
            .notLeaderOrFollower,
            "Broker \(nodeID.rawValue) has lost contact with the controller and may no longer be "
                + "the leader. Refresh the metadata and retry.")
    }

    /// Applies a new status, and completes the delayed requests that can no longer succeed.
    func isolationChanged(to status: LeaderIsolationDetector.Status) {
        isolation = status
        guard !status.isEmpty else { return }
        for partition in partitionsInOrder where cannotCommit(to: partition.key) {
            let waiters = partition.produceWaiters
            partition.produceWaiters = []
            for waiter in waiters { waiter.finish(failure: .notLeaderOrFollower) }
            partition.fetchWatches.fireAll()
        }
    }
}

extension RequestScope {
    /// Records a Fetch request for failover handling: which follower is alive, or which topics a consumer reads.
    func trackFetch(_ request: FetchRequest, by reader: FetchClient) {
        guard let connection else { return }
        switch reader {
        case .follower(let id, _):
            guard connection.isFromNode == true else { return }
            connection.usage.follower = id
            guard !shard.node.lease.isHeld(at: shard.loop.now) else { return }
            shard.controlPlane?.run { $0.isolationMonitor?.followerFetched(id) }
        case .consumer:
            for topic in request.topics {
                let id =
                    context.version >= 13
                    ? TopicID(topic.topicID) : shard.image.topicID(named: topic.topic)
                if let id { connection.recordTopicUse(id) }
            }
        }
    }
}

extension CloseReason {
    /// True if the peer closed or reset the connection, as its kernel does when the process exits.
    var isByPeer: Bool {
        switch self {
        case .closedByPeer: true
        case .failed(let error): error.kind == .reset
        case .closedLocally, .invalidFrame, .idle: false
        }
    }
}
