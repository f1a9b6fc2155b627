import Metadata
import Model
import TestSupport
import Testing

@testable import Controller

@Suite("Brokers that fail at the same time")
struct JointFailureTests {
    /// Starts three brokers with one partition whose `min.insync.replicas` is 1.
    private func fixture() throws -> ControllerFixture {
        var fixture = ControllerFixture(elr: true)
        try fixture.start([1, 2, 3])
        try fixture.create("t", [[1, 2, 3]], configs: [("min.insync.replicas", "1")])
        return fixture
    }

    private func restart(_ broker: BrokerID, in fixture: inout ControllerFixture) -> ErrorCode? {
        let previous = fixture.image.broker(broker)?.epoch ?? .none
        let request = fixture.request(broker, incarnation: 2, previousEpoch: previous)
        return rejection { try fixture.register(request) }
    }

    private func failOver(_ fixture: inout ControllerFixture) {
        fixture.controller.resign()
        fixture.append(fixture.controller.becomeActive(term: 2, now: fixture.now, bootstrap: []))
    }

    @Test(arguments: [1, 2, 3] as [BrokerID])
    func `any replica can lead after the sessions of the whole ISR expire shortly after each other`(
        survivor: BrokerID
    ) throws {
        var fixture = try fixture()
        _ = try fixture.advanceTime(.milliseconds(100), alive: [2, 3])
        _ = try fixture.advanceTime(.milliseconds(100), alive: [3])
        #expect(try fixture.advanceTime(.seconds(2)) == [.fencedTogether([1, 2, 3])])
        try fixture.heartbeat(survivor)
        #expect(fixture.partition("t")?.leader == survivor)
        #expect(fixture.partition("t")?.recoveryState == .recovered)
        #expect(fixture.violations == [])
    }

    @Test func `restarted brokers do not leave the ISR to a broker that has not returned`() throws {
        var fixture = try fixture()
        failOver(&fixture)
        #expect(
            [1, 2].map { restart($0, in: &fixture) } == [.brokerNotAvailable, .brokerNotAvailable])
        _ = try fixture.advanceTime(.milliseconds(500))
        #expect(restart(2, in: &fixture) == nil)
        try fixture.heartbeat(2)
        #expect(fixture.partition("t")?.leader == 2)
    }

    @Test func `a heartbeat of another ISR member ends the wait, and that member leads alone`()
        throws
    {
        var fixture = try fixture()
        failOver(&fixture)
        fixture.controller.previousControllerLost(1, since: fixture.now, now: fixture.now)
        #expect(try fixture.advanceTime(.milliseconds(300)) == [])
        #expect(try fixture.advanceTime(.milliseconds(100), alive: [3]) == [.fenced(1)])
        #expect(restart(2, in: &fixture) == nil)
        #expect(fixture.partition("t")?.line == "leader 3 isr 3")
    }

    @Test func `the wait for silent brokers with extended sessions is limited`() throws {
        var fixture = try fixture()
        failOver(&fixture)
        fixture.controller.recordActivationLatency(.seconds(5), now: fixture.now)
        fixture.controller.connectionLost(by: 1, wasClosed: true, now: fixture.now)
        #expect(try fixture.advanceTime(.milliseconds(2_200)) == [])
        #expect(try fixture.advanceTime(.milliseconds(100)) == [.fenced(1)])
    }
}
