internal import Broker
internal import Metadata
internal import Model

/// What a node keeps about its logs beside them: the epochs, and how far a recovery need not look.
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

    /// A recovery takes offsets that are missing for damage, so it must not come by what was compacted (decision 0020).
    /// Of a log that has just been moved the file says nothing, and a mark vouches for it.
    private func checkCompaction(
        _ facts: ReplicaFacts, _ life: Checker.Life, _ track: PartitionTrack
    ) {
        let point = disks.recoveryPoint(of: life.node, track.name)
        guard point > .zero, facts.cleanedUpTo > point else { return }
        violations.report(
            .recoveryPointsHold,
            "\(track.name): node \(life.node.rawValue) has compacted up to "
                + "\(facts.cleanedUpTo.rawValue), and a recovery would begin at \(point.rawValue)")
    }

    /// A leader notes its epoch where its first record will be; that one begins at the end.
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

    /// Its coordinators say which records they have written anew.
    private static let cutByCoordinators: Identifier = "__share_group_state"

    /// A log has given up what it began with, further than any replica before it. Others may follow.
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
            return violations.report(.onlyTheOldIsForgotten, "\(said), and all is to be kept")
        }
        guard let log = disks.log(of: life.node, track.name, .seen) else { return }
        let left = log.byteCount(from: start)
        guard left < kept else { return }
        violations.report(
            .onlyTheOldIsForgotten, "\(said), which leaves \(left) bytes of \(kept) to be kept")
    }

    /// A reassignment has ended, or was changed: who is no longer on the way in is in sync, or on the way out.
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
            "\(track.name): node \(late.rawValue) has come, and the ISR is "
                + "\(state.isr.map(\.rawValue))")
    }

    /// A replica is seen in a directory for the first time in this life, or has moved there: it has left no log behind.
    func checkHome(_ facts: ReplicaFacts, _ life: Checker.Life, _ track: PartitionTrack) {
        guard let home = track.homes.updateValue(facts.directory, forKey: life.node),
            home != facts.directory, !track.dismissed.contains(life.node),
            let left = disks.log(of: life.node, in: "\(home)/\(track.name)", .seen)
        else { return }
        left.refresh()
        guard left.end > facts.logEndOffset else { return }
        violations.report(
            .replicasKeepTheirLogs,
            "\(track.name): node \(life.node.rawValue) goes on at \(facts.logEndOffset.rawValue) "
                + "in \(facts.directory), and has a log up to \(left.end.rawValue) in \(home)")
    }

    /// What was appended from `offset` on has hardly been synced: it must lie above the recovery point.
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
            "\(track.name): node \(life.node.rawValue) writes at \(offset.rawValue), and a recovery "
                + "would take everything below \(end.rawValue) for whole")
    }
}
