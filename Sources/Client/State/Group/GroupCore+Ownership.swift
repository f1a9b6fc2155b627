internal import Model

extension GroupCore {
    /// A reconciliation of the owned partitions with a target assignment.
    ///
    ///     finishing ──application polls again──► committing ──► notifyingListener ──► settling ──► (done)
    struct Change {
        enum Stage: Hashable, Sendable {
            /// The application is still processing records of the partitions to revoke.
            case finishing
            /// The offsets of the partitions to revoke are being committed.
            case committing
            /// The listener is handling the `revoked` event and may commit offsets itself.
            case telling
            /// The member waits for any commits made in the meantime to complete.
            case settling
        }

        /// The target assignment, in ascending order.
        var target: [TopicPartition]
        var stage: Stage = .finishing
        /// True if the member is leaving the group. All returned records then count as processed.
        var isFinal = false
        /// The time at which the `revoked` event was emitted.
        var toldAt = Instant.zero
        /// The partitions for which a superseded change has already emitted `revoked`.
        var givenUp: [TopicPartition] = []

        init(target: [TopicPartition], isFinal: Bool = false) {
            self.target = target
            self.isFinal = isFinal
        }
    }

    /// Starts reconciling with a new target assignment, superseding any change in progress.
    mutating func begin(_ next: Change) {
        var next = next
        if let under = change {
            next.givenUp = under.givenUp
            if under.stage == .telling || under.stage == .settling {
                next.givenUp += leaving(under)
            }
        }
        change = next
    }

    /// Returns the owned partitions that are not in the target assignment.
    private func leaving(_ change: Change) -> [TopicPartition] {
        let target = Set(change.target)
        return owned.filter { !target.contains($0) }
    }

    /// Advances the current change through as many stages as possible.
    mutating func advanceChange(
        _ consumer: inout ConsumerCore, _ metadata: inout MetadataCache, now: Instant
    ) {
        guard var current = change else { return }
        if !current.givenUp.isEmpty {
            drop(current.givenUp, &consumer, &metadata)
            owned.removeAll { current.givenUp.contains($0) }
            current.givenUp = []
        }
        let leaving = leaving(current)
        consumer.hold(leaving)
        if leaving.isEmpty { current.stage = .settling }
        if current.stage == .finishing, current.isFinal || consumer.isDone(with: leaving) {
            commitBeforeLeaving(leaving, consumer, isFinal: current.isFinal, now: now)
            current.stage = .committing
        }
        if current.stage == .committing, !isCommitting(leaving) {
            current.stage = .telling
            current.toldAt = now
            events.append(.rebalanced(.revoked(leaving)))
        }
        if current.stage == .telling, !isListening || now >= listenerDeadline(current) {
            current.stage = .settling
        }
        change = current
        if current.stage == .settling, !isCommitting(leaving) {
            finishChange(leaving, current, &consumer, &metadata)
        }
    }

    /// Returns true if a commit for any of these partitions is pending. The member must still own a partition when its
    /// commit reaches the coordinator.
    private func isCommitting(_ partitions: [TopicPartition]) -> Bool {
        guard !commits.isEmpty, !partitions.isEmpty else { return false }
        return commits.contains { commit in partitions.contains { commit.offsets[$0] != nil } }
    }

    /// Records that the rebalance listener has handled the last event.
    mutating func listenerIsDone(_ consumer: inout ConsumerCore) {
        consumer.announced()
        if change?.stage == .telling { change?.stage = .settling }
    }

    /// Returns the listener's deadline, which is `max.poll.interval.ms` after the `revoked` event.
    private func listenerDeadline(_ change: Change) -> Instant {
        change.toldAt + configuration.maxPollInterval
    }

    var changeDeadline: Instant {
        guard let change, change.stage == .telling else { return .distantFuture }
        return listenerDeadline(change)
    }

    private mutating func finishChange(
        _ leaving: [TopicPartition], _ current: Change, _ consumer: inout ConsumerCore,
        _ metadata: inout MetadataCache
    ) {
        change = nil
        let before = Set(owned)
        let coming = current.target.filter { !before.contains($0) }
        drop(leaving, &consumer, &metadata)
        owned = current.target
        guard !coming.isEmpty else { return }
        unplaced.formUnion(coming)
        consumer.add(coming, isUnannounced: isListening, metadata: &metadata)
        askForPlaces(coming)
        events.append(.rebalanced(.assigned(coming)))
    }

    private mutating func drop(
        _ partitions: [TopicPartition], _ consumer: inout ConsumerCore,
        _ metadata: inout MetadataCache
    ) {
        guard !partitions.isEmpty else { return }
        consumer.release(Set(partitions), metadata: &metadata)
        unplaced.subtract(partitions)
        for partition in partitions { committed[partition] = nil }
        // `release` removes the topics from the metadata cache's set in use. Add the subscribed topics back.
        want(&metadata)
    }

    /// Drops all owned partitions without committing and emits `lost`, because they may belong to other members now.
    mutating func lose(_ consumer: inout ConsumerCore, _ metadata: inout MetadataCache) {
        let isFinal = change?.isFinal ?? false
        change = nil
        let lost = owned
        owned = []
        drop(lost, &consumer, &metadata)
        offsetQuestions.removeAll { $0.user == nil }
        // Fail the pending commits, because their partitions may have new owners.
        for commit in commits {
            finish(commit: commit.id, .refused(.illegalGeneration, message: nil))
        }
        if !lost.isEmpty { events.append(.rebalanced(.lost(lost))) }
        if isFinal { change = Change(target: [], isFinal: true) }
    }
}
