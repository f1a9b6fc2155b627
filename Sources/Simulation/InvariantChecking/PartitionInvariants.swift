internal import Broker
internal import Metadata
internal import Model
internal import Replication

/// The replication invariants, checked against the state and the disk of each replica.
final class PartitionInvariants {
    let violations: ViolationLog
    let disks: NodeDiskRegistry
    private(set) var partitionStates: [PartitionKey: PartitionCheckState] = [:]
    private(set) var exempted: Set<BrokerID> = []
    /// The `retention.bytes` of each topic. Topics without an entry must retain everything.
    var retentionBytes: [Identifier: Int] = [:]
    /// The highest offset below which a client requested record deletion, by partition.
    var deletions: [TopicPartition: Offset] = [:]
    /// For each mirrored topic, a function that looks up a partition's committed records in the source cluster. The
    /// function returns nil unless the partition is compacted.
    var sourceRecords: [Identifier: (TopicPartition) -> CommittedRecords?] = [:]
    /// Called when a node truncates a log. This is a good time to inject a power loss.
    var onTruncation: (BrokerID) -> Void = { _ in }

    init(_ disks: NodeDiskRegistry, _ violations: ViolationLog) {
        self.disks = disks
        self.violations = violations
    }

    /// Returns the offset below which all records are committed.
    func committedEnd(of key: PartitionKey) -> Offset {
        partitionStates[key]?.committed.end ?? .zero
    }

    /// Returns the highest leader epoch in which a leader was observed, with that leader.
    func latestTenure(of key: PartitionKey) -> (node: BrokerID, epoch: LeaderEpoch)? {
        guard let tenure = partitionStates[key]?.tenures.max(by: { $0.key < $1.key }) else {
            return nil
        }
        return (tenure.value.incarnation.node, tenure.key)
    }

    /// Returns the partition's stale leader, which the controller has replaced but which still acts as leader. Returns
    /// nil if there is none.
    func replacedLeader(of key: PartitionKey) -> (node: BrokerID, epoch: LeaderEpoch)? {
        guard let track = partitionStates[key], let newest = track.newest else { return nil }
        let former = track.tenures.filter { $0.key < newest.leaderEpoch }
        guard let (epoch, tenure) = former.max(by: { $0.key < $1.key }),
            tenure.incarnation.node != newest.leader,
            let observation = track.observations[tenure.incarnation],
            observation.isLeader, observation.leaderEpoch == epoch
        else { return nil }
        return (tenure.incarnation.node, epoch)
    }

    /// Returns whether the partition is allowed to lose committed records. For example, a loss is allowed if the
    /// partition acknowledges records without an fsync, or if a fault has hit the only copy of a committed record.
    func isVolatile(_ key: PartitionKey) -> Bool { partitionStates[key]?.isVolatile ?? false }

    /// Exempts a node that lost its disk from the durability checks until the controller removes it from the ISR and
    /// ELR. If the node had the only copy of a committed record, that partition is allowed to lose committed records.
    func exempt(_ node: BrokerID) {
        exempted.insert(node)
        for track in partitionStates.values {
            track.exempted.insert(node)
            if hasOnlyCompleteLog(node, track) { track.isVolatile = true }
        }
    }

    /// Records the log end offset of a stopped replica before fault injection removes the end of its log.
    func willLoseLogEnd(of key: PartitionKey, on node: BrokerID) {
        guard let track = partitionStates[key], let log = disks.log(of: node, track.name, .visible)
        else { return }
        log.refresh()
        track.endsBeforeLoss[node] = log.end
    }

    func track(_ key: PartitionKey, _ name: TopicPartition) -> PartitionCheckState {
        if let track = partitionStates[key] { return track }
        let track = PartitionCheckState(name)
        track.exempted = exempted
        if let source = sourceRecords[name.topic] {
            track.committed.sourceRecords = { source(name) }
        }
        partitionStates[key] = track
        return track
    }

