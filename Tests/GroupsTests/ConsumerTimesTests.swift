import Model
import Testing

@testable import Groups
@testable import Metadata

@Suite("Consumer group timing")
struct ConsumerTimesTests {
    private func play(
        _ settings: GroupSettings = GroupSettings(), own: [(String, String)] = []
    ) throws -> Play {
        var image = try Play.image([("t", 6), ("u", 2)])
        for (name, value) in own { try Play.set(name, value, in: &image) }
        return Play(settings, image: image)
    }

    // MARK: Assignment interval (KIP-1263)

    @Test func `joins within the assignment interval share one target and get short heartbeats`()
        throws
    {
        let play = try play()
        var (one, two, three) = (Consumer(id: "1"), Consumer(id: "2"), Consumer(id: "3"))
        // The first member is assigned immediately.
        play.beat(&one)
        #expect(one.owned.count == 6)
        play.pass(.milliseconds(400))
        play.beat(&two)
        #expect((two.epoch, two.owned.count) == (one.epoch, 0))
        #expect(two.interval == .milliseconds(600) + GroupShard.targetSlack)
        #expect(play.shard.describeConsumer("g")?.state == "Assigning")
        play.beat(&three)
        play.beat(&one)
        #expect(one.owned.count == 6)
        // One target covers both new members, once the previous target is a second old.
        play.pass(.milliseconds(599))
        #expect(play.shard.describeConsumer("g")?.targetEpoch == 1)
        play.pass(.milliseconds(1))
        #expect(play.shard.describeConsumer("g")?.targetEpoch == 3)
        for _ in 0..<2 {
            play.beat(&one)
            play.beat(&two)
            play.beat(&three)
        }
        #expect([one, two, three].map(\.owned.count) == [2, 2, 2])
        #expect(two.interval == .seconds(5))
    }

    @Test func `a member that waits for a revocation gets a shortened heartbeat interval`() throws {
        let play = try play(own: [("consumer.assignment.interval.ms", "0")])
        var (one, two) = (Consumer(id: "1"), Consumer(id: "2"))
        play.beat(&one)
        play.beat(&two)
        #expect(two.owned.isEmpty)
        #expect(two.interval == GroupShard.releaseWait)
        // The owner keeps the normal interval. It heartbeats once to learn of the revocation and once to confirm it.
        #expect(one.interval == .seconds(5))
        play.beat(&one)
        play.beat(&two)
        #expect(two.interval == GroupShard.releaseWait)
        play.beat(&one)
        play.beat(&two)
        #expect([one, two].map(\.owned.count) == [3, 3])
        #expect([one, two].map(\.interval) == [.seconds(5), .seconds(5)])
    }

    @Test func `the first member of a group that became empty is assigned immediately`() throws {
        let play = try play()
        var (one, two) = (Consumer(id: "1"), Consumer(id: "2"))
        play.beat(&one)
        play.beat(&two)
        for id in ["1", "2"] {
            var leaving = Consumer(id: Identifier(id), epoch: ConsumerMember.leaveEpoch)
            play.beat(&leaving)
        }
        play.pass(.seconds(2))
        #expect(play.shard.describeConsumer("g")?.state == "Empty")
        // The next member to join is the first again and skips the assignment interval.
        var three = Consumer(id: "3")
        play.beat(&three)
        #expect(three.owned.count == 6)
    }

    @Test func `the assignment interval still applies after a coordinator failover`() throws {
        let play = try play()
        var (one, two) = (Consumer(id: "1"), Consumer(id: "2"))
        play.beat(&one)
        play.beat(&two)
        let next = play.successor()
        #expect(next.shard.describeConsumer("g")?.targetEpoch == 1)
        next.pass(.seconds(1))
        #expect(next.shard.describeConsumer("g")?.targetEpoch == 2)
    }

    @Test func `the next heartbeat retries a target assignment whose write failed`() throws {
        let play = try play()
        var (one, two) = (Consumer(id: "1"), Consumer(id: "2"))
        play.beat(&one)
        play.beat(&two)
        play.failure = .coordinatorNotAvailable
        play.pass(.seconds(2))
        play.failure = nil
        play.beat(&one)
        #expect(play.shard.describeConsumer("g")?.targetEpoch == 2)
    }

    @Test func `the assignment interval is skipped when the wall clock moves backwards`() throws {
        let play = try play()
        var (one, two) = (Consumer(id: "1"), Consumer(id: "2"))
        play.beat(&one)
        play.clockOffset = .seconds(-3_600)
        play.beat(&two)
        #expect(play.shard.describeConsumer("g")?.targetEpoch == 2)
    }

    // MARK: Per-group overrides (KIP-848)

    @Test func `a consumer group's timing overrides replace the broker defaults`() throws {
        var settings = GroupSettings()
        settings.consumer.sessionBounds = .seconds(30)...(.seconds(60))
        settings.consumer.heartbeatBounds = .seconds(1)...(.seconds(15))
        let play = try play(
            settings,
            own: [
                ("consumer.session.timeout.ms", "50000"),
                ("consumer.heartbeat.interval.ms", "2000"),
                ("consumer.assignment.interval.ms", "0"),
            ])
        var (one, two) = (Consumer(id: "1"), Consumer(id: "2"))
        play.beat(&one)
        #expect(one.interval == .seconds(2))
        play.beat(&two)
        #expect(play.shard.describeConsumer("g")?.targetEpoch == 2)
        play.pass(.seconds(49))
        #expect(play.shard.describeConsumer("g")?.members.count == 2)
        play.pass(.seconds(1))
        #expect(play.shard.describeConsumer("g")?.members.count == 0)
    }

    @Test func `a consumer group's timing overrides are clamped to the broker's current bounds`()
        throws
    {
        var settings = GroupSettings()
        settings.consumer.sessionBounds = .seconds(30)...(.seconds(60))
        settings.consumer.heartbeatBounds = .seconds(1)...(.seconds(15))
        settings.consumer.assignmentBounds = .zero...(.seconds(15))
        let play = try play(
            settings,
            own: [
                ("consumer.session.timeout.ms", "5"),
                ("consumer.heartbeat.interval.ms", "70000"),
                ("consumer.assignment.interval.ms", "60000"),
            ])
        var (one, two) = (Consumer(id: "1"), Consumer(id: "2"))
        play.beat(&one)
        #expect(one.interval == .seconds(15))
        play.beat(&two)
        play.pass(.seconds(15))
        #expect(play.shard.describeConsumer("g")?.targetEpoch == 2)
        play.pass(.seconds(14))
        #expect(play.shard.describeConsumer("g")?.members.count == 2)
        play.pass(.seconds(1))
        #expect(play.shard.describeConsumer("g")?.members.count == 0)
    }
}
