import Model
import TestSupport
import Testing

@testable import Raft

@Suite("TimeoutBackoff")
struct TimeoutBackoffTests {
    private static let step = Duration.milliseconds(300)

    /// Reports `count` failed rounds to `backoff`, `gap` apart. Returns its timeout extension in milliseconds after
    /// each one.
    private func fail(_ backoff: inout TimeoutBackoff, count: Int, every gap: Duration) -> [Int64] {
        (0..<count).map { round in
            backoff.roundFailed(now: .zero + gap * round, step: Self.step)
            return backoff.timeoutExtension.inMilliseconds
        }
    }

    @Test
    func `the Raft timeout backoff starts doubling at the third failed election, up to a limit`() {
        var backoff = TimeoutBackoff()
        #expect(
            fail(&backoff, count: 11, every: .seconds(20))
                == [0, 0, 300, 600, 1_200, 2_400, 4_800, 9_600, 19_200, 30_000, 30_000])
    }

    @Test func `the Raft timeout backoff stays short after several elections in quick succession`()
    {
        var backoff = TimeoutBackoff()
        #expect(fail(&backoff, count: 11, every: .milliseconds(100)).last == 500)
    }

    @Test func `the Raft timeout backoff resets after a series of fast fetches`() {
        var backoff = TimeoutBackoff()
        _ = fail(&backoff, count: 6, every: .seconds(20))
        for _ in 0..<7 { backoff.fetchCompleted(delay: .zero) }
        #expect(backoff.timeoutExtension > .zero)
        backoff.fetchCompleted(delay: .zero)
        #expect(backoff.timeoutExtension == .zero)
    }

    @Test func `Raft timeouts are extended after two slow fsyncs but not after one`() {
        var backoff = TimeoutBackoff()
        backoff.syncCompleted(in: .seconds(8))
        #expect(backoff.timeoutExtension == .zero)
        backoff.syncCompleted(in: .milliseconds(550))
        #expect(backoff.timeoutExtension == .seconds(2))
        for _ in 0..<7 { backoff.syncCompleted(in: .milliseconds(1)) }
        #expect(backoff.timeoutExtension == .zero)
    }

    @Test(arguments: [false, true])
    func `a Raft request timeout doubles only if the timed-out request was transmitted`(
        isTransmitted: Bool
    ) {
        var requests = PeerRequestManager()
        let peer = Raft.Peer.replica(BrokerID(2))
        _ = requests.requestSent(.features, to: peer, now: .zero, timeout: .seconds(1))
        if isTransmitted { requests.requestProgressed(peer, at: .zero) }
        let now = Instant.zero + .seconds(1)
        #expect(requests.removeTimedOutRequests(now: now).count == 1)
        _ = requests.requestSent(.features, to: peer, now: now, timeout: .seconds(1))
        #expect(requests.nextDeadline(after: now) - now == .seconds(isTransmitted ? 2 : 1))
    }
}
