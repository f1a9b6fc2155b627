import Model
import Testing

@testable import Groups
@testable import Metadata

@Suite("Offloaded target assignment of consumer groups (KIP-1263)")
struct OffloadedAssignmentTests {
    /// Creates a group coordinator fixture. By default, every group is large enough for its assignment computation to
    /// be offloaded.
    private func fixture(
        interval: Duration = .zero, offloadMin: Int = 0, own: String? = nil
    ) throws -> GroupCoordinatorFixture {
        var settings = GroupSettings()
        settings.consumer.assignmentInterval = interval
        settings.consumer.offloadThreshold = offloadMin
        var image = try GroupCoordinatorFixture.image([("t", 6)])
        if let own {
            try GroupCoordinatorFixture.set("consumer.assignor.offload.enable", own, in: &image)
        }
        return GroupCoordinatorFixture(settings, image: image)
    }

    private func state(_ fixture: GroupCoordinatorFixture) -> String? {
        fixture.shard.describeConsumer("g")?.state
    }
    private func epochs(_ fixture: GroupCoordinatorFixture) -> [Int32]? {
        fixture.shard.describeConsumer("g").map { [$0.epoch, $0.targetEpoch] }
    }

    /// Repeats heartbeats and target assignment computations for enough rounds that the group converges.
    private func settle(_ fixture: GroupCoordinatorFixture, _ members: inout [FakeConsumer]) {
        for _ in 0..<6 {
            for index in members.indices { fixture.sendHeartbeat(&members[index]) }
            fixture.beginTargets()
            fixture.endTargets()
        }
    }

    @Test
    func
        `a background assignment starts once the new group epoch is written and applies when done`()
        throws
    {
        let fixture = try fixture()
        var one = FakeConsumer(id: "1")
        fixture.sendHeartbeat(&one)
        #expect((one.error, one.epoch, one.owned.count) == (.none, 1, 0))
        #expect(one.interval == GroupCoordinatorShard.assignmentDelayMargin)
        #expect(state(fixture) == "Assigning")
        #expect(fixture.beginTargets() == 1)
        fixture.endTargets()
        #expect(epochs(fixture) == [2, 2])
        fixture.sendHeartbeat(&one)
        #expect((one.epoch, one.owned.count) == (2, 6))
        #expect(state(fixture) == "Stable")
    }

    @Test func `a group has at most one background assignment in progress`() throws {
        let fixture = try fixture()
        var members = [FakeConsumer(id: "1"), FakeConsumer(id: "2")]
        fixture.sendHeartbeat(&members[0])
        #expect(fixture.beginTargets() == 1)
        fixture.sendHeartbeat(&members[1])
        fixture.sendHeartbeat(&members[1])
        #expect(fixture.beginTargets() == 0)
        fixture.endTargets()
        // The second member joined during the first computation, so another one follows.
        #expect(epochs(fixture) == [3, 2])
        #expect(fixture.beginTargets() == 1)
        fixture.endTargets()
        #expect(epochs(fixture) == [3, 3])
        settle(fixture, &members)
        #expect(members.map(\.owned.count) == [3, 3])
    }

    @Test
    func
        `if a member leaves during a background assignment, the next one reassigns its partitions`()
        throws
    {
        let fixture = try fixture()
        var members = [FakeConsumer(id: "1"), FakeConsumer(id: "2"), FakeConsumer(id: "3")]
        settle(fixture, &members)
        #expect(members.map(\.owned.count) == [2, 2, 2])
        var four = FakeConsumer(id: "4")
        fixture.sendHeartbeat(&four)
        #expect(fixture.beginTargets() == 1)
        var leaving = FakeConsumer(id: "2", epoch: MemberEpoch.leave)
        fixture.sendHeartbeat(&leaving)
        fixture.endTargets()
        let described = try #require(fixture.shard.describeConsumer("g"))
        #expect([described.epoch, described.targetEpoch] == [6, 5])
        #expect(described.members.map(\.id) == ["1", "3", "4"])
        #expect(described.members.reduce(0) { $0 + $1.target.count } < 6)
        var left = [members[0], members[2], four]
        fixture.beginTargets()
        fixture.endTargets()
        settle(fixture, &left)
        #expect(left.map(\.owned.count) == [2, 2, 2])
        #expect(state(fixture) == "Stable")
    }

