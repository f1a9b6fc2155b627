import Metadata
import Model
import TestSupport
import Testing

@testable import Controller

@Suite("Broker sessions with slow heartbeats")
struct SlowBrokerTests {
    private func isFenced(_ cluster: ControllerFixture) -> Bool {
        cluster.image.broker(1)?.isFenced == true
    }

    @Test func `a broker session does not expire while its heartbeat response waits for a commit`()
        throws
    {
        var cluster = ControllerFixture()
        try cluster.start([1])
        cluster.controller.heartbeatResponseDelayed(to: 1)
        _ = try cluster.advanceTime(.seconds(10))
        #expect(!isFenced(cluster))
        cluster.controller.delayedHeartbeatResponseSent(to: 1, now: cluster.now)
        _ = try cluster.advanceTime(.milliseconds(1_900))
        #expect(!isFenced(cluster))
        _ = try cluster.advanceTime(.milliseconds(200))
        #expect(isFenced(cluster))
    }

    @Test
    func
        `a broker is fenced when its connection closes, even while its heartbeat response is delayed`()
        throws
    {
        var cluster = ControllerFixture()
        try cluster.start([1])
        cluster.controller.heartbeatResponseDelayed(to: 1)
        cluster.controller.connectionLost(by: 1, wasClosed: true, now: cluster.now)
        _ = try cluster.advanceTime(.milliseconds(400))
        #expect(isFenced(cluster))
    }

    @Test
    func `a broker's session timeout grows after a late heartbeat and shrinks after timely ones`()
        throws
    {
        var cluster = ControllerFixture()
        try cluster.start([1])
        _ = try cluster.advanceTime(.seconds(3))
        #expect(isFenced(cluster))
        for _ in 0..<5 {
            try cluster.heartbeat(1)
            _ = try cluster.advanceTime(.seconds(3))
            #expect(!isFenced(cluster))
        }
        for _ in 0..<10 {
            try cluster.heartbeat(1)
            _ = try cluster.advanceTime(.milliseconds(200))
        }
        _ = try cluster.advanceTime(.seconds(2))
        #expect(isFenced(cluster))
    }
}
