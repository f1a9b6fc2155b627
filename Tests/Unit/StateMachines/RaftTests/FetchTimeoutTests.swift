import Model
import Raft
import TestSupport
import Testing

/// Tests of a follower that must give up its leader.
@Suite("A follower's fetch timeout")
struct FetchTimeoutTests {
    private func receiveBeginEpoch(
        _ raft: inout Raft, now: Instant, _ effects: inout [Raft.Effect]
    ) {
        let begin = Raft.Request.BeginEpochRequest(
            term: Term(5), leader: 2, voter: raft.key, endpoints: TestQuorum.voter(2).endpoints)
        raft.requestReceived(
            .beginEpoch(begin), token: Raft.RequestToken(1), clusterID: nil, now: now,
            wallTime: Timestamp(0), &effects)
    }

    /// Node 1 is the sole voter of a recovered quorum. The former voters have elected node 2 among themselves.
    @Test
    func `a voter replaces a leader that lacks committed records and repeats BeginQuorumEpoch`()
        throws
    {
        var quorum = TestQuorum(voters: 1, seed: 1)
        quorum.start(0)
        quorum.finishSync(0)
        var raft = try #require(quorum.nodes[0].raft)
        try #require(raft.hasCommittedInTerm)
        let divergence = Raft.Response.FetchResponse(
            knownLeader: .init(term: Term(5), leader: 2), highWatermark: .zero, logStart: .zero,
            outcome: .diverging(OffsetAndEpoch(offset: .zero, epoch: .zero)))
        var effects: [Raft.Effect] = []
        for round in 1...20 {
            let now = quorum.now + .milliseconds(200 * round)
            receiveBeginEpoch(&raft, now: now, &effects)
            if raft.isLeader { break }
            for case .send(let id, _, _, .fetch) in exchange(&effects, with: []) {
                raft.responseReceived(.fetch(divergence), to: id, now: now, &effects)
            }
        }
        #expect(raft.isLeader && raft.term == Term(6))
    }

    @Test(arguments: [(500, false), (1_500, true)])
    func `a voter with a hung application grants pre-votes after its fetch timeout`(
        silenceMs: Int, isGranted: Bool
    ) throws {
        var quorum = TestQuorum(voters: 3, seed: 1)
        quorum.start(0)
        var raft = try #require(quorum.nodes[0].raft)
        var effects: [Raft.Effect] = []
        receiveBeginEpoch(&raft, now: quorum.now, &effects)
        raft.setApplicationHung(true, now: quorum.now, &effects)
        let now = quorum.now + .milliseconds(silenceMs)
        raft.deadlineReached(now: now, &effects)
        let preVote = Raft.Request.VoteRequest(
            term: Term(5), candidate: quorum.key(2), voter: raft.key, position: raft.log.position,
            isPreVote: true)
        raft.requestReceived(
            .vote(preVote), token: Raft.RequestToken(2), clusterID: nil, now: now,
            wallTime: Timestamp(0), &effects)
        var responses: [Bool] = []
        for case .reply(_, .vote(let response)) in effects { responses.append(response.isGranted) }
        #expect(responses == [isGranted])
    }
}
