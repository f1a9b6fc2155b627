import Model
import Testing

@testable import Groups
@testable import Metadata

@Suite("Consumer group timing")
struct ConsumerGroupTimingTests {
    private func fixture(
        _ settings: GroupSettings = GroupSettings(), own: [(String, String)] = []
    ) throws -> GroupCoordinatorFixture {
        var image = try GroupCoordinatorFixture.image([("t", 6), ("u", 2)])
        for (name, value) in own { try GroupCoordinatorFixture.set(name, value, in: &image) }
        return GroupCoordinatorFixture(settings, image: image)
    }

    // MARK: Assignment interval (KIP-1263)

    @Test
    func
        `consumers that join within one assignment interval get their partitions in one assignment`()
        throws
    {
        let fixture = try fixture()
        var (one, two, three) = (
            FakeConsumer(id: "1"), FakeConsumer(id: "2"), FakeConsumer(id: "3")
        )
        // The first member is assigned immediately.
        fixture.sendHeartbeat(&one)
        #expect(one.owned.count == 6)
        fixture.advanceTime(.milliseconds(400))
        fixture.sendHeartbeat(&two)
        #expect((two.epoch, two.owned.count) == (one.epoch, 0))
        #expect(two.interval == .milliseconds(600) + GroupCoordinatorShard.assignmentDelayMargin)
        #expect(fixture.shard.describeConsumer("g")?.state == "Assigning")
        fixture.sendHeartbeat(&three)
        fixture.sendHeartbeat(&one)
        #expect(one.owned.count == 6)
        // One target covers both new members, once the previous target is a second old.
        fixture.advanceTime(.milliseconds(599))
        #expect(fixture.shard.describeConsumer("g")?.targetEpoch == 2)
        fixture.advanceTime(.milliseconds(1))
        #expect(fixture.shard.describeConsumer("g")?.targetEpoch == 4)
        for _ in 0..<2 {
            fixture.sendHeartbeat(&one)
            fixture.sendHeartbeat(&two)
            fixture.sendHeartbeat(&three)
        }
        #expect([one, two, three].map(\.owned.count) == [2, 2, 2])
        #expect(two.interval == .seconds(5))
    }

    @Test func `a member that waits for a revocation gets a shortened heartbeat interval`() throws {
        let fixture = try fixture(own: [("consumer.assignment.interval.ms", "0")])
        var (one, two) = (FakeConsumer(id: "1"), FakeConsumer(id: "2"))
        fixture.sendHeartbeat(&one)
        fixture.sendHeartbeat(&two)
        #expect(two.owned.isEmpty)
        #expect(two.interval == GroupCoordinatorShard.shortenedIntervalMin)
        // The owner keeps the normal interval. It heartbeats once to learn of the revocation and once to confirm it.
        #expect(one.interval == .seconds(5))
        fixture.sendHeartbeat(&one)
        fixture.sendHeartbeat(&two)
        #expect(two.interval == GroupCoordinatorShard.shortenedIntervalMin)
        fixture.sendHeartbeat(&one)
        fixture.sendHeartbeat(&two)
        #expect([one, two].map(\.owned.count) == [3, 3])
        #expect([one, two].map(\.interval) == [.seconds(5), .seconds(5)])
    }

    @Test
    func `the first consumer to join a group that became empty gets its partitions immediately`()
        throws
    {
        let fixture = try fixture()
        var (one, two) = (FakeConsumer(id: "1"), FakeConsumer(id: "2"))
        fixture.sendHeartbeat(&one)
        fixture.sendHeartbeat(&two)
        for id in ["1", "2"] {
            var leaving = FakeConsumer(id: Identifier(id), epoch: MemberEpoch.leave)
            fixture.sendHeartbeat(&leaving)
        }
        fixture.advanceTime(.seconds(2))
        #expect(fixture.shard.describeConsumer("g")?.state == "Empty")
        // The next member to join is the first again and skips the assignment interval.
        var three = FakeConsumer(id: "3")
        fixture.sendHeartbeat(&three)
        #expect(three.owned.count == 6)
    }

