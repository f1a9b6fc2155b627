import Bytes
import Controller
import Model
import TestSupport
import Testing
import Wire
import WireMessages

@testable import ClusterMembership

@Suite("The probes of other brokers")
struct PeerProbeScheduleTests {
    private static func peer(_ id: BrokerID, epoch: Int64 = 1) -> PeerProbeSchedule.Peer {
        PeerProbeSchedule.Peer(id: id, epoch: BrokerEpoch(epoch))
    }

    /// Runs `ticks` ticks in which every probe of broker 2 ends at once, and returns the result after each tick.
    private func run(_ schedule: inout PeerProbeSchedule, ticks: Int, succeeds: Bool)
        -> [PeerReachability?]
    {
        var results: [PeerReachability?] = []
        for _ in 0..<ticks {
            for peer in schedule.tick(peers: [Self.peer(2)]) {
                schedule.probeEnded(peer, hasSucceeded: succeeds)
            }
            results.append(schedule.results[2])
        }
        return results
    }

    @Test
    func `a peer is unreachable after the timeout and reachable after three successful probes`() {
        var schedule = PeerProbeSchedule(timeout: .seconds(6))
        let failing = run(&schedule, ticks: 7, succeeds: false)
        #expect(failing.suffix(2) == [.undecided, .unreachable])
        let recovering = run(&schedule, ticks: 7, succeeds: true)
        #expect(recovering.suffix(2) == [.unreachable, .reachable])
    }

    @Test func `a peer that accepts the connection but responds late is not unreachable`() {
        var schedule = PeerProbeSchedule(timeout: .seconds(6))
        let peer = Self.peer(2)
        _ = schedule.tick(peers: [peer])
        for _ in 0..<30 { _ = schedule.tick(peers: [peer], waiting: [peer]) }
        #expect(schedule.results[2] == .undecided && schedule.failingPeers == [2])
        schedule.probeEnded(peer, hasSucceeded: true)
        let failing = run(&schedule, ticks: 7, succeeds: false)
        #expect(failing.suffix(2) == [.undecided, .unreachable])
    }

    @Test func `a peer counts as failing from the timeout until its first successful probe`() {
        var schedule = PeerProbeSchedule(timeout: .seconds(6))
        var counts: [Int] = []
        for (ticks, succeeds) in [(6, false), (1, false), (1, true)] {
            _ = run(&schedule, ticks: ticks, succeeds: succeeds)
            counts.append(schedule.failingPeers.count)
        }
        #expect(counts == [0, 1, 0])
    }

    @Test func `the results for a peer are discarded when the peer registers again`() {
        var schedule = PeerProbeSchedule(timeout: .seconds(6))
        let failing = run(&schedule, ticks: 7, succeeds: false)
        #expect(failing.last == .unreachable)
        let probed = schedule.tick(peers: [Self.peer(2, epoch: 9)])
        #expect(probed == [Self.peer(2, epoch: 9)])
        #expect(schedule.results[2] != .unreachable)
    }

    @Test func `a broker probes the four brokers that follow it in the cyclic order of IDs`() {
        let brokers = (1...7).map { Self.peer(BrokerID(Int32($0))) }
        #expect(PeerProbeSchedule.peers(of: 5, among: brokers).map(\.id) == [6, 7, 1, 2])
    }

    @Test func `a heartbeat reports the known results of at most four peers`() {
        var request = BrokerHeartbeatRequest()
        request.peerReachability = [2: .unreachable, 3: .reachable]
        #expect(request.peerReachability == [2: .unreachable, 3: .reachable])
        request.peers = (1...6).map { .init(brokerID: $0, reachabilityCode: $0 == 1 ? 99 : 0) }
        #expect(request.peerReachability.keys.sorted() == [2, 3, 4])
    }

    @Test func `metadata counts as current only when the controller's offset has been applied`() {
        var freshness = MetadataFreshness()
        let (first, second) = (Instant.zero + .seconds(1), Instant.zero + .seconds(2))
        freshness.heartbeatSucceeded(sentAt: first, committed: 10, applied: 5)
        freshness.heartbeatSucceeded(sentAt: second, committed: 20, applied: 5)
        #expect(freshness.currentAsOf == nil)
        freshness.offsetApplied(10)
        #expect(freshness.currentAsOf == first)
    }
}
