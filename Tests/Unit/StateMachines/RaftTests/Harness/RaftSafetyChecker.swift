import Model
import Raft
import Testing

/// A checker of the Raft safety invariants throughout a test. Each failure message starts with an invariant label, such
/// as Q1, which is explained in the comment of the method that checks it.
struct RaftSafetyChecker {
    /// All entries that any node has ever committed.
    private(set) var committed: [TestLogEntry] = []
    private var leaders: [Term: BrokerID] = [:]
    private var votes: [BrokerID: [Term: BrokerID]] = [:]
    private(set) var conflicts = 0
    var seed: UInt64 = 0
    private(set) var elections = 0
    private(set) var changes = 0
    private var wiped: [TestRaftNode] = []
    var transitions: Set<String> = []

    mutating func started(_ node: TestRaftNode) {}
    mutating func crashed(_ node: TestRaftNode) {}

    /// Checks that the persisted term never decreases (Q8) and that a node persists at most one vote per term (Q7).
    mutating func persisted(_ state: ElectionState, over before: ElectionState, by id: BrokerID) {
        #expect(state.term >= before.term, "Q8: the persisted term decreased")
        guard let voted = state.voted else { return }
        vote(of: id, for: voted.id, in: state.term)
    }

    private mutating func vote(of id: BrokerID, for candidate: BrokerID, in term: Term) {
        let known = votes[id, default: [:]][term]
        #expect(known == nil || known == candidate, "Q7: \(id) voted twice in \(term)")
        votes[id, default: [:]][term] = candidate
    }

    /// Records that a node's disk was wiped. Its replacement has the same id but does not inherit its votes. The old
    /// disk still counts towards earlier commits, because a quorum tolerates the loss of a minority of disks.
    mutating func wiped(_ node: TestRaftNode) {
        votes[node.id] = nil
        wiped.append(node)
    }

    /// Checks that a voter set change affects at most one voter, starts after the previous change is committed, and
    /// starts after the leader has committed an entry in its term (Q10).
    mutating func proposed(_ set: VoterSet, by node: TestRaftNode) {
        guard let before = node.raft?.voters else { return }
        changes += 1
        let isUpgrade = before.voters.contains { $0.key.directoryID == .zero }
        let added = set.voters.filter {
            isUpgrade ? before[$0.key.id] == nil : !before.contains($0.key)
        }
        let removed = before.voters.filter {
            isUpgrade ? set[$0.key.id] == nil : !set.contains($0.key)
        }
        #expect(added.count + removed.count <= 1, "Q10: sets that differ by more than one voter")
        let hasUncommittedChange = node.disk.entries.dropFirst(node.highWatermark).contains {
            $0.kind == .voters
        }
        #expect(!hasUncommittedChange, "Q10: two changes at once")
        #expect(
            node.raft?.hasCommittedInTerm == true, "Q10: a change before the term is committed")
    }

    mutating func replied(_ response: Raft.Response, to index: Int) {}

    /// Checks that each term has at most one leader (Q1).
    mutating func observedLeadership(_ leadership: LeaderAndTerm, node: BrokerID) {
        guard let leader = leadership.leader else { return }
        let known = leaders[leadership.term]
        #expect(known == nil || known == leader, "Q1: two leaders in \(leadership.term)")
        leaders[leadership.term] = leader
    }

    /// Checks that a new leader has all committed entries (Q3).
    mutating func elected(_ node: TestRaftNode, in term: Term) {
        elections += 1
        #expect(
            Array(node.disk.entries.prefix(committed.count)) == committed,
            "Q3: leader \(node.id) of \(term) lacks committed entries")
    }

    /// Checks that truncation removes no committed entry (Q9).
    func truncated(_ node: TestRaftNode, to end: Int) {
        #expect(end >= node.highWatermark, "Q9: committed entries were truncated")
    }

    /// Checks a high watermark advance: committed prefixes agree (Q2), a majority has the entries on disk (Q4), the
    /// high watermark increases (Q6), and a leader commits an entry of its own term (Q11).
    mutating func advanced(_ nodes: inout [TestRaftNode], _ index: Int, to end: Int) {
        #expect(end > nodes[index].highWatermark, "Q6: the high watermark decreased")
        nodes[index].highWatermark = end
        let prefix = nodes[index].disk.entries.prefix(end)
        let common = min(end, committed.count)
        #expect(prefix.prefix(common).elementsEqual(committed.prefix(common)), "Q2: divergence")
        guard end > committed.count else { return }
        committed = Array(prefix)
        let voters = nodes[index].raft?.voters
        let holders = (nodes + wiped).count { node in
            voters?.contains(ReplicaKey(node.id, node.configuration.directoryID)) == true
                && node.disk.durable >= end
                && node.disk.entries.prefix(end).elementsEqual(prefix)
        }
        #expect(
            holders >= voters?.majority ?? 0,
            "Q4: committed without a majority on disk, seed \(seed)")
        if let raft = nodes[index].raft, raft.isLeader {
            #expect(
                prefix.last?.term == raft.term.rawValue,
                "Q11: committed an earlier term's entry directly")
        }
    }

    mutating func reported(_ report: Raft.DiagnosticEvent) {
        switch report {
        case .roleChanged(from: let from, to: let to, _): transitions.insert("\(from) \(to)")
        case .quorumLost: break
        case .conflictingLeaders, .truncationBelowHighWatermark, .snapshotBelowHighWatermark:
            conflicts += 1
            Issue.record("\(report)")
        }
    }

    /// Checks that every running node, including observers, still has its committed entries (Q2).
    func verify(_ nodes: [TestRaftNode]) {
        for node in nodes where node.highWatermark > 0 && node.raft != nil {
            let common = min(node.highWatermark, committed.count)
            guard node.highWatermark <= committed.count else {
                Issue.record("a high watermark exceeds the committed log")
                return
            }
            if node.disk.entries.count < common
                || node.disk.entries[common - 1] != committed[common - 1]
            {
                Issue.record("Q2: \(node.id) lost committed entries")
            }
        }
    }
}
