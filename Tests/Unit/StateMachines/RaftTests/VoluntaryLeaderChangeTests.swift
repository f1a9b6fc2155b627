import Model
import Raft
import TestSupport
import Testing

/// Tests for quorum leader changes that no timeout caused. The new leader must then honor the broker leases that the
/// previous leader granted.
@Suite("Detecting a voluntary leader change")
struct VoluntaryLeaderChangeTests {
    private static let now = Instant(nanoseconds: 1_000_000_000)

    private static func key(_ number: Int32) -> ReplicaKey {
        ReplicaKey(BrokerID(number), DirectoryID(UUID(high: UInt64(number), low: 1)))
    }

    private static func endpoints(_ number: Int32) -> [VoterSet.Endpoint] {
        let address = QuorumAddress(host: "n\(number)", port: 9_093)
        return [.init(listener: "CONTROLLER", address: address)]
    }

    /// Starts voter 2 of three, with a persisted state of term 1 and leader 3.
    private static func voter(_ effects: inout [Raft.Effect]) -> Raft {
        let voters = VoterSet(
            [1, 2, 3].map { VoterSet.Voter(key($0), endpoints: endpoints($0)) })
        var raft = Raft(
            configuration: Raft.Configuration(
                clusterID: "c", id: 2, directoryID: key(2).directoryID, isController: true,
                staticVoters: voters, endpoints: endpoints(2), listeners: ["CONTROLLER"]),
            stored: ElectionState(term: 1, leader: 3, voted: nil),
            log: RaftLogState(configuredVoters: voters), now: now, seed: 1)
        raft.start(now: now, &effects)
        return raft
    }

    /// Runs an election in which all voters except `silent` grant their votes and all other requests fail. Returns the
    /// time at which `raft` becomes leader.
    private static func elect(
        _ raft: inout Raft, silent: BrokerID, from start: Instant, _ effects: inout [Raft.Effect]
    ) -> Instant {
        var now = start
        while !raft.isLeader, now < start + .seconds(10) {
            let due = effects
            effects = []
            for case .send(let id, .replica(let peer), _, let request) in due {
                if case .vote(let vote) = request, peer != silent {
                    let response = Raft.Response.VoteResponse(
                        knownLeader: .init(term: vote.term, leader: nil), isGranted: true)
                    raft.responseReceived(.vote(response), to: id, now: now, &effects)
                } else {
                    raft.requestFailed(id, now: now, &effects)
                }
            }
            guard effects.isEmpty else { continue }
            now = raft.nextDeadline(after: now)
            raft.deadlineReached(now: now, &effects)
        }
        return now
    }

    @Test
    func `a voter records when the leader resigned even if EndQuorumEpoch is its first contact`() {
        var effects: [Raft.Effect] = []
        var raft = Self.voter(&effects)
        let end = Raft.Request.EndEpochRequest(
            term: 5, leader: 1, successors: [Self.key(2), Self.key(3)],
            endpoints: Self.endpoints(1))
        let resigned = Self.now + .milliseconds(10)
        raft.requestReceived(
            .endEpoch(end), token: Raft.RequestToken(1), clusterID: "c", now: resigned,
            wallTime: Timestamp(0), &effects)
        let elected = Self.elect(&raft, silent: 1, from: resigned + .milliseconds(3), &effects)
        #expect(elected < resigned + .milliseconds(100))
        #expect(raft.isLeader)
        #expect(raft.predecessorSteppedDownAt == resigned)
    }

    @Test(arguments: [(silent: BrokerID(1), hasSteppedDown: true), (3, false)])
    func `a previous leader that votes for its successor is treated as having resigned`(
        silent: BrokerID, hasSteppedDown: Bool
    ) {
        var effects: [Raft.Effect] = []
        var raft = Self.voter(&effects)
        let elected = Self.elect(&raft, silent: silent, from: Self.now, &effects)
        #expect(raft.isLeader)
        #expect(raft.predecessorSteppedDownAt == (hasSteppedDown ? elected : nil))
    }
}
