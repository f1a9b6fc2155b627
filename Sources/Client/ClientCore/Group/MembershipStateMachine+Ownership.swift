internal import Model

extension MembershipStateMachine {
    /// A reconciliation of the owned partitions with a target assignment.
    ///
    ///     finishing ──application polls again──► committing ──► notifyingListener ──► settling ──► (done)
    struct Reconciliation {
        enum Stage: Hashable, Sendable {
            /// The application is still processing records of the partitions to revoke.
            case finishing
            /// The offsets of the partitions to revoke are being committed.
            case committing
            /// The rebalance listener is handling the `revoked` event and may commit offsets itself.
            case notifyingListener
            /// The member waits for offset commits made during the revocation to complete.
            case settling
        }

        /// The target assignment, in ascending order.
        var target: [TopicPartition]
        var stage: Stage = .finishing
        /// True if the member is leaving the group. All returned records then count as processed.
        var isFinal = false
        /// The time at which the `revoked` event was emitted.
        var notifiedAt = Instant.zero
        /// The partitions for which an earlier, superseded reconciliation has already emitted a `revoked` event.
        var alreadyRevoked: [TopicPartition] = []

        init(target: [TopicPartition], isFinal: Bool = false) {
            self.target = target
            self.isFinal = isFinal
        }
    }

    /// Starts reconciling with a new target assignment, superseding any reconciliation in progress.
    mutating func beginReconciliation(_ next: Reconciliation) {
        var next = next
        if let previous = reconciliation {
            next.alreadyRevoked = previous.alreadyRevoked
            if previous.stage == .notifyingListener || previous.stage == .settling {
                next.alreadyRevoked += partitionsToRevoke(previous)
            }
        }
        reconciliation = next
    }

    /// Returns the owned partitions that are not in the target assignment.
    private func partitionsToRevoke(_ reconciliation: Reconciliation) -> [TopicPartition] {
        let target = Set(reconciliation.target)
        return owned.filter { !target.contains($0) }
    }

    /// Advances the reconciliation with the target assignment through as many stages as possible.
    mutating func advanceReconciliation(
        _ consumer: inout ConsumerStateMachine, _ metadata: inout MetadataCache, now: Instant
    ) {
        guard var current = reconciliation else { return }
        if !current.alreadyRevoked.isEmpty {
            dropPartitions(current.alreadyRevoked, &consumer, &metadata)
            owned.removeAll { current.alreadyRevoked.contains($0) }
            current.alreadyRevoked = []
        }
        let partitionsToRevoke = partitionsToRevoke(current)
        consumer.suspendForRevocation(partitionsToRevoke)
        if partitionsToRevoke.isEmpty { current.stage = .settling }
        if current.stage == .finishing,
            current.isFinal || consumer.hasProcessedRecords(of: partitionsToRevoke)
        {
            commitBeforeRevocation(partitionsToRevoke, consumer, isFinal: current.isFinal, now: now)
            current.stage = .committing
        }
        if current.stage == .committing, !isCommitting(partitionsToRevoke) {
            current.stage = .notifyingListener
            current.notifiedAt = now
            events.append(.rebalanced(.revoked(partitionsToRevoke)))
        }
        if current.stage == .notifyingListener, !isListening || now >= listenerDeadline(current) {
            current.stage = .settling
        }
        reconciliation = current
        if current.stage == .settling, !isCommitting(partitionsToRevoke) {
            finishReconciliation(partitionsToRevoke, current, &consumer, &metadata)
        }
    }

    /// Returns true if a commit for any of these partitions is pending. The member must still own a partition when its
    /// commit reaches the coordinator.
    private func isCommitting(_ partitions: [TopicPartition]) -> Bool {
        guard !commits.isEmpty, !partitions.isEmpty else { return false }
        return commits.contains { commit in partitions.contains { commit.offsets[$0] != nil } }
    }

    /// Notifies the member that the rebalance listener has handled the last rebalance event.
    mutating func rebalanceListenerFinished(_ consumer: inout ConsumerStateMachine) {
        consumer.startAssignedPartitions()
        if reconciliation?.stage == .notifyingListener { reconciliation?.stage = .settling }
    }

    /// Returns the rebalance listener's deadline, which is `max.poll.interval.ms` after the `revoked` event.
    private func listenerDeadline(_ reconciliation: Reconciliation) -> Instant {
        reconciliation.notifiedAt + configuration.maxPollInterval
    }

    var reconciliationDeadline: Instant {
        guard let reconciliation, reconciliation.stage == .notifyingListener else {
            return .distantFuture
        }
        return listenerDeadline(reconciliation)
    }

    private mutating func finishReconciliation(
        _ partitionsToRevoke: [TopicPartition], _ current: Reconciliation,
        _ consumer: inout ConsumerStateMachine,
        _ metadata: inout MetadataCache
    ) {
        reconciliation = nil
        let before = Set(owned)
        let added = current.target.filter { !before.contains($0) }
        dropPartitions(partitionsToRevoke, &consumer, &metadata)
        owned = current.target
        guard !added.isEmpty else { return }
        uninitializedPartitions.formUnion(added)
        consumer.add(added, isAwaitingListener: isListening, metadata: &metadata)
        fetchInitialPositions(added)
        events.append(.rebalanced(.assigned(added)))
    }

    private mutating func dropPartitions(
        _ partitions: [TopicPartition], _ consumer: inout ConsumerStateMachine,
        _ metadata: inout MetadataCache
    ) {
        guard !partitions.isEmpty else { return }
        consumer.release(Set(partitions), metadata: &metadata)
        uninitializedPartitions.subtract(partitions)
        for partition in partitions { committed[partition] = nil }
        // `release` removes the topics from the metadata cache's set in use. Add the subscribed topics back.
        addTopics(&metadata)
    }

    /// Drops all owned partitions without committing and emits `lost`, because they may belong to other members now.
    mutating func loseAllPartitions(
        _ consumer: inout ConsumerStateMachine, _ metadata: inout MetadataCache
    ) {
        let isFinal = reconciliation?.isFinal ?? false
        reconciliation = nil
        let lost = owned
        owned = []
        dropPartitions(lost, &consumer, &metadata)
        offsetFetches.removeAll { $0.operationID == nil }
        // Fail the pending commits, because their partitions may have new owners.
        for commit in commits {
            finish(commit: commit.id, .rejected(.illegalGeneration, message: nil))
        }
        if !lost.isEmpty { events.append(.rebalanced(.lost(lost))) }
        if isFinal { reconciliation = Reconciliation(target: [], isFinal: true) }
    }
}
