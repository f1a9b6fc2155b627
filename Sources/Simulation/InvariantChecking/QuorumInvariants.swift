internal import Broker
internal import Bytes
internal import InternalRecords
internal import Model
internal import Records

/// The invariants of the metadata quorum, checked against the state and the disk of each node.
final class QuorumInvariants {
    private static let path = "\(NodeLayout.dataDirectory)/__cluster_metadata-0"

    private struct ObservedState {
        var term: Term
        var highWatermark: Offset?
        var isLeader: Bool
    }

    private let violations: ViolationLog
    private let disks: NodeDiskRegistry
    private(set) var leaders: [Term: BrokerID] = [:]
    private var committed = CommittedLog()
    /// The latest committed voter set, or nil while the voters are configured statically.
    private var committedVoters: [ReplicaKey]?
    /// Called with each committed batch, once and in order.
    var onCommit: ([RecordBatchView]) -> Void = { _ in }
    /// Called when a leader has appended a voter set that is not yet committed.
    var onVoterSetAppended: (BrokerID) -> Void = { _ in }
    private var observedStates: [InvariantChecker.Incarnation: ObservedState] = [:]
    /// For each node process, the log offset of the voter set that it currently uses.
    private var voterSets: [InvariantChecker.Incarnation: Offset] = [:]
    /// For each superseded leader, the period for which it has been running without a pause.
    private var replaced: [InvariantChecker.Incarnation: RunningPeriod] = [:]

    /// The largest amount by which each quorum leader has extended its timeouts since it was elected.
    private var timeoutExtensions: [InvariantChecker.Incarnation: Duration] = [:]

    private struct RunningPeriod {
        var since: Instant
        var last: Instant
    }

    /// How long a superseded leader may keep leading: 1.5 fetch timeouts plus half a second.
    private static let stepDownTimeout = Duration.seconds(2)
    /// The longest normal gap between two event loop iterations. A longer gap means that the process was paused.
    private static let turnGapMax = Duration.milliseconds(400)

    init(_ disks: NodeDiskRegistry, _ violations: ViolationLog) {
        self.disks = disks
        self.violations = violations
    }

    /// Checks the quorum invariants against the current state of one node.
    ///
    /// - Parameter voters: Called only when new records are committed.
    /// - Returns: True if this is the first observation of the term's leader.
    func observe(
        _ status: NodeQuorumStatus, of incarnation: InvariantChecker.Incarnation, at now: Instant,
        voters: () -> [ReplicaKey]
    ) -> Bool {
        checkSteppedDown(status, incarnation, now)
        checkVoterChange(status, incarnation)
        let before = observedStates[incarnation]
        guard
            before?.term != status.term || before?.highWatermark != status.highWatermark
                || status.isLeader && leaders[status.term] != incarnation.node
        else { return false }
        observedStates[incarnation] = ObservedState(
            term: status.term, highWatermark: status.highWatermark, isLeader: status.isLeader)
        if let before { checkMonotonicity(before, status, incarnation) }
        let isNewLeader = status.isLeader && checkLeader(status, incarnation)
        if let end = status.highWatermark, end != before?.highWatermark {
            // A leader may commit and step down in the same event loop iteration.
            let term =
                status.isLeader ? status.term : before.flatMap { $0.isLeader ? $0.term : nil }
            if let term, end > committed.end {
                commit(upTo: end, in: term, by: incarnation, voters())
            }
            checkMatch(incarnation, from: before?.highWatermark ?? .zero, to: end)
        }
        return isNewLeader
    }

    /// Resets the checker's copy of the committed metadata log after a quorum recovery. The log continues at `offset`,
    /// which is the end offset of the recovered snapshot.
    func restart(at offset: Offset) {
        (committed, committedVoters) = (CommittedLog(), nil)
        (committed.start, committed.unseenEnd) = (offset, offset)
    }

    private func checkSteppedDown(
        _ status: NodeQuorumStatus, _ incarnation: InvariantChecker.Incarnation, _ now: Instant
    ) {
        let timeoutExtension = max(timeoutExtensions[incarnation] ?? .zero, status.timeoutExtension)
        timeoutExtensions[incarnation] = status.isLeader ? timeoutExtension : nil
        guard status.isLeader, let newest = leaders.keys.max(), newest > status.term,
            !disks.isHanging(incarnation.node)
        else {
            replaced[incarnation] = nil
            return
        }
        guard var period = replaced[incarnation], now - period.last <= Self.turnGapMax else {
            replaced[incarnation] = RunningPeriod(since: now, last: now)
            return
        }
        period.last = now
        replaced[incarnation] = period
        guard now - period.since > Self.stepDownTimeout + timeoutExtension * 3 / 2 else { return }
        violations.report(
            .oldLeadersStepDown,
            "node \(incarnation.node.rawValue) still leads term \(status.term.rawValue), and term "
                + "\(newest.rawValue) has a leader")
    }

    private func checkVoterChange(
        _ status: NodeQuorumStatus, _ incarnation: InvariantChecker.Incarnation
    ) {
        if status.votersOffset >= status.logEnd {
            violations.report(
                .votersAreOfTheLog,
                "node \(incarnation.node.rawValue) uses the voter set at \(status.votersOffset.rawValue), "
                    + "but its log ends at \(status.logEnd.rawValue)")
        }
        let before = voterSets.updateValue(status.votersOffset, forKey: incarnation)
        guard let before, status.isLeader, status.votersOffset > before else { return }
        if status.votersOffset >= status.highWatermark ?? .zero {
            onVoterSetAppended(incarnation.node)
        }
        guard before >= status.highWatermark ?? .zero else { return }
        violations.report(
            .votersChangeOneByOne,
            "leader \(incarnation.node.rawValue) appended voters at \(status.votersOffset.rawValue), but those "
                + "at \(before.rawValue) are not committed")
    }

