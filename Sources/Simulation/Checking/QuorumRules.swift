internal import Broker
internal import Bytes
internal import InternalRecords
internal import Model
internal import Records

/// The invariants of the metadata quorum, checked against the state and the disk of each node.
final class QuorumRules {
    private static let path = "\(SimulatedNode.dataDirectory)/__cluster_metadata-0"

    private struct Known {
        var term: Term
        var highWatermark: Offset?
        var isLeader: Bool
    }

    private let violations: Violations
    private let disks: NodeDisks
    private(set) var leaders: [Term: BrokerID] = [:]
    private var committed = CommittedLog()
    /// The latest committed voter set, or nil while the voters are configured statically.
    private var committedVoters: [ReplicaKey]?
    /// Called with each committed batch, once and in order.
    var whenCommitted: ([RecordBatchView]) -> Void = { _ in }
    /// Called when a leader has appended a voter set that is not yet committed.
    var whenVotersAreWritten: (BrokerID) -> Void = { _ in }
    private var lives: [Checker.Life: Known] = [:]
    /// The log offset of the voter set that each incarnation currently uses.
    private var voterSets: [Checker.Life: Offset] = [:]
    /// For each superseded leader, the period for which it has been running without a pause.
    private var replaced: [Checker.Life: Awake] = [:]

    /// The largest timeout extension of each leader since it was elected.
    private var extensions: [Checker.Life: Duration] = [:]

    private struct Awake {
        var since: Instant
        var last: Instant
    }

    /// How long a superseded leader may keep leading: 1.5 fetch timeouts plus half a second.
    private static let steppingDownMax = Duration.seconds(2)
    /// A longer gap between two turns means that the process was paused.
    private static let sleepMax = Duration.milliseconds(400)

    init(_ disks: NodeDisks, _ violations: Violations) {
        self.disks = disks
        self.violations = violations
    }

    /// - Parameter voters: Called only when new records are committed.
    /// - Returns: True if this is the first observation of the term's leader.
    func observe(
        _ facts: QuorumFacts, of life: Checker.Life, at now: Instant, voters: () -> [ReplicaKey]
    ) -> Bool {
        checkSteppedDown(facts, life, now)
        checkVoterChange(facts, life)
        let before = lives[life]
        guard
            before?.term != facts.term || before?.highWatermark != facts.highWatermark
                || facts.isLeader && leaders[facts.term] != life.node
        else { return false }
        lives[life] = Known(
            term: facts.term, highWatermark: facts.highWatermark, isLeader: facts.isLeader)
        if let before { checkForward(before, facts, life) }
        let isNewLeader = facts.isLeader && checkLeader(facts, life)
        if let end = facts.highWatermark, end != before?.highWatermark {
            // A leader may commit and step down in the same turn.
            let term = facts.isLeader ? facts.term : before.flatMap { $0.isLeader ? $0.term : nil }
            if let term, end > committed.end { commit(upTo: end, in: term, by: life, voters()) }
            checkMatch(life, from: before?.highWatermark ?? .zero, to: end)
        }
        return isNewLeader
    }

    private func checkSteppedDown(_ facts: QuorumFacts, _ life: Checker.Life, _ now: Instant) {
        let timeoutExtension = max(extensions[life] ?? .zero, facts.timeoutExtension)
        extensions[life] = facts.isLeader ? timeoutExtension : nil
        guard facts.isLeader, let newest = leaders.keys.max(), newest > facts.term,
            !disks.isHanging(life.node)
        else {
            replaced[life] = nil
            return
        }
        guard var awake = replaced[life], now - awake.last <= Self.sleepMax else {
            replaced[life] = Awake(since: now, last: now)
            return
        }
        awake.last = now
        replaced[life] = awake
        guard now - awake.since > Self.steppingDownMax + timeoutExtension * 3 / 2 else { return }
        violations.report(
            .oldLeadersStepDown,
            "node \(life.node.rawValue) still leads term \(facts.term.rawValue), and term "
                + "\(newest.rawValue) has a leader")
    }