    // MARK: Controller state

    func stateCommitted(_ key: PartitionKey, _ name: TopicPartition, _ state: PartitionImage) {
        let track = track(key, name)
        if let leader = state.leader {
            track.leaderships.insert(PartitionLeadership(leader: leader, epoch: state.leaderEpoch))
        }
        if let newest = track.newest {
            guard newest.partitionEpoch <= state.partitionEpoch else { return }
            checkAddedReplicas(from: newest, to: state, track)
            track.removedReplicas.formUnion(newest.replicas.filter { !state.replicas.contains($0) })
        }
        // An undeleted topic continues above the partition epochs that it had.
        if state.partitionEpoch != track.newest?.partitionEpoch { track.isDeleted = false }
        track.newest = state
        if state.recoveryState == .recovering { track.hadUncleanElection = true }
        if track.onUncleanElection != nil, state.recoveryState == .recovering {
            track.uncleanLeader = state.leader
        }
        for member in state.isr { track.divergedReplicas[member] = nil }
        let candidates = track.candidates
        for node in track.exempted where !candidates.contains(node) {
            track.exempted.remove(node)
            track.removedAtEpoch[node] = state.partitionEpoch
        }
        if let leader = state.leader, !track.isExempt(leader),
            let logEnd = track.newestObservation(of: leader)?.logEndOffset,
            let end = track.endsBeforeLoss[leader]
        {
            recordGap(on: leader, logEnd: logEnd, endBeforeLoss: end, track)
        }
        for candidate in candidates where !track.isExempt(candidate) {
            checkComplete(candidate, track)
        }
    }

    func topicDeleted(_ id: TopicID) {
        for (key, track) in partitionStates where key.topicID == id {
            (track.isDeleted, track.deletedAtEpoch) = (true, track.newest?.partitionEpoch)
        }
    }

    private func checkComplete(_ node: BrokerID, _ track: PartitionCheckState) {
        guard !track.isVolatile, let log = disks.log(of: node, track.name, .durable) else {
            return
        }
        if let difference = track.committed.difference(from: log, in: .zero..<track.committed.end) {
            violations.report(
                .candidatesAreComplete,
                "\(track.name): node \(node.rawValue) is in the ISR or ELR, and on its disk: "
                    + difference)
        }
    }

    // MARK: Replica state

    /// Checks the replication invariants against the current state of one replica.
    ///
    /// - Parameter committed: Returns the partition state that the controller committed at a partition epoch.
    func observe(
        _ status: LocalReplicaStatus, of incarnation: InvariantChecker.Incarnation,
        committed: (PartitionEpoch) -> PartitionImage?
    ) {
        let track = track(status.key, status.partition)
        // A log directory that comes back may still hold the deleted partition, next to a recreated topic's log.
        guard !track.isDeleted else { return }
        // A follower may apply the configuration change before the leader does, and it then stops fsyncing.
        if !status.flushesBeforeAck { track.isVolatile = true }
        if status.servesOutdatedLog { track.hadOutdatedLeader = true }
        if status.isIncomplete { checkLossIsExplained(on: incarnation.node, track) }
        trackLostEnd(status, on: incarnation.node, track)
        let observation = PartitionCheckState.ReplicaObservation(status)
        let before = track.observations[incarnation]
        guard before != observation else { return }
        track.observations[incarnation] = observation
        if before?.directory != observation.directory {
            checkPreviousDirectory(status, incarnation, track)
            disks.recordLocation(status.partition, on: incarnation.node, in: observation.directory)
        }
        if let before, observation.logEndOffset < before.logEndOffset {
            checkTruncation(from: before, to: observation, on: incarnation.node, track)
            onTruncation(incarnation.node)
        }
        if let before {
            recordFollowedEnd(from: before, to: observation, on: incarnation.node, track)
        }
        checkCheckpoints(status, incarnation, track, before)
        checkDeletionIsKept(status, on: incarnation.node, track)
        if status.isLeader {
            checkLeaderTenure(status, incarnation, track)
            checkDeletion(status, incarnation, track)
            checkISR(status, incarnation, track, committed)
            if status.highWatermark > track.committed.end { commit(status, incarnation, track) }
        } else if let before, before.isLeader, status.highWatermark > track.committed.end {
            commit(status.asLeader(before, committed), incarnation, track)
        }
        // The log of a diverged replica is compared again when the replica joins the ISR.
        guard track.divergedReplicas[incarnation.node] == nil else { return }
        if status.highWatermark > before?.highWatermark ?? .zero {
            checkMatch(status, incarnation, track, from: before?.highWatermark ?? .zero)
        }
        checkMember(status, incarnation, track)
        if status.logStartOffset > track.committed.start { checkStart(status, incarnation, track) }
    }

