internal import Broker
internal import Metadata
internal import Model

/// The invariants of a log's checkpoints: the leader epoch cache and the recovery point.
extension PartitionRules {
    func checkBooks(
        _ facts: ReplicaFacts, _ life: Checker.Life, _ track: PartitionTrack,
        _ before: PartitionTrack.Sight?
    ) {
        checkEpochs(facts, life, track, before)
        guard let before, before.directory == facts.directory else { return }
        checkRecoveryPoint(facts, life, track, from: before.logEndOffset)
        if facts.cleanedUpTo > before.cleanedUpTo { checkCompaction(facts, life, track) }
    }

    /// Checks that compaction stays below the recovery point, because recovery treats offset gaps as corruption
    /// (decision 0020). A log that was just moved has no checkpoint entry and is covered by a marker instead.
    private func checkCompaction(
        _ facts: ReplicaFacts, _ life: Checker.Life, _ track: PartitionTrack
    ) {
        let point = disks.recoveryPoint(of: life.node, track.name)
        guard point > .zero, facts.cleanedUpTo > point else { return }
        violations.report(
            .recoveryPointsHold,
            "\(track.name): node \(life.node.rawValue) has compacted up to "
                + "\(facts.cleanedUpTo.rawValue), but the recovery point is \(point.rawValue)")
    }

    /// Checks that no leader epoch starts beyond the log end offset. A new leader's epoch may start exactly there,
    /// because the leader records it before the first append.
    private func checkEpochs(
        _ facts: ReplicaFacts, _ life: Checker.Life, _ track: PartitionTrack,
        _ before: PartitionTrack.Sight?
    ) {
        guard let start = facts.newestEpochStart, start >= facts.logEndOffset else { return }
        let wasCut = before.map { facts.logEndOffset < $0.logEndOffset } ?? false
        let mayBeEmpty = facts.isLeader || !wasCut
        guard start > facts.logEndOffset || !mayBeEmpty else { return }
        violations.report(
            .epochsAreOfTheLog,
            "\(track.name): the log of node \(life.node.rawValue) ends at "
                + "\(facts.logEndOffset.rawValue) and has an epoch that begins at \(start.rawValue)"
        )
    }

    /// The share coordinator deletes the records of this topic after it has rewritten them, independently of retention.
    private static let cutByCoordinators: Identifier = "__share_group_state"

    /// Checks that a log start offset higher than any observed before is justified. Other replicas may then advance to
    /// it too.
    func checkStart(_ facts: ReplicaFacts, _ life: Checker.Life, _ track: PartitionTrack) {
        let start = facts.logStartOffset
        let said =
            "\(track.name): the log of node \(life.node.rawValue) begins at \(start.rawValue)"
        defer { track.committed.start = start }
        guard start <= track.committed.end else {
            return violations.report(
                .onlyTheOldIsForgotten,
                "\(said), and only \(track.committed.end.rawValue) is committed")
        }
        guard start > deletions[track.name] ?? .zero, !track.isVolatile,
            track.name.topic != Self.cutByCoordinators
        else { return }
        guard let kept = retained[track.name.topic] else {
            return violations.report(.onlyTheOldIsForgotten, "\(said), but the topic must retain all records")
        }
        guard let log = disks.log(of: life.node, track.name, .seen) else { return }
        let left = log.byteCount(from: start)
        guard left < kept else { return }
        violations.report(
            .onlyTheOldIsForgotten, "\(said), which leaves \(left) of the \(kept) bytes to retain")
    }

    /// Checks that a replica that leaves the adding set of a reassignment is either in the ISR or being removed.
    func checkNewcomers(
        from before: PartitionImage, to state: PartitionImage, _ track: PartitionTrack
    ) {
        let late = before.addingReplicas.first {
            state.replicas.contains($0) && !state.addingReplicas.contains($0)
                && !state.removingReplicas.contains($0) && !state.isr.contains($0)
        }
        guard let late else { return }
        violations.report(
            .newcomersAreInSync,
            "\(track.name): the reassignment added node \(late.rawValue), but the ISR is "
                + "\(state.isr.map(\.rawValue))")
    }

    /// Checks that a replica did not leave a longer log behind in its previous log directory. Called when the replica
    /// is first observed after a restart or has moved.
    func checkHome(_ facts: ReplicaFacts, _ life: Checker.Life, _ track: PartitionTrack) {
        guard let home = track.homes.updateValue(facts.directory, forKey: life.node),
            home != facts.directory, !track.dismissed.contains(life.node),
            let left = disks.log(of: life.node, in: "\(home)/\(track.name)", .seen)
        else { return }
        left.refresh()
        guard left.end > facts.logEndOffset else { return }
        violations.report(
            .replicasKeepTheirLogs,
            "\(track.name): node \(life.node.rawValue) resumes at \(facts.logEndOffset.rawValue) "
                + "in \(facts.directory), and has a log up to \(left.end.rawValue) in \(home)")
    }

    /// Checks that the batches just appended from `offset` onward are either above the recovery point or already
    /// durable.
    private func checkRecoveryPoint(
        _ facts: ReplicaFacts, _ life: Checker.Life, _ track: PartitionTrack, from offset: Offset
    ) {
        guard facts.logEndOffset > offset, !track.isExcused(life.node) else { return }
        let end = min(facts.logEndOffset, disks.recoveryPoint(of: life.node, track.name))
        guard offset < end, let seen = disks.log(of: life.node, track.name, .seen),
            let durable = disks.log(of: life.node, track.name, .durable)
        else { return }
        let written = seen.prints(in: offset..<end)
        guard written != durable.prints(in: offset..<end) else { return }
        violations.report(
            .recoveryPointsHold,
            "\(track.name): node \(life.node.rawValue) writes at \(offset.rawValue), but log recovery "
            + "would not validate the unsynced data below \(end.rawValue)")
    }
}
