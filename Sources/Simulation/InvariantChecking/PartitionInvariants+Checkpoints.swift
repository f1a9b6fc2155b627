internal import Broker
internal import Metadata
internal import Model

/// The invariants of a log's checkpoints: the leader epoch cache and the recovery point.
extension PartitionInvariants {
    func checkCheckpoints(
        _ status: LocalReplicaStatus, _ incarnation: InvariantChecker.Incarnation,
        _ track: PartitionCheckState,
        _ before: PartitionCheckState.ReplicaObservation?
    ) {
        checkEpochs(status, incarnation, track, before)
        guard let before, before.directory == status.directory else { return }
        checkRecoveryPoint(status, incarnation, track, from: before.logEndOffset)
        if status.cleanedUpTo > before.cleanedUpTo { checkCompaction(status, incarnation, track) }
    }

    /// Checks that compaction stays below the recovery point, because log recovery treats an offset gap above that
    /// point as corruption (docs/design/storage.md). A log that has just moved to another log directory has no
    /// checkpointed recovery point yet, and is not checked.
    private func checkCompaction(
        _ status: LocalReplicaStatus, _ incarnation: InvariantChecker.Incarnation,
        _ track: PartitionCheckState
    ) {
        let point = disks.recoveryPoint(of: incarnation.node, track.name)
        guard point > .zero, status.cleanedUpTo > point else { return }
        violations.report(
            .recoveryPointsHold,
            "\(track.name): node \(incarnation.node.rawValue) has compacted up to "
                + "\(status.cleanedUpTo.rawValue), but the recovery point is \(point.rawValue)")
    }

    /// Checks that no leader epoch starts beyond the log end offset. A new leader's epoch may start exactly there,
    /// because the leader records it before the first append.
    private func checkEpochs(
        _ status: LocalReplicaStatus, _ incarnation: InvariantChecker.Incarnation,
        _ track: PartitionCheckState,
        _ before: PartitionCheckState.ReplicaObservation?
    ) {
        guard let start = status.newestEpochStart, start >= status.logEndOffset else { return }
        let wasCut = before.map { status.logEndOffset < $0.logEndOffset } ?? false
        let mayBeEmpty = status.isLeader || !wasCut
        guard start > status.logEndOffset || !mayBeEmpty else { return }
        violations.report(
            .epochsAreOfTheLog,
            "\(track.name): the log of node \(incarnation.node.rawValue) ends at "
                + "\(status.logEndOffset.rawValue) and has an epoch that begins at \(start.rawValue)"
        )
    }

    /// The name of the share coordinator's internal topic. It is exempt from the retention check, because the
    /// coordinator deletes its records after rewriting them.
    private static let shareStateTopic: Identifier = "__share_group_state"

    /// Checks that retention or a deletion request allows a partition's new highest log start offset. Other replicas
    /// may then advance to that offset too.
    func checkStart(
        _ status: LocalReplicaStatus, _ incarnation: InvariantChecker.Incarnation,
        _ track: PartitionCheckState
    ) {
        let start = status.logStartOffset
        let prefix =
            "\(track.name): the log of node \(incarnation.node.rawValue) begins at \(start.rawValue)"
        defer { track.committed.start = start }
        guard start <= track.committed.end else {
            return violations.report(
                .logStartRespectsRetention,
                "\(prefix), and only \(track.committed.end.rawValue) is committed")
        }
        guard start > deletions[track.name] ?? .zero, !track.isVolatile,
            track.name.topic != Self.shareStateTopic
        else { return }
        guard let kept = retentionBytes[track.name.topic] else {
            return violations.report(
                .logStartRespectsRetention, "\(prefix), but the topic must retain all records")
        }
        guard let log = disks.log(of: incarnation.node, track.name, .visible) else { return }
        let left = log.byteCount(from: start)
        guard left < kept else { return }
        violations.report(
            .logStartRespectsRetention,
            "\(prefix), which leaves \(left) of the \(kept) bytes to retain")
    }

    /// Records that DeleteRecords has succeeded for the records below `offset`, and checks that every replica in the
    /// ISR or the ELR has applied the deletion.
    ///
    /// The check includes the followers on purpose. Otherwise, a follower's missed deletion would be detected only if
    /// that follower later became the leader, which happens in few simulation runs.
    func recordDeletion(_ key: PartitionKey, upTo offset: Offset) {
        guard let track = partitionStates[key], let epoch = latestTenure(of: key)?.epoch,
            offset > track.deletion?.offset ?? .zero
        else { return }
        track.deletion = OffsetAndEpoch(offset: offset, epoch: epoch)
        for node in track.candidates where !track.isExempt(node) {
            let observations = track.observations.filter { $0.key.node == node }.values
            guard let start = observations.map(\.logStartOffset).max(), start < offset else {
                continue
            }
            violations.report(
                .deletedRecordsStayDeleted,
                "\(track.name): node \(node.rawValue) is in the ISR or ELR and begins at \(start.rawValue), "
                    + "but the records below \(offset.rawValue) were deleted")
        }
    }

