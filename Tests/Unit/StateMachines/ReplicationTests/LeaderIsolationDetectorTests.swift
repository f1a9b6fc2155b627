import Model
import TestSupport
import Testing

@testable import Replication

@Suite("Leader isolation")
struct LeaderIsolationTests {
    /// A detector with a timeout of one second and followers 2 and 3, which is evaluated every 100 ms.
    private struct Leader {
        var detector = LeaderIsolationDetector(timeout: .seconds(1), timeoutMax: .seconds(3))
        var now = Instant.zero + .seconds(100)
        var successors: Set<BrokerID> = [2, 3]

        mutating func run(milliseconds: Int, hasLease: Bool, fetching: [BrokerID] = []) {
            for _ in 0..<milliseconds / 100 {
                now = now + .milliseconds(100)
                for follower in fetching { detector.followerFetched(follower, now: now) }
                detector.evaluate(hasLease: hasLease, now: now) { [successors] in successors }
            }
        }
    }

    @Test
    func `a partition leader is not reported as isolated while its controller lease is valid`() {
        var leader = Leader()
        leader.run(milliseconds: 10_000, hasLease: true)
        #expect(leader.detector.status.isEmpty)
    }

    @Test
    func
        `a partition leader whose lease expired is not reported as isolated while followers fetch`()
    {
        var leader = Leader()
        leader.run(milliseconds: 60_000, hasLease: false, fetching: [2, 3])
        #expect(leader.detector.status.isEmpty)
    }

    @Test
    func
        `a leader whose lease expired reports a follower as unreachable once its fetches time out`()
    {
        var leader = Leader()
        leader.run(milliseconds: 1_000, hasLease: false, fetching: [3])
        #expect(leader.detector.status.isEmpty)
        leader.run(milliseconds: 100, hasLease: false, fetching: [3])
        #expect(leader.detector.status.unreachable == [2])
        leader.run(milliseconds: 100, hasLease: true)
        #expect(leader.detector.status.isEmpty)
    }

    @Test
    func
        `a silent follower counts as disconnected, not unreachable, if its connection closed recently`()
    {
        var leader = Leader()
        leader.detector.followerDisconnected(2, now: leader.now)
        leader.run(milliseconds: 10_000, hasLease: true)
        leader.detector.followerDisconnected(3, now: leader.now)
        leader.run(milliseconds: 60_000, hasLease: false)
        #expect(leader.detector.status.unreachable == [2])
        #expect(leader.detector.status.disconnected == [3])
    }

    @Test func `a follower that fetches after closing a connection can become unreachable`() {
        var leader = Leader()
        leader.detector.followerDisconnected(2, now: leader.now)
        leader.detector.followerDisconnected(3, now: leader.now)
        leader.run(milliseconds: 100, hasLease: true)
        #expect(leader.detector.status.awaitingFetch == [2, 3])
        leader.run(milliseconds: 100, hasLease: true, fetching: [2])
        #expect(leader.detector.status.awaitingFetch == [3])
        leader.run(milliseconds: 2_000, hasLease: false)
        #expect(leader.detector.status.unreachable == [2])
        #expect(leader.detector.status.disconnected == [3])
    }

    @Test
    func
        `the leader isolation timeout doubles after each false alarm and resets after a stable minute`()
    {
        var leader = Leader()
        for expected in [2, 3, 3] {
            leader.run(milliseconds: 4_000, hasLease: false)
            #expect(leader.detector.status.unreachable == [2, 3])
            leader.run(milliseconds: 100, hasLease: false, fetching: [2, 3])
            #expect(leader.detector.timeout == .seconds(expected))
        }
        leader.run(milliseconds: 59_000, hasLease: true)
        #expect(leader.detector.timeout == .seconds(3))
        leader.run(milliseconds: 2_000, hasLease: true)
        #expect(leader.detector.timeout == .seconds(1))
    }

    @Test func `the leader isolation timeout does not increase if the leader was really replaced`()
    {
        var leader = Leader()
        leader.run(milliseconds: 4_000, hasLease: false)
        leader.successors = []
        leader.run(milliseconds: 100, hasLease: true)
        #expect(leader.detector.status.isEmpty)
        #expect(leader.detector.timeout == .seconds(1))
    }

    @Test
    func
        `the leader isolation timeout resets if the leader learns of its replacement after the alarm`()
    {
        var leader = Leader()
        leader.run(milliseconds: 4_000, hasLease: false)
        leader.run(milliseconds: 500, hasLease: true, fetching: [2, 3])
        #expect(leader.detector.timeout == .seconds(2))
        leader.successors = []
        leader.run(milliseconds: 100, hasLease: true)
        #expect(leader.detector.timeout == .seconds(1))
    }
}
