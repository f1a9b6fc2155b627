import Model
import Raft
import TestSupport
import Testing

/// Tests for a controller that knows the leader's id but not its address, because it restarted after a disk replacement
/// and before it fetched the voter set.
@Suite("Leader with an unknown address")
struct LeaderAddressTests {
    @Test
    func
        `a Raft replica emits another leadership change event when it learns the leader's address`()
    {
        let configuration = Raft.Configuration(
            clusterID: "c", id: 2, directoryID: DirectoryID(UUID(high: 2, low: 2)),
            isController: true,
            bootstrapServers: [QuorumAddress(host: "n1", port: 9_093)],
            listeners: ["CONTROLLER"])
        let now = Instant(nanoseconds: 1_000_000_000)
        var raft = Raft(
            configuration: configuration,
            stored: ElectionState(term: 3, leader: 1, voted: nil),
            log: RaftLogState(configuredVoters: .empty), now: now, seed: 1)
        var effects: [Raft.Effect] = []
        raft.start(now: now, &effects)
        let leadershipChange = Raft.Effect.leadershipChanged(LeaderAndTerm(leader: 1, term: 3))
        #expect(effects.contains(leadershipChange))
        #expect(raft.leaderAddress == nil)

        effects = []
        let address = QuorumAddress(host: "n1", port: 9_093)
        let begin = Raft.Request.BeginEpochRequest(
            term: 3, leader: 1, voter: ReplicaKey(2, configuration.directoryID),
            endpoints: [.init(listener: "CONTROLLER", address: address)])
        raft.requestReceived(
            .beginEpoch(begin), token: Raft.RequestToken(1), clusterID: "c", now: now,
            wallTime: Timestamp(0), &effects)
        #expect(raft.leaderAddress == address)
        #expect(effects.contains(leadershipChange))

        // A repeated request does not report the leader again.
        effects = []
        raft.requestReceived(
            .beginEpoch(begin), token: Raft.RequestToken(2), clusterID: "c", now: now,
            wallTime: Timestamp(0), &effects)
        #expect(!effects.contains(leadershipChange))
    }
}