    /// Checks that a replica in the ISR or the ELR has not undone a DeleteRecords request. The deleted records must not
    /// reappear, for example after a restart or after a move to another log directory.
    func checkDeletionIsKept(
        _ status: LocalReplicaStatus, on node: BrokerID, _ track: PartitionCheckState
    ) {
        guard let deletion = track.deletion, status.earliestOffset < deletion.offset,
            track.candidates.contains(node), !track.isExempt(node)
        else { return }
        violations.report(
            .deletedRecordsStayDeleted,
            "\(track.name): node \(node.rawValue) is in the ISR or ELR and has returned to "
                + "\(status.earliestOffset.rawValue), but the records below \(deletion.offset.rawValue) were deleted"
        )
    }

    /// Checks that a leader does not serve records that a DeleteRecords request has deleted.
    func checkDeletion(
        _ status: LocalReplicaStatus, _ incarnation: InvariantChecker.Incarnation,
        _ track: PartitionCheckState
    ) {
        guard let deletion = track.deletion, status.leaderEpoch >= deletion.epoch,
            status.earliestOffset < deletion.offset
        else { return }
        violations.report(
            .deletedRecordsStayDeleted,
            "\(track.name): leader \(incarnation.node.rawValue) begins at \(status.earliestOffset.rawValue), "
                + "but the records below \(deletion.offset.rawValue) were deleted")
    }

    /// Checks that a replica leaves a reassignment's adding replicas only if it is in the ISR or is being removed. That
    /// includes a new replica whose reassignment starts and completes in a single change.
    func checkAddedReplicas(
        from before: PartitionImage, to state: PartitionImage, _ track: PartitionCheckState
    ) {
        var added = before.addingReplicas
        if state.partitionEpoch == before.partitionEpoch.next, !track.isDeleted {
            added += state.replicas.filter { !before.replicas.contains($0) }
        }
        let late = added.first {
            state.replicas.contains($0) && !state.addingReplicas.contains($0)
                && !state.removingReplicas.contains($0) && !state.isr.contains($0)
        }
        guard let late else { return }
        violations.report(
            .addedReplicasAreInSync,
            "\(track.name): the reassignment added node \(late.rawValue), but the ISR is "
                + "\(state.isr.map(\.rawValue))")
    }

    /// Checks that a replica's previous log directory does not contain a longer log than its current one. Called when
    /// the replica has moved or is first observed after a restart.
    func checkPreviousDirectory(
        _ status: LocalReplicaStatus, _ incarnation: InvariantChecker.Incarnation,
        _ track: PartitionCheckState
    ) {
        guard
            let home = track.lastDirectories.updateValue(
                status.directory, forKey: incarnation.node),
            home != status.directory, !track.removedReplicas.contains(incarnation.node),
            let left = disks.log(of: incarnation.node, in: "\(home)/\(track.name)", .visible)
        else { return }
        left.refresh()
        guard left.end > status.logEndOffset else { return }
        violations.report(
            .replicasKeepTheirLogs,
            "\(track.name): node \(incarnation.node.rawValue) resumes at \(status.logEndOffset.rawValue) "
                + "in \(status.directory), and has a log up to \(left.end.rawValue) in \(home)")
    }

    /// Checks that the batches just appended from `offset` onward are either above the recovery point or already
    /// durable.
    private func checkRecoveryPoint(
        _ status: LocalReplicaStatus, _ incarnation: InvariantChecker.Incarnation,
        _ track: PartitionCheckState, from offset: Offset
    ) {
        guard status.logEndOffset > offset, !track.isExempt(incarnation.node) else { return }
        let end = min(status.logEndOffset, disks.recoveryPoint(of: incarnation.node, track.name))
        guard offset < end, let seen = disks.log(of: incarnation.node, track.name, .visible),
            let durable = disks.log(of: incarnation.node, track.name, .durable)
        else { return }
        let written = seen.fingerprints(in: offset..<end)
        guard written != durable.fingerprints(in: offset..<end) else { return }
        violations.report(
            .recoveryPointsHold,
            "\(track.name): node \(incarnation.node.rawValue) writes at \(offset.rawValue), but log recovery "
                + "would not validate the unsynced data below \(end.rawValue)")
    }
}
