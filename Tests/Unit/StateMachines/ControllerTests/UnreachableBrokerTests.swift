import Metadata
import Model
import TestSupport
import Testing

@testable import Controller

@Suite("Brokers that send heartbeats but accept no connections")
struct UnreachableBrokerTests {
    /// A link from one broker to the broker port of another broker.
    private typealias Link = (from: BrokerID, to: BrokerID)

    /// Starts `brokers`, and creates the topics t0, t1, … with one partition for each replica list in `assignments`.
    private static func fixture(_ brokers: [BrokerID] = [1, 2, 3], _ assignments: [[BrokerID]])
        throws -> ControllerFixture
    {
        var fixture = ControllerFixture(elr: true)
        try fixture.start(brokers)
        for (index, replicas) in assignments.enumerated() {
            try fixture.create(Identifier("t\(index)"), [replicas])
        }
        return fixture
    }

    /// Sends a heartbeat from each of `senders`, with reports in which only the `failed` links are unreachable.
    /// Returns the brokers whose response marks them as unreachable.
    @discardableResult
    private func report(
        _ failed: [Link], from senders: [BrokerID] = [1, 2, 3], to fixture: inout ControllerFixture
    ) throws -> [BrokerID] {
        var unreachable: [BrokerID] = []
        for sender in senders {
            fixture.now = fixture.now + .milliseconds(400)
            var heartbeat = BrokerHeartbeat(
                broker: sender, epoch: try #require(fixture.image.broker(sender)).epoch,
                metadataOffset: fixture.nextOffset - 1)
            for peer in fixture.image.allBrokers.map(\.id) where peer != sender {
                let hasFailed = failed.contains { $0.from == sender && $0.to == peer }
                heartbeat.peers[peer] = hasFailed ? .unreachable : .reachable
            }
            let result = try fixture.controller.heartbeat(heartbeat, now: fixture.now)
            if fixture.applyResult(result).isUnreachable { unreachable.append(sender) }
        }
        return unreachable
    }

    @Test func `an unreachable broker loses its leaderships but stays in the ISR`() throws {
        var fixture = try Self.fixture([1, 2, 3], [[1, 2, 3], [1, 3], [1]])
        try report([(2, 1), (3, 1)], to: &fixture)
        #expect(try report([(2, 1), (3, 1)], to: &fixture) == [1])
        let leaders = ["t0", "t1", "t2"].map { fixture.partition(Identifier($0))?.leader }
        #expect(leaders == [2, 3, 1])
        #expect(fixture.partition("t0")?.isr == [1, 2, 3])
    }

    @Test
    func `a preferred leader election skips an unreachable broker until it is reachable again`()
        throws
    {
        var fixture = try Self.fixture([1, 2, 3], [[1, 2, 3]])
        try report([(2, 1), (3, 1)], to: &fixture)
        let rejected = fixture.applyResult(
            fixture.controller.electLeaders(of: nil, isUnclean: false))
        #expect(rejected.map { $0.error?.code } == [.preferredLeaderNotAvailable])
        try report([], to: &fixture)
        fixture.applyResult(fixture.controller.electLeaders(of: nil, isUnclean: false))
        #expect(fixture.partition("t0")?.leader == 1)
    }

    @Test func `an unreachable broker is elected if it is the last in-sync replica`() throws {
        var fixture = try Self.fixture([1, 2, 3], [[2, 1]])
        try report([(2, 1), (3, 1)], to: &fixture)
        try fixture.heartbeat(2, fence: true)
        #expect(fixture.partition("t0")?.leader == 1)
    }

    @Test func `a leader that can neither be reached nor reach its successor leaves the ISR`()
        throws
    {
        var fixture = try Self.fixture([1, 2, 3], [[1, 2, 3]])
        try report([(2, 1), (3, 1), (1, 2), (1, 3)], to: &fixture)
        #expect(fixture.partition("t0")?.leader == 2)
        #expect(fixture.partition("t0")?.isr == [2, 3])
    }

    @Test
    func `leadership stays when one follower cannot connect or the followers reach no broker`()
        throws
    {
        let faults: [[Link]] = [[(2, 1)], [(2, 1), (2, 3)], [(2, 1), (2, 3), (3, 1), (3, 2)]]
        for failed in faults {
            var fixture = try Self.fixture([1, 2, 3], [[1, 2, 3], [1, 2]])
            try report(failed, to: &fixture)
            #expect(try report(failed, to: &fixture) == [])
            #expect(
                fixture.partition("t0")?.leader == 1 && fixture.partition("t1")?.leader == 1)
        }
    }

    @Test func `a new controller waits for the reports of all brokers before it moves leadership`()
        throws
    {
        var fixture = try Self.fixture([1, 2, 3], [[1, 2, 3]])
        fixture.controller.resign()
        fixture.append(fixture.controller.becomeActive(term: 2, now: fixture.now, bootstrap: []))
        try report([(2, 1)], from: [2, 1, 2, 1], to: &fixture)
        #expect(fixture.partition("t0")?.leader == 1)
    }

    @Test func `with two brokers leadership moves only if the opposite direction works`() throws {
        var fixture = try Self.fixture([1, 2], [[1, 2]])
        try report([(2, 1), (1, 2)], from: [1, 2, 1, 2], to: &fixture)
        #expect(fixture.partition("t0")?.leader == 1)
        try report([(2, 1)], from: [1, 2, 1], to: &fixture)
        #expect(fixture.partition("t0")?.leader == 2)
    }
}
