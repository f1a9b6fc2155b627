import Bytes
import Model
import Raft
import TestSupport
import Testing

/// Tests of how brokers search for the quorum leader. When there is no leader, all brokers search at the same time.
@Suite("Leader discovery")
struct LeaderDiscoveryTests {
    @Test func `leader discovery backs off gradually, to at most 160 ms between requests`() {
        var now = Instant(nanoseconds: 1_000_000_000)
        let start = now
        var raft = Raft(
            configuration: Raft.Configuration(
                clusterID: "c", id: 7, directoryID: DirectoryID(UUID(high: 7, low: 7)),
                isController: false, bootstrapServers: [QuorumAddress(host: "n1", port: 9_093)],
                listeners: ["CONTROLLER"]),
            stored: .initial, log: RaftLogState(configuredVoters: .empty), now: now, seed: 1)
        let noLeaderResponse = Raft.Response.FetchResponse(
            error: .fencedLeaderEpoch, knownLeader: .init(term: .zero, leader: nil),
            highWatermark: .none, logStart: .zero, outcome: .records(SharedBytes()))

        var requestTimes: [Duration] = []
        var effects: [Raft.Effect] = []
        raft.start(now: now, &effects)
        while now < start + .seconds(60) {
            let due = effects
            effects = []
            for case .send(let id, _, _, _) in due {
                requestTimes.append(now - start)
                raft.responseReceived(.fetch(noLeaderResponse), to: id, now: now, &effects)
            }
            now = raft.nextDeadline(after: now)
            raft.deadlineReached(now: now, &effects)
        }

        #expect(requestTimes.count > 300 && requestTimes.count < 500)
        for (before, after) in zip(requestTimes, requestTimes.dropFirst()) {
            #expect(after - before <= max(.milliseconds(20), min(.milliseconds(160), before / 16)))
        }
    }
}