    private func checkVoterChange(_ facts: QuorumFacts, _ life: Checker.Life) {
        if facts.votersOffset >= facts.logEnd {
            violations.report(
                .votersAreOfTheLog,
                "node \(life.node.rawValue) uses the voter set at \(facts.votersOffset.rawValue), "
                    + "but its log ends at \(facts.logEnd.rawValue)")
        }
        let before = voterSets.updateValue(facts.votersOffset, forKey: life)
        guard let before, facts.isLeader, facts.votersOffset > before else { return }
        if facts.votersOffset >= facts.highWatermark ?? .zero { whenVotersAreWritten(life.node) }
        guard before >= facts.highWatermark ?? .zero else { return }
        violations.report(
            .votersChangeOneByOne,
            "leader \(life.node.rawValue) writes voters at \(facts.votersOffset.rawValue), and those "
                + "at \(before.rawValue) are not committed")
    }

    private func checkForward(_ before: Known, _ facts: QuorumFacts, _ life: Checker.Life) {
        if facts.term < before.term {
            violations.report(
                .quorumNeverGoesBack,
                "node \(life.node.rawValue): the term fell from \(before.term.rawValue) to "
                    + "\(facts.term.rawValue)")
        }
        if let end = before.highWatermark, (facts.highWatermark ?? .zero) < end {
            violations.report(
                .quorumNeverGoesBack,
                "node \(life.node.rawValue): the high watermark fell from \(end.rawValue) to "
                    + "\(facts.highWatermark?.rawValue ?? -1)")
        }
    }

    private func checkLeader(_ facts: QuorumFacts, _ life: Checker.Life) -> Bool {
        if let known = leaders[facts.term] {
            if known != life.node {
                violations.report(
                    .oneLeaderPerTerm,
                    "term \(facts.term.rawValue) has two leaders, \(known.rawValue) and "
                        + "\(life.node.rawValue)")
            }
            return false
        }
        leaders[facts.term] = life.node
        guard let log = disks.log(of: life.node, in: Self.path, .seen) else { return true }
        let end = committed.end(through: LeaderEpoch(facts.term.rawValue))
        if let difference = committed.difference(from: log, in: .zero..<end) {
            violations.report(
                .quorumLeaderIsComplete,
                "leader \(life.node.rawValue) of term \(facts.term.rawValue): \(difference)")
        }
        return true
    }

    private func commit(
        upTo end: Offset, in term: Term, by life: Checker.Life, _ voters: [ReplicaKey]
    ) {
        guard let log = disks.log(of: life.node, in: Self.path, .seen) else { return }
        let from = committed.end
        committed.append(log.prints(in: from..<end), in: LeaderEpoch(term.rawValue))
        let batches = log.batches(in: from..<end)
        whenCommitted(batches)
        for batch in batches { committedVoters = Self.voters(in: batch) ?? committedVoters }
        // The latest voter set applies whether or not it is committed (KIP-853). The leader may have appended a new set
        // in this turn, before or after the commit, so a majority of either set is accepted.
        let sets = [committedVoters ?? voters, voters]
        let holders = sets.map { self.holders(of: from..<end, among: $0) }
        if let epoch = committed.lastEpoch, epoch.rawValue != term.rawValue {
            violations.report(
                .quorumCommitsItsTerm,
                "node \(life.node.rawValue) commits up to \(end.rawValue) in term "
                    + "\(term.rawValue); the last committed record is from term \(epoch.rawValue)")
        }
        guard zip(sets, holders).allSatisfy({ $1.count <= $0.count / 2 }) else { return }
        violations.report(
            .quorumCommitsOnMajority,
            "[\(from.rawValue), \(end.rawValue)) of node \(life.node.rawValue) is durable only on "
                + "\(holders[0].map { "\($0)" }) of the voters \(sets[0].map { "\($0)" })")
    }

    /// Returns the voters that durably hold `range`. A voter whose disk was replaced after it replicated the range
    /// counts, because a quorum tolerates the loss of a minority of disks. A copy under a different directory id does
    /// not count.
    private func holders(of range: Range<Offset>, among voters: [ReplicaKey]) -> [ReplicaKey] {
        voters.filter { voter in
            let log =
                voter.directoryID == .unassigned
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

    private func checkMatch(_ life: Checker.Life, from: Offset, to end: Offset) {
        guard from < end, let log = disks.log(of: life.node, in: Self.path, .seen) else { return }
        if end > committed.end {
            violations.report(
                .quorumLogsMatch,
                "node \(life.node.rawValue) has high watermark \(end.rawValue), but the committed end is "
                    + "\(committed.end.rawValue)")
        }
        if let difference = committed.difference(from: log, in: from..<end) {
            violations.report(.quorumLogsMatch, "node \(life.node.rawValue): \(difference)")
        }
    }
}