    @Test func `the assignment interval still applies after a coordinator failover`() throws {
        let fixture = try fixture()
        var (one, two) = (FakeConsumer(id: "1"), FakeConsumer(id: "2"))
        fixture.sendHeartbeat(&one)
        fixture.sendHeartbeat(&two)
        let next = fixture.failOver()
        next.sendHeartbeat(&two)
        #expect(next.shard.describeConsumer("g")?.targetEpoch == 2)
        next.advanceTime(.seconds(1))
        #expect(next.shard.describeConsumer("g")?.targetEpoch == 3)
    }

    @Test
    func `several changes of the subscribed topics bump the epoch once, at the next heartbeat`()
        throws
    {
        let fixture = try fixture()
        var one = FakeConsumer(id: "1")
        fixture.sendHeartbeat(&one)
        fixture.advanceTime(.seconds(1))
        try fixture.change([("t", 7)])
        try fixture.change([("t", 8)])
        #expect(fixture.shard.describeConsumer("g")?.state == "Stable")
        fixture.sendHeartbeat(&one)
        #expect((one.epoch, one.owned.count) == (3, 8))
    }

    @Test func `the next heartbeat retries a target assignment whose write failed`() throws {
        let fixture = try fixture()
        var (one, two) = (FakeConsumer(id: "1"), FakeConsumer(id: "2"))
        fixture.sendHeartbeat(&one)
        fixture.sendHeartbeat(&two)
        fixture.failure = .coordinatorNotAvailable
        fixture.advanceTime(.seconds(2))
        fixture.failure = nil
        fixture.sendHeartbeat(&one)
        #expect(fixture.shard.describeConsumer("g")?.targetEpoch == 3)
    }

    @Test func `the assignment interval is skipped when the wall clock moves backwards`() throws {
        let fixture = try fixture()
        var (one, two) = (FakeConsumer(id: "1"), FakeConsumer(id: "2"))
        fixture.sendHeartbeat(&one)
        fixture.clockOffset = .seconds(-3_600)
        fixture.sendHeartbeat(&two)
        #expect(fixture.shard.describeConsumer("g")?.targetEpoch == 3)
    }

    // MARK: Per-group overrides (KIP-848)

    @Test func `a consumer group's timing overrides replace the broker defaults`() throws {
        var settings = GroupSettings()
        settings.consumer.sessionBounds = .seconds(30)...(.seconds(60))
        settings.consumer.heartbeatBounds = .seconds(1)...(.seconds(15))
        let fixture = try fixture(
            settings,
            own: [
                ("consumer.session.timeout.ms", "50000"),
                ("consumer.heartbeat.interval.ms", "2000"),
                ("consumer.assignment.interval.ms", "0"),
            ])
        var (one, two) = (FakeConsumer(id: "1"), FakeConsumer(id: "2"))
        fixture.sendHeartbeat(&one)
        #expect(one.interval == .seconds(2))
        fixture.sendHeartbeat(&two)
        #expect(fixture.shard.describeConsumer("g")?.targetEpoch == 3)
        fixture.advanceTime(.seconds(49))
        #expect(fixture.shard.describeConsumer("g")?.members.count == 2)
        fixture.advanceTime(.seconds(1))
        #expect(fixture.shard.describeConsumer("g")?.members.count == 0)
    }

    @Test func `a consumer group's timing overrides are clamped to the broker's current bounds`()
        throws
    {
        var settings = GroupSettings()
        settings.consumer.sessionBounds = .seconds(30)...(.seconds(60))
        settings.consumer.heartbeatBounds = .seconds(1)...(.seconds(15))
        settings.consumer.assignmentBounds = .zero...(.seconds(15))
        let fixture = try fixture(
            settings,
            own: [
                ("consumer.session.timeout.ms", "5"),
                ("consumer.heartbeat.interval.ms", "70000"),
                ("consumer.assignment.interval.ms", "60000"),
            ])
        var (one, two) = (FakeConsumer(id: "1"), FakeConsumer(id: "2"))
        fixture.sendHeartbeat(&one)
        #expect(one.interval == .seconds(15))
        fixture.sendHeartbeat(&two)
        fixture.advanceTime(.seconds(15))
        #expect(fixture.shard.describeConsumer("g")?.targetEpoch == 3)
        fixture.advanceTime(.seconds(14))
        #expect(fixture.shard.describeConsumer("g")?.members.count == 2)
        fixture.advanceTime(.seconds(1))
        #expect(fixture.shard.describeConsumer("g")?.members.count == 0)
    }
}