    private func checkLossIsExplained(on node: BrokerID, _ track: PartitionCheckState) {
        guard !track.isVolatile, !exempted.contains(node), !disks.wasCorrupted(node) else { return }
        // A replica with an intact disk must normally not report a data loss. The exception is a mirrored, compacted
        // partition after an unclean election:
        //
        // 1. Compaction removes a key's older records.
        // 2. The unclean election makes a follower truncate the key's newest record, so the follower has lost the key.
        // 3. The follower copies the leader's log again, and reports a data loss until it has caught up.
        if track.hadUncleanElection, track.committed.sourceRecords() != nil { return }
        violations.report(
            .intactLogsAreWhole,
            "\(track.name): node \(node.rawValue) reports a loss, but its disk is intact")
    }

    /// Sets `hadLeaderWithLostEnd` if a replica has lost the end of its log, and has become the leader before fetching
    /// the lost records again.
    private func trackLostEnd(
        _ status: LocalReplicaStatus, on node: BrokerID, _ track: PartitionCheckState
    ) {
        guard !status.isIncomplete, let end = track.endsBeforeLoss.removeValue(forKey: node) else {
            return
        }
        if status.isLeader, status.newestEpochStart ?? status.logEndOffset < end {
            track.hadLeaderWithLostEnd = true
        }
        recordGap(on: node, logEnd: status.logEndOffset, endBeforeLoss: end, track)
    }

    /// Marks a replica as corrupt if it has regained its former log end offset, but lacks earlier committed records.
    /// That happens if the journal has restored only the newest of the lost batches. Such a replica can win an election
    /// before its repair.
    private func recordGap(
        on node: BrokerID, logEnd: Offset, endBeforeLoss end: Offset, _ track: PartitionCheckState
    ) {
        if !track.isVolatile, logEnd >= end,
            let log = disks.log(of: node, track.name, .visible),
            track.committed.difference(from: log, in: .zero..<min(end, track.committed.end)) != nil
        {
            track.corruptReplicas.insert(node)
        }
    }

    private func checkLeaderTenure(
        _ status: LocalReplicaStatus, _ incarnation: InvariantChecker.Incarnation,
        _ track: PartitionCheckState
    ) {
        if let tenure = track.tenures[status.leaderEpoch] {
            if tenure.incarnation.node != incarnation.node {
                violations.report(
                    .oneLeaderPerLeaderEpoch,
                    "\(track.name) epoch \(status.leaderEpoch.rawValue) has two leaders, "
                        + "\(tenure.incarnation.node.rawValue) and \(incarnation.node.rawValue)")
            } else if tenure.incarnation == incarnation, status.highWatermark < tenure.highWatermark
            {
                violations.report(
                    .highWatermarkNeverFalls,
                    "\(track.name) epoch \(status.leaderEpoch.rawValue): the high watermark fell from "
                        + "\(tenure.highWatermark.rawValue) to \(status.highWatermark.rawValue)")
            }
        }
        if track.tenures[status.leaderEpoch]?.incarnation != incarnation {
            checkNewLeader(status, incarnation, track)
        }
        track.tenures[status.leaderEpoch] = PartitionCheckState.LeaderTenure(
            incarnation: incarnation, highWatermark: status.highWatermark)
    }