    private func checkMonotonicity(
        _ before: ObservedState, _ status: NodeQuorumStatus,
        _ incarnation: InvariantChecker.Incarnation
    ) {
        if status.term < before.term {
            violations.report(
                .quorumNeverGoesBack,
                "node \(incarnation.node.rawValue): the term fell from \(before.term.rawValue) to "
                    + "\(status.term.rawValue)")
        }
        if let end = before.highWatermark, (status.highWatermark ?? .zero) < end {
            violations.report(
                .quorumNeverGoesBack,
                "node \(incarnation.node.rawValue): the high watermark fell from \(end.rawValue) to "
                    + "\(status.highWatermark?.rawValue ?? -1)")
        }
    }

    private func checkLeader(
        _ status: NodeQuorumStatus, _ incarnation: InvariantChecker.Incarnation
    ) -> Bool {
        if let known = leaders[status.term] {
            if known != incarnation.node {
                violations.report(
                    .oneLeaderPerTerm,
                    "term \(status.term.rawValue) has two leaders, \(known.rawValue) and "
                        + "\(incarnation.node.rawValue)")
            }
            return false
        }
        leaders[status.term] = incarnation.node
        guard let log = disks.log(of: incarnation.node, in: Self.path, .visible) else {
            return true
        }
        let end = committed.end(through: LeaderEpoch(status.term.rawValue))
        if let difference = committed.difference(from: log, in: .zero..<end) {
            violations.report(
                .quorumLeaderIsComplete,
                "leader \(incarnation.node.rawValue) of term \(status.term.rawValue): \(difference)"
            )
        }
        return true
    }

    private func commit(
        upTo end: Offset, in term: Term, by incarnation: InvariantChecker.Incarnation,
        _ voters: [ReplicaKey]
    ) {
        guard let log = disks.log(of: incarnation.node, in: Self.path, .visible) else { return }
        let from = committed.end
        committed.append(log.fingerprints(in: from..<end), in: LeaderEpoch(term.rawValue))
        let batches = log.batches(in: from..<end)
        onCommit(batches)
        for batch in batches { committedVoters = Self.voters(in: batch) ?? committedVoters }
        // The latest voter set applies whether or not it is committed (KIP-853). The leader may have appended a new set
        // in this event loop iteration, before or after the commit, so a majority of either set is accepted.
        let sets = [committedVoters ?? voters, voters]
        let holders = sets.map { self.holders(of: from..<end, among: $0) }
        if let epoch = committed.lastEpoch, epoch.rawValue != term.rawValue {
            violations.report(
                .quorumCommitsItsTerm,
                "node \(incarnation.node.rawValue) commits up to \(end.rawValue) in term "
                    + "\(term.rawValue); the last committed record is from term \(epoch.rawValue)")
        }
        guard zip(sets, holders).allSatisfy({ $1.count <= $0.count / 2 }) else { return }
        violations.report(
            .quorumCommitsOnMajority,
            "[\(from.rawValue), \(end.rawValue)) of node \(incarnation.node.rawValue) is durable only on "
                + "\(holders[0].map { "\($0)" }) of the voters \(sets[0].map { "\($0)" })")
    }

    /// Returns the voters that have the offsets in `range` durably on disk. A voter whose disk was replaced after it
    /// replicated the range counts, because a quorum tolerates the loss of a minority of disks. A copy under a
    /// different directory id does not count.
    private func holders(of range: Range<Offset>, among voters: [ReplicaKey]) -> [ReplicaKey] {
        voters.filter { voter in
            let log =
                voter.directoryID == .zero
                ? disks.log(of: voter.id, in: Self.path, .durable)
                : disks.durableLog(of: voter.id, voter.directoryID, in: Self.path)
            return log.map { committed.difference(from: $0, in: range) == nil } ?? false
        }
    }

    /// Returns the last voter set in `batch`, or nil if the batch has none.
    private static func voters(in batch: RecordBatchView) -> [ReplicaKey]? {
        guard batch.isControl else { return nil }
        do {
            let sets = try batch.controlRecords().filter { $0.type == .kraftVoters }
            guard let last = sets.last else { return nil }
            var reader = ByteReader(last.value)
            return try VotersRecord(from: &reader, version: 0).voters.map {
                ReplicaKey(BrokerID($0.voterID), DirectoryID($0.voterDirectoryID))
            }
        } catch {
            preconditionFailure("cannot decode a committed voter set: \(error)")
        }
    }

    private func checkMatch(
        _ incarnation: InvariantChecker.Incarnation, from: Offset, to end: Offset
    ) {
        guard from < end, let log = disks.log(of: incarnation.node, in: Self.path, .visible) else {
            return
        }
        if end > committed.end {
            violations.report(
                .quorumLogsMatch,
                "node \(incarnation.node.rawValue) has high watermark \(end.rawValue), but the committed end is "
                    + "\(committed.end.rawValue)")
        }
        if let difference = committed.difference(from: log, in: from..<end) {
            violations.report(.quorumLogsMatch, "node \(incarnation.node.rawValue): \(difference)")
        }
    }
}