    @Test
    func
        `a member that unsubscribes during a background assignment gets no partitions of that topic`()
        throws
    {
        let fixture = try fixture()
        fixture.shard.image = try GroupCoordinatorFixture.image([("t", 6), ("u", 2)])
        var members = [FakeConsumer(id: "1")]
        settle(fixture, &members)
        var two = FakeConsumer(id: "2")
        fixture.sendHeartbeat(&two)
        #expect(fixture.beginTargets() == 1)
        fixture.sendHeartbeat(&two, topics: ["u"])
        fixture.endTargets()
        fixture.sendHeartbeat(&members[0])
        fixture.sendHeartbeat(&members[0])
        fixture.sendHeartbeat(&two)
        let described = try #require(fixture.shard.describeConsumer("g"))
        #expect(described.members.map(\.target.count) == [3, 3])
        #expect((two.owned.count, two.epoch) == (0, 3))
        members.append(two)
        fixture.beginTargets()
        fixture.endTargets()
        settle(fixture, &members)
        #expect(members.map(\.owned.count) == [6, 2])
    }

    @Test
    func
        `a static member that rejoins during a background assignment gets it under its new member ID`()
        throws
    {
        let fixture = try fixture()
        var members = [FakeConsumer(id: "1", instance: "i"), FakeConsumer(id: "2")]
        settle(fixture, &members)
        var third = FakeConsumer(id: "3")
        fixture.sendHeartbeat(&third)
        #expect(fixture.beginTargets() == 1)
        var away = FakeConsumer(id: "1", instance: "i", epoch: MemberEpoch.temporaryLeave)
        fixture.sendHeartbeat(&away)
        var back = FakeConsumer(id: "1b", instance: "i")
        fixture.sendHeartbeat(&back)
        fixture.endTargets()
        #expect(epochs(fixture) == [4, 4])
        let described = try #require(fixture.shard.describeConsumer("g"))
        #expect(described.members.map(\.target.count) == [2, 2, 2])
        var all = [back, members[1], third]
        settle(fixture, &all)
        #expect(all.map(\.owned.count) == [2, 2, 2])
    }

    @Test func `a background assignment is discarded if its group was deleted and recreated`()
        throws
    {
        let fixture = try fixture()
        var one = FakeConsumer(id: "1")
        fixture.sendHeartbeat(&one)
        fixture.beginTargets()
        var leaving = FakeConsumer(id: "1", epoch: MemberEpoch.leave)
        fixture.sendHeartbeat(&leaving)
        let deletion = fixture.submit { $0.delete("g", $1, now: $2, time: $3) }
        #expect(fixture.replies[deletion] == .error(.none))
        var two = FakeConsumer(id: "2")
        fixture.sendHeartbeat(&two)
        let before = fixture.log
        fixture.endTargets()
        #expect(fixture.log == before)
        #expect(fixture.beginTargets() == 1)
        fixture.endTargets()
        #expect(epochs(fixture) == [2, 2])
    }

    @Test
    func `a background assignment is discarded if a newer one was computed on the event loop`()
        throws
    {
        let fixture = try fixture()
        var members = [FakeConsumer(id: "1"), FakeConsumer(id: "2")]
        fixture.sendHeartbeat(&members[0])
        fixture.beginTargets()
        fixture.shard.settings.consumer.isOffloadEnabled = false
        fixture.sendHeartbeat(&members[1])
        #expect(epochs(fixture) == [3, 3])
        let before = fixture.log
        fixture.endTargets()
        #expect(fixture.log == before)
        settle(fixture, &members)
        #expect(members.map(\.owned.count) == [3, 3])
    }

    @Test func `a background assignment is recomputed immediately if all its members have left`()
        throws
    {
        let fixture = try fixture(interval: .seconds(1))
        var one = FakeConsumer(id: "1")
        fixture.sendHeartbeat(&one)
        fixture.beginTargets()
        var two = FakeConsumer(id: "2")
        fixture.sendHeartbeat(&two)
        var leaving = FakeConsumer(id: "1", epoch: MemberEpoch.leave)
        fixture.sendHeartbeat(&leaving)
        #expect(fixture.beginTargets() == 0)
        fixture.endTargets()
        #expect(fixture.beginTargets() == 1)
        fixture.endTargets()
        #expect(fixture.shard.describeConsumer("g")?.members.map(\.target.count) == [6])
    }

