internal import Broker
internal import Metadata
internal import Model

/// The replication invariants, checked against the state and the disk of each replica.
final class PartitionRules {
    let violations: Violations
    let disks: NodeDisks
    private(set) var tracks: [PartitionKey: PartitionTrack] = [:]
    private var excused: Set<BrokerID> = []
    /// The `retention.bytes` of each topic. Topics without an entry must retain everything.
    var retained: [Identifier: Int] = [:]
    /// The highest offset below which a client requested record deletion, by partition.
    var deletions: [TopicPartition: Offset] = [:]
    /// Called when a node truncates a log. This is a good time to inject a power loss.
    var whenCut: (BrokerID) -> Void = { _ in }

    init(_ disks: NodeDisks, _ violations: Violations) {
        self.disks = disks
        self.violations = violations
    }

    /// Returns the offset below which all records are committed.
    func committedEnd(of key: PartitionKey) -> Offset { tracks[key]?.committed.end ?? .zero }

    /// Returns the highest leader epoch in which a leader was observed, with that leader.
    func newestReign(of key: PartitionKey) -> (node: BrokerID, epoch: LeaderEpoch)? {
        guard let reign = tracks[key]?.reigns.max(by: { $0.key < $1.key }) else { return nil }
        return (reign.value.life.node, reign.key)
    }

    /// Returns the previous leader if the controller has replaced it but it still acts as leader.
    func replacedLeader(of key: PartitionKey) -> (node: BrokerID, epoch: LeaderEpoch)? {
        guard let track = tracks[key], let newest = track.newest else { return nil }
        let former = track.reigns.filter { $0.key < newest.leaderEpoch }
        guard let (epoch, reign) = former.max(by: { $0.key < $1.key }),
            reign.life.node != newest.leader, let sight = track.sights[reign.life],
            sight.isLeader, sight.leaderEpoch == epoch
        else { return nil }
        return (reign.life.node, epoch)
    }

    /// Returns whether the partition is allowed to lose committed records, because it does not fsync before it
    /// acknowledges.
    func isVolatile(_ key: PartitionKey) -> Bool { tracks[key]?.isVolatile ?? false }

    /// Exempts a node that lost its disk from the durability checks until the controller removes it from the ISR and
    /// ELR.
    func excuse(_ node: BrokerID) {
        excused.insert(node)
        for track in tracks.values { track.excused.insert(node) }
    }

    func track(_ key: PartitionKey, _ name: TopicPartition) -> PartitionTrack {
        if let track = tracks[key] { return track }
        let track = PartitionTrack(name)
        track.excused = excused
        tracks[key] = track
        return track
    }

    // MARK: Controller state

    func stateCommitted(_ key: PartitionKey, _ name: TopicPartition, _ state: PartitionImage) {
        let track = track(key, name)
        if let newest = track.newest {
            guard newest.partitionEpoch <= state.partitionEpoch else { return }
            checkNewcomers(from: newest, to: state, track)
            track.dismissed.formUnion(newest.replicas.filter { !state.replicas.contains($0) })
        }
        track.newest = state
        let candidates = track.candidates
        for node in track.excused where !candidates.contains(node) {
            track.excused.remove(node)
            track.struckOff[node] = state.partitionEpoch
        }
        for candidate in candidates where !track.isExcused(candidate) {
            checkComplete(candidate, track)
        }
    }

    func topicDeleted(_ id: TopicID) {
        for (key, track) in tracks where key.topicID == id { track.isDeleted = true }
    }