    private func checkNewLeader(
        _ status: LocalReplicaStatus, _ incarnation: InvariantChecker.Incarnation,
        _ track: PartitionCheckState
    ) {
        guard !track.corruptReplicas.contains(incarnation.node),
            let log = disks.log(of: incarnation.node, track.name, .visible)
        else { return }
        if track.uncleanLeader == incarnation.node {
            discardRecords(missingFrom: log, of: incarnation.node, status, track)
        }
        let end = track.committed.end(through: status.leaderEpoch)
        guard let difference = track.committed.difference(from: log, in: .zero..<end) else {
            return
        }
        guard !track.isVolatile else {
            log.refresh()
            return track.committed.forget(from: min(log.end, status.highWatermark))
        }
        violations.report(
            .leaderIsComplete,
            "\(track.name) epoch \(status.leaderEpoch.rawValue): leader \(incarnation.node.rawValue): "
                + difference)
    }

    private func checkISR(
        _ status: LocalReplicaStatus, _ incarnation: InvariantChecker.Incarnation,
        _ track: PartitionCheckState,
        _ committed: (PartitionEpoch) -> PartitionImage?
    ) {
        let isr = status.inSyncReplicas.sorted()
        guard let committed = committed(status.partitionEpoch)?.isr.sorted() else {
            return violations.report(
                .isrIsAsCommitted,
                "\(track.name): node \(incarnation.node.rawValue) has applied partition epoch "
                    + "\(status.partitionEpoch.rawValue), which was never committed")
        }
        guard committed != isr else { return }
        violations.report(
            .isrIsAsCommitted,
            "\(track.name): node \(incarnation.node.rawValue) uses ISR \(isr.map(\.rawValue)) at partition "
                + "epoch \(status.partitionEpoch.rawValue), but the log has \(committed.map(\.rawValue))"
        )
    }

    private func commit(
        _ status: LocalReplicaStatus, _ incarnation: InvariantChecker.Incarnation,
        _ track: PartitionCheckState
    ) {
        // If the leader's disk was damaged, read the committed records from an intact in-sync follower, if there is
        // such a follower. The leader's own log may lack these records, because the leader can advance the high
        // watermark while some of its segments are still missing.
        let intactFollower = status.inSyncReplicas.first {
            track.exempted.contains(incarnation.node) && !track.isExempt($0)
        }
        guard let log = disks.log(of: intactFollower ?? incarnation.node, track.name, .visible)
        else { return }
        if (track.committed.end.next...status.highWatermark).contains(status.logStartOffset) {
            track.committed.unseenEnd = status.logStartOffset
            checkStart(status, incarnation, track)
        }
        let range = track.committed.end..<status.highWatermark
        if !track.isVolatile { track.committed.includeMirroredGap(atEndOf: range, in: log) }
        track.committed.append(
            log.fingerprints(in: range), in: status.leaderEpoch,
            records: status.isCompacted ? log.records(in: range) : nil)
        guard !track.isVolatile else { return }
        for member in status.inSyncReplicas {
            track.replicatedEnds[member] = status.highWatermark
            guard let difference = missing(range, on: member, status.partitionEpoch, track) else {
                continue
            }
            violations.report(
                .committedIsDurable,
                "\(track.name) epoch \(status.leaderEpoch.rawValue): leader \(incarnation.node.rawValue) "
                    + "commits up to \(status.highWatermark.rawValue); on the disk of "
                    + "\(member.rawValue): \(difference)")
        }
    }