    @Test func `a background assignment is retried after it is rejected or its write fails`() throws
    {
        let fixture = try fixture()
        var one = FakeConsumer(id: "1")
        fixture.sendHeartbeat(&one)
        fixture.beginTargets()
        for task in fixture.tasks { fixture.shard.cancelTargetTask(task) }
        fixture.tasks = []
        fixture.sendHeartbeat(&one)
        #expect(fixture.beginTargets() == 1)
        fixture.failure = .coordinatorNotAvailable
        fixture.endTargets()
        fixture.failure = nil
        #expect(state(fixture) == "Assigning")
        fixture.sendHeartbeat(&one)
        #expect(fixture.beginTargets() == 1)
        fixture.endTargets()
        #expect(epochs(fixture) == [2, 2])
    }

    @Test
    func `a new group coordinator restarts a background assignment that a failover interrupted`()
        throws
    {
        let fixture = try fixture()
        var one = FakeConsumer(id: "1")
        fixture.sendHeartbeat(&one)
        fixture.beginTargets()
        let next = fixture.failOver()
        next.sendHeartbeat(&one)
        #expect(next.beginTargets() == 1)
        next.endTargets()
        #expect(next.shard.describeConsumer("g")?.members.map(\.target.count) == [6])
    }

    @Test func `a background assignment for a very large group is written in several batches`()
        throws
    {
        let count = GroupCoordinatorShard.batchMax + 1
        var log: [GroupCoordinatorFixture.LogEntry] = [
            .record(ConsumerGroupRecordFactory.groupEpochRecord("g", epoch: 2, hash: 0), in: nil)
        ]
        for number in 0..<count {
            var member = ConsumerMember(id: "m\(number)")
            member.topics = ["t"]
            for record in [
                ConsumerGroupRecordFactory.memberRecord("g", member),
                ConsumerGroupRecordFactory.currentAssignmentRecord("g", member),
            ] {
                log.append(.record(record, in: nil))
            }
        }
        var settings = GroupSettings.withoutAssignmentDelay
        settings.consumer.offloadThreshold = 0
        let fixture = GroupCoordinatorFixture(
            settings, loading: log, image: try GroupCoordinatorFixture.image([("t", Int32(count))]))
        fixture.holdsCommits = true
        let task = fixture.shard.beginTargetTask(of: "g")
        fixture.tasks = [try #require(task)]
        fixture.endTargets()
        #expect(fixture.uncommitted.count == 2)
        #expect(epochs(fixture) == [2, 2])
        let described = try #require(fixture.shard.describeConsumer("g"))
        #expect(described.members.allSatisfy { $0.target.count == 1 })
    }

    @Test func `the assignment of an empty group is not computed in the background`() throws {
        let fixture = try fixture()
        var one = FakeConsumer(id: "1")
        fixture.sendHeartbeat(&one)
        fixture.beginTargets()
        fixture.endTargets()
        fixture.sendHeartbeat(&one) { $0.epoch = -1 }
        #expect(fixture.beginTargets() == 0)
        #expect(epochs(fixture) == [3, 2])
    }

    @Test func `a background assignment does not start until the assignment interval has elapsed`()
        throws
    {
        let fixture = try fixture(interval: .seconds(1))
        var members = [FakeConsumer(id: "1"), FakeConsumer(id: "2")]
        fixture.sendHeartbeat(&members[0])
        fixture.beginTargets()
        fixture.endTargets()
        fixture.sendHeartbeat(&members[1])
        #expect(fixture.beginTargets() == 0)
        fixture.advanceTime(.seconds(1))
        #expect(fixture.beginTargets() == 1)
    }

    /// In the first case, the group's size (two members times six partitions) is just below the offload threshold of
    /// 13. In the second case, the group's config disables offloading.
    @Test(arguments: [(13, nil), (0, "false")])
    func
        `the assignor runs on the event loop if the group is small or disables background assignment`(
            _ offloadMin: Int, _ own: String?
        ) throws
    {
        let fixture = try fixture(offloadMin: offloadMin, own: own)
        var members = [FakeConsumer(id: "1"), FakeConsumer(id: "2")]
        for index in members.indices { fixture.sendHeartbeat(&members[index]) }
        #expect(fixture.requestedTargets.isEmpty)
        #expect(epochs(fixture) == [3, 3])
    }

    @Test
    func `a group config can enable background assignment when the broker config disables it`()
        throws
    {
        let fixture = try fixture(own: "true")
        fixture.shard.settings.consumer.isOffloadEnabled = false
        var one = FakeConsumer(id: "1")
        fixture.sendHeartbeat(&one)
        #expect(fixture.requestedTargets == ["g"])
    }
}