    private func checkComplete(_ node: BrokerID, _ track: PartitionTrack) {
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

    /// - Parameter committed: Returns the partition state that the controller committed at a partition epoch.
    func observe(
        _ facts: ReplicaFacts, of life: Checker.Life,
        committed: (PartitionEpoch) -> PartitionImage?
    ) {
        let track = track(facts.key, facts.partition)
        // A log directory that comes back may still hold the deleted partition, next to a recreated topic's log.
        guard !track.isDeleted else { return }
        // A follower may apply the configuration change before the leader does, and it then stops fsyncing.
        if !facts.flushesBeforeAck { track.isVolatile = true }
        let sight = PartitionTrack.Sight(facts)
        let before = track.sights[life]
        guard before != sight else { return }
        track.sights[life] = sight
        if before?.directory != sight.directory {
            checkHome(facts, life, track)
            disks.lies(facts.partition, on: life.node, in: sight.directory)
        }
        if let before, sight.logEndOffset < before.logEndOffset { whenCut(life.node) }
        checkBooks(facts, life, track, before)
        if facts.isLeader {
            checkReign(facts, life, track)
            checkISR(facts, life, track, committed)
            if facts.highWatermark > track.committed.end { commit(facts, life, track) }
        } else if let before, before.isLeader, facts.highWatermark > track.committed.end {
            commit(facts.asLed(before, committed), life, track)
        }
        if facts.highWatermark > before?.highWatermark ?? .zero {
            checkMatch(facts, life, track, from: before?.highWatermark ?? .zero)
        }
        checkMember(facts, life, track)
        if facts.logStartOffset > track.committed.start { checkStart(facts, life, track) }
    }

    private func checkReign(_ facts: ReplicaFacts, _ life: Checker.Life, _ track: PartitionTrack) {
        if let reign = track.reigns[facts.leaderEpoch] {
            if reign.life.node != life.node {
                violations.report(
                    .oneLeaderPerLeaderEpoch,
                    "\(track.name) epoch \(facts.leaderEpoch.rawValue) has two leaders, "
                        + "\(reign.life.node.rawValue) and \(life.node.rawValue)")
            } else if reign.life == life, facts.highWatermark < reign.highWatermark {
                violations.report(
                    .highWatermarkNeverFalls,
                    "\(track.name) epoch \(facts.leaderEpoch.rawValue): the high watermark fell from "
                        + "\(reign.highWatermark.rawValue) to \(facts.highWatermark.rawValue)")
            }
        }
        if track.reigns[facts.leaderEpoch]?.life != life { checkNewLeader(facts, life, track) }
        track.reigns[facts.leaderEpoch] = PartitionTrack.Reign(
            life: life, highWatermark: facts.highWatermark)
    }

    private func checkNewLeader(
        _ facts: ReplicaFacts, _ life: Checker.Life, _ track: PartitionTrack
    ) {
        guard !track.damaged.contains(life.node),
            let log = disks.log(of: life.node, track.name, .seen)
        else { return }
        let end = track.committed.end(through: facts.leaderEpoch)
        guard let difference = track.committed.difference(from: log, in: .zero..<end) else {
            return
        }
        guard !track.isVolatile else {
            log.refresh()
            return track.committed.forget(from: min(log.end, facts.highWatermark))
        }
        violations.report(
            .leaderIsComplete,
            "\(track.name) epoch \(facts.leaderEpoch.rawValue): leader \(life.node.rawValue): "
                + difference)
    }

    private func checkISR(
        _ facts: ReplicaFacts, _ life: Checker.Life, _ track: PartitionTrack,
        _ committed: (PartitionEpoch) -> PartitionImage?
    ) {
        let isr = facts.inSyncReplicas.sorted()
        guard let committed = committed(facts.partitionEpoch)?.isr.sorted() else {
            return violations.report(
                .isrIsAsCommitted,
                "\(track.name): node \(life.node.rawValue) has applied partition epoch "
                    + "\(facts.partitionEpoch.rawValue), which was never committed")
        }
        guard committed != isr else { return }
        violations.report(
            .isrIsAsCommitted,
            "\(track.name): node \(life.node.rawValue) uses ISR \(isr.map(\.rawValue)) at partition "
                + "epoch \(facts.partitionEpoch.rawValue), but the log has \(committed.map(\.rawValue))"
        )
    }

    private func commit(_ facts: ReplicaFacts, _ life: Checker.Life, _ track: PartitionTrack) {
        guard let log = disks.log(of: life.node, track.name, .seen) else { return }
        if (track.committed.end.next...facts.highWatermark).contains(facts.logStartOffset) {
            track.committed.unseenEnd = facts.logStartOffset
            checkStart(facts, life, track)
        }
        let range = track.committed.end..<facts.highWatermark
        track.committed.append(
            log.prints(in: range), in: facts.leaderEpoch,
            records: facts.isCompacted ? log.records(in: range) : nil)
        guard !track.isVolatile else { return }
        for member in facts.inSyncReplicas {
            guard let difference = missing(range, on: member, facts.partitionEpoch, track) else {
                continue
            }
            violations.report(
                .committedIsDurable,
                "\(track.name) epoch \(facts.leaderEpoch.rawValue): leader \(life.node.rawValue) "
                    + "commits up to \(facts.highWatermark.rawValue); on the disk of "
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
        _ track: PartitionTrack
    ) -> String? {
        guard let log = disks.log(of: member, track.name, .durable) else { return nil }
        let difference = track.committed.difference(from: log, in: range)
        let mayBeLost =
            track.isExcused(member) || track.struckOff[member].map { $0 > epoch } ?? false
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
        _ facts: ReplicaFacts, _ life: Checker.Life, _ track: PartitionTrack, from: Offset
    ) {
        guard !track.isVolatile, !track.isExcused(life.node) else { return }
        guard let log = disks.log(of: life.node, track.name, .seen) else { return }
        let end = facts.highWatermark
        if end > track.committed.end {
            violations.report(
                .logsMatch,
                "\(track.name): node \(life.node.rawValue) has high watermark \(end.rawValue), "
                    + "but the committed end is \(track.committed.end.rawValue)")
        }
        if let difference = track.committed.difference(from: log, in: from..<end) {
            violations.report(
                .logsMatch, "\(track.name): node \(life.node.rawValue): \(difference)")
        }
    }

    /// Checks that an ISR member never truncates below the committed end offset.
    private func checkMember(_ facts: ReplicaFacts, _ life: Checker.Life, _ track: PartitionTrack) {
        guard !track.isVolatile, !track.isExcused(life.node) else { return }
        guard track.newest?.isr.contains(life.node) == true else { return }
        guard facts.logEndOffset < track.committed.end else { return }
        violations.report(
            .candidatesAreComplete,
            "\(track.name): node \(life.node.rawValue) is in the ISR and has only "
                + "\(facts.logEndOffset.rawValue) of \(track.committed.end.rawValue)")
    }
}

extension ReplicaFacts {
    /// Reconstructs the state of a leader that advanced the high watermark and lost leadership in the same turn. The
    /// ISR that it used was not observed. That ISR was either the previously observed one or one committed later in the
    /// same leader epoch, so this method uses their intersection.
    fileprivate func asLed(
        _ before: PartitionTrack.Sight, _ committed: (PartitionEpoch) -> PartitionImage?
    ) -> ReplicaFacts {
        var members = before.inSyncReplicas
        var epoch = before.partitionEpoch.next
        while let state = committed(epoch), state.leaderEpoch == before.leaderEpoch {
            members.removeAll { !state.isr.contains($0) }
            epoch = epoch.next
        }
        return ReplicaFacts(
            key: key, partition: partition, isLeader: true, leaderEpoch: before.leaderEpoch,
            partitionEpoch: before.partitionEpoch, inSyncReplicas: members,
            logEndOffset: logEndOffset, highWatermark: highWatermark,
            flushesBeforeAck: flushesBeforeAck, isCompacted: isCompacted,
            directory: directory, newestEpochStart: newestEpochStart,
            logStartOffset: logStartOffset)
    }
}
