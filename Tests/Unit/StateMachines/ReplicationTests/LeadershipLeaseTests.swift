import Model
import Testing

@testable import Replication

/// Returns the instant that is `count` milliseconds after the start of the test.
private func ms(_ count: Int64) -> Instant { Instant(nanoseconds: count * 1_000_000) }

@Suite("LeadershipLease")
struct LeadershipLeaseTests {
    private func lease(
        longest: Duration = .seconds(2), confirmationAgeMax: Duration = .milliseconds(500)
    ) -> LeadershipLease {
        LeadershipLease(
            LeadershipLease.Timeouts(
                longest: longest, quorumFetchTimeout: .seconds(1),
                confirmationAgeMax: confirmationAgeMax,
                heartbeatInterval: .milliseconds(200), connectionGrace: .milliseconds(300),
                activationGrace: .milliseconds(500)))
    }

    /// Returns a lease that was renewed by a heartbeat every 200 ms, the last one sent at 1000 ms.
    private func held() -> LeadershipLease {
        var it = lease()
        for sent in stride(from: Int64(0), through: 1_000, by: 200) {
            it.heartbeatSucceeded(sentAt: ms(sent))
        }
        return it
    }

    @Test func `a broker has no leadership lease before its first heartbeat response`() {
        #expect(!lease().isHeld(at: ms(0)))
    }

    @Test
    func `the leadership lease is measured from when the last acknowledged heartbeat was sent`() {
        let it = held()
        #expect(it.isHeld(at: ms(1_999)))
        #expect(!it.isHeld(at: ms(2_000)))
    }

    @Test func `the leadership lease never exceeds the maximum that the controller assumes`() {
        var it = lease(longest: .milliseconds(600))
        it.heartbeatSucceeded(sentAt: ms(0))
        #expect(it.expiry == ms(600))
    }

    @Test
    func
        `the leadership lease is shorter if a replaced controller could still respond to heartbeats`()
    {
        // The deposed controller responds for 1.5 s. Its successor is elected after 1 s and fences 0.5 s later.
        var it = lease(confirmationAgeMax: .milliseconds(1_500))
        it.heartbeatSucceeded(sentAt: ms(0))
        #expect(it.expiry == ms(400))
    }

    @Test
    func
        `losing the heartbeat connection cuts the leadership lease to half the fencing grace period`()
    {
        var it = held()
        it.connectionLost(at: ms(1_050))
        #expect(it.expiry == ms(1_200))
        // Failed reconnects change nothing, because only the first disconnect counts.
        it.connectionLost(at: ms(1_100))
        #expect(it.expiry == ms(1_200))
    }

    @Test func `a heartbeat response on a new connection renews the leadership lease`() {
        var it = held()
        it.connectionLost(at: ms(1_050))
        it.heartbeatSucceeded(sentAt: ms(1_070))
        #expect(it.expiry == ms(2_070))
        it.connectionLost(at: ms(1_500))
        #expect(it.expiry == ms(1_650))
    }

    @Test
    func
        `if the controller is down, the leadership lease lasts for a new controller's grace period`()
    {
        var it = held()
        it.connectionLost(at: ms(1_050))
        it.controllerIsDown()
        #expect(it.expiry == ms(1_550))
        it.controllerIsDown()
        #expect(it.expiry == ms(1_550))
    }

    @Test
    func
        `a disconnect or controller change never extends the leadership lease past its granted expiry`()
    {
        var it = held()
        it.connectionLost(at: ms(1_900))
        it.controllerIsDown()
        #expect(it.expiry == ms(2_000))
        it = held()
        it.controllerIsDown()
        #expect(it.expiry == ms(2_000))
        it.controllerChanged(at: ms(1_950))
        #expect(it.expiry == ms(2_000))
    }

    @Test func `a controller change prolongs the wait for the lease once, but not the lease`() {
        var it = held()
        it.handoverObserved(at: ms(1_100))
        it.handoverObserved(at: ms(5_000))
        #expect(it.handoverDeadline == ms(11_100) && it.expiry == ms(2_000))
        it.heartbeatSucceeded(sentAt: ms(5_000))
        #expect(it.handoverDeadline == nil)
    }

    @Test func `the leadership lease ends before a new controller can fence the broker`() {
        var it = held()
        it.controllerChanged(at: ms(1_100))
        #expect(it.expiry == ms(1_400))
        // Learning that the old controller is down does not extend the lease afterwards.
        it.connectionLost(at: ms(1_110))
        it.controllerIsDown()
        #expect(it.expiry == ms(1_400))
        it.heartbeatSucceeded(sentAt: ms(1_200))
        #expect(it.expiry == ms(2_200))
    }

    @Test
    func
        `the leadership lease ends immediately when the broker is fenced or loses its registration`()
    {
        var it = held()
        it.revoke()
        #expect(!it.isHeld(at: ms(1_000)))
        it.connectionLost(at: ms(1_000))
        it.controllerIsDown()
        #expect(!it.isHeld(at: ms(1_000)))
    }
}
