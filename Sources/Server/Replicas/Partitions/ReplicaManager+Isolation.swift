package import Metadata
package import Model
internal import Ports
package import Replication
internal import ServerCore

/// The handling of a partition leader that is isolated from the cluster. A leader is isolated if the controller no
/// longer renews the leader's lease, and the followers have also stopped fetching (`LeaderIsolationDetector`,
/// docs/design/replication.md).
extension ReplicaManager {
    /// Returns true if a Fetch request of this follower must be reported to the `LeaderIsolationDetector`. A healthy
    /// broker reports no requests, because each report wakes the metadata loop.
    package func isolationDetectorNeedsFetch(of follower: BrokerID) -> Bool {
        !context.node.lease.isHeld(at: context.loop.now)
            || isolation.awaitingFetch.contains(follower)
    }

    /// Returns true if this broker leads the partition according to its own metadata, but has probably been replaced.
    package func isIsolatedLeader(of key: PartitionKey) -> Bool {
        guard !isolation.isEmpty, let state = context.image.partition(key) else { return false }
        return isIsolatedLeader(of: state)
    }

    /// Returns true if this broker is the leader in `state`, but has probably been replaced.
    package func isIsolatedLeader(of state: PartitionImage) -> Bool {
        guard !isolation.isEmpty, state.leader == context.nodeID else { return false }
        return (state.isr + state.eligibleLeaderReplicas).contains(
            where: isolation.unreachable.contains)
    }

    /// Returns true if this broker leads the partition and no write can commit: an in-sync follower has stopped
    /// fetching, and no controller is available to remove it from the ISR.
    package func cannotCommit(to key: PartitionKey) -> Bool {
        guard !isolation.isEmpty, let state = context.image.partition(key),
            state.leader == context.nodeID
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
            "Broker \(context.nodeID.rawValue) has lost contact with the controller and with an in-sync "
                + "replica. Refresh the metadata from another broker and retry.")
    }

    /// Replaces OUT_OF_ORDER_SEQUENCE_NUMBER with a retriable error while the broker has no lease. The missing
    /// sequence numbers may have gone to a new leader, and the original error is fatal for some producers.
    func maskingSequenceError(_ outcome: ProducePartitionResult, of partition: Partition)
        -> ProducePartitionResult
    {
        guard outcome.error == .outOfOrderSequenceNumber, partition.assigned.replicas.count > 1,
            !context.node.lease.isHeld(at: context.loop.clock)
        else { return outcome }
        return .failure(
            .notLeaderOrFollower,
            "Broker \(context.nodeID.rawValue) has lost contact with the controller and may no longer be "
                + "the leader. Refresh the metadata and retry.")
    }

    /// Applies a new leader isolation status, and completes the delayed requests that can no longer succeed.
    package func isolationChanged(to status: LeaderIsolationDetector.Status) {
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