    /// Describes the committed data in `range` that an ISR member's disk lacks. Returns nil if it lacks nothing.
    ///
    /// A leader whose ISR predates the member's removal may rely on data that is on a replaced disk, or on a replica
    /// that has since been removed. This is allowed, because the member had the data when it reported it and the other
    /// replicas still have it.
    private func missing(
        _ range: Range<Offset>, on member: BrokerID, _ epoch: PartitionEpoch,
        _ track: PartitionCheckState
    ) -> String? {
        guard let log = disks.log(of: member, track.name, .durable) else { return nil }
        let difference = track.committed.difference(from: log, in: range)
        let mayBeLost =
            track.isExempt(member) || track.removedAtEpoch[member].map { $0 > epoch } ?? false
        guard difference != nil else { return nil }
        if let newest = track.newest, newest.partitionEpoch > epoch,
            !newest.replicas.contains(member)
        {
            return nil
        }
        guard mayBeLost else { return difference }
        // If the disk was corrupted rather than replaced, its former content is unknown and cannot be checked.
        let former = disks.formerLog(of: member, track.name)
        return former.flatMap { track.committed.difference(from: $0, in: range) }
    }

    private func checkMatch(
        _ status: LocalReplicaStatus, _ incarnation: InvariantChecker.Incarnation,
        _ track: PartitionCheckState, from: Offset
    ) {
        guard !track.isVolatile, !track.isExempt(incarnation.node) else { return }
        // A replica that has lost segments can have a gap in its log until the log is repaired. Skip such a replica if
        // it is in neither the ISR nor the ELR. Its log is checked when the replica joins the ISR.
        guard !exempted.contains(incarnation.node) || track.candidates.contains(incarnation.node),
            let log = disks.log(of: incarnation.node, track.name, .visible)
        else { return }
        let end = status.highWatermark
        if end > track.committed.end {
            violations.report(
                .logsMatch,
                "\(track.name): node \(incarnation.node.rawValue) has high watermark \(end.rawValue), "
                    + "but the committed end is \(track.committed.end.rawValue)")
        }
        if let difference = track.committed.difference(from: log, in: from..<end) {
            violations.report(
                .logsMatch, "\(track.name): node \(incarnation.node.rawValue): \(difference)")
        }
    }

    /// Checks that an ISR member never truncates below the committed end offset.
    private func checkMember(
        _ status: LocalReplicaStatus, _ incarnation: InvariantChecker.Incarnation,
        _ track: PartitionCheckState
    ) {
        guard !track.isVolatile, !track.isExempt(incarnation.node) else { return }
        guard track.newest?.isr.contains(incarnation.node) == true else { return }
        guard status.logEndOffset < track.committed.end else { return }
        violations.report(
            .candidatesAreComplete,
            "\(track.name): node \(incarnation.node.rawValue) is in the ISR and has only "
                + "\(status.logEndOffset.rawValue) of \(track.committed.end.rawValue)")
    }
}

extension LocalReplicaStatus {
    /// Reconstructs the state of a leader that advanced the high watermark and lost leadership in the same event loop
    /// iteration. The ISR that it used was not observed. That ISR was either the previously observed one or one
    /// committed later in the same leader epoch, so this method uses their intersection.
    fileprivate func asLeader(
        _ before: PartitionCheckState.ReplicaObservation,
        _ committed: (PartitionEpoch) -> PartitionImage?
    ) -> LocalReplicaStatus {
        var members = before.inSyncReplicas
        var epoch = before.partitionEpoch.next
        while let state = committed(epoch), state.leaderEpoch == before.leaderEpoch {
            members.removeAll { !state.isr.contains($0) }
            epoch = epoch.next
        }
        return LocalReplicaStatus(
            key: key, partition: partition, isLeader: true, leaderEpoch: before.leaderEpoch,
            partitionEpoch: before.partitionEpoch, inSyncReplicas: members,
            logEndOffset: logEndOffset, highWatermark: highWatermark,
            flushesBeforeAck: flushesBeforeAck, isCompacted: isCompacted,
            directory: directory, newestEpochStart: newestEpochStart,
            logStartOffset: logStartOffset)
    }
}
