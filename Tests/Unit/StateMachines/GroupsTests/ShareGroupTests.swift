import Metadata
import Model
import Testing

@testable import Groups

@Suite("Share group (KIP-932)")
struct ShareGroupTests {
    private func fixture(_ settings: GroupSettings = .withoutAssignmentDelay) throws
        -> GroupCoordinatorFixture
    {
        GroupCoordinatorFixture(
            settings, image: try GroupCoordinatorFixture.image([("t", 3), ("u", 2)]))
    }

    @Test func `a share group assigns partitions once their share state is initialized`() throws {
        let fixture = try fixture()
        var one = FakeShareConsumer(id: "one")
        fixture.sendHeartbeat(&one)
        #expect(one.error == .none)
        #expect(one.epoch == 2)
        #expect(one.owned.isEmpty)
        // The share state is initialized immediately, so the next heartbeat returns the assignment.
        fixture.sendHeartbeat(&one)
        #expect(one.epoch == 3)
        #expect(one.owned.count == 3)
        #expect(fixture.shareCoordinator.states["s"]?.count == 3)
        #expect(fixture.shard.describeShare("s")?.state == "Stable")
        #expect(fixture.rebalances.map(\.cause) == [.memberJoined, .topicsChanged])
    }

    @Test func `the heartbeat interval is shortened while share state is being initialized`() throws
    {
        let fixture = try fixture()
        fixture.shareCoordinator.isPaused = true
        var one = FakeShareConsumer(id: "one")
        fixture.sendHeartbeat(&one)
        #expect(one.interval == .milliseconds(250))
        fixture.advanceTime(.seconds(6))
        fixture.sendHeartbeat(&one)
        #expect(one.interval == .seconds(5))
        #expect(fixture.shareCoordinator.waiting.count == 1)
    }

    @Test
    func `a share group assigns a partition to several members if members outnumber partitions`()
        throws
    {
        let fixture = try fixture()
        var members = (0..<6).map { FakeShareConsumer(id: "m\($0)") }
        for _ in 0..<2 { for index in members.indices { fixture.sendHeartbeat(&members[index]) } }
        #expect(members.allSatisfy { $0.owned.count == 1 })
        let taken = Dictionary(grouping: members.flatMap(\.owned.keys)) { $0 }
        #expect(taken.count == 3)
        #expect(taken.values.allSatisfy { $0.count == 2 })
    }

    @Test func `the partitions of a share member that leaves go to the remaining members`() throws {
        let fixture = try fixture()
        var one = fixture.shareConsumer("one")
        var two = fixture.shareConsumer("two")
        fixture.sendHeartbeat(&one)
        #expect(one.owned.count + two.owned.count == 3)
        fixture.sendHeartbeat(&one) { $0.epoch = -1 }
        #expect(one.error == .none)
        #expect(one.epoch == -1)
        fixture.sendHeartbeat(&two)
        #expect(two.owned.count == 3)
        fixture.sendHeartbeat(&two) { $0.epoch = -1 }
        #expect(fixture.shard.describeShare("s")?.state == "Empty")
        fixture.sendHeartbeat(&two) { $0.epoch = -1 }
        #expect(two.error == .unknownMemberId)
    }

    @Test func `a share group member is removed when its session expires`() throws {
        let fixture = try fixture()
        _ = fixture.shareConsumer("one")
        fixture.advanceTime(.seconds(40))
        var two = fixture.shareConsumer("two")
        fixture.advanceTime(.seconds(10))
        fixture.sendHeartbeat(&two)
        #expect(two.owned.count == 3)
        #expect(fixture.shard.describeShare("s")?.members.map(\.id) == ["two"])
    }

    @Test func `a share group fences a wrong member epoch but accepts the previous one`() throws {
        let fixture = try fixture()
        let one = fixture.shareConsumer("one")
        for (epoch, error) in [(7, ErrorCode.fencedMemberEpoch), (2, .none), (3, .none)] {
            var other = one
            other.epoch = Int32(epoch)
            fixture.sendHeartbeat(&other)
            #expect(other.error == error)
        }
        var unknownMember = FakeShareConsumer(id: "unknown", epoch: 1)
        fixture.sendHeartbeat(&unknownMember)
        #expect(unknownMember.error == .unknownMemberId)
        fixture.sendHeartbeat(&unknownMember, in: "none")
        #expect(unknownMember.error == .groupIdNotFound)
    }

    @Test func `a share group heartbeat with invalid fields is rejected`() throws {
        let fixture = try fixture()
        let changes: [(inout ShareHeartbeat) -> Void] = [
            { $0.memberID = "" }, { $0.rackID = "" }, { $0.topics = [] }, { $0.topics = nil },
            { $0.epoch = -2 }, { $0.memberID = Identifier(String(repeating: "m", count: 37)) },
        ]
        for change in changes {
            var one = FakeShareConsumer(id: "one")
            fixture.sendHeartbeat(&one, change: change)
            #expect(one.error == .invalidRequest)
        }
        var one = FakeShareConsumer(id: "one")
        fixture.sendHeartbeat(&one, in: "")
        #expect(one.error == .invalidRequest)
        #expect(fixture.shard.listing.isEmpty)
    }

    @Test func `a share group at its maximum size rejects new members`() throws {
        var settings = GroupSettings.withoutAssignmentDelay
        settings.share.maxSize = 1
        let fixture = try fixture(settings)
        var one = fixture.shareConsumer("one")
        var two = FakeShareConsumer(id: "two")
        fixture.sendHeartbeat(&two)
        #expect(two.error == .groupMaxSizeReached)
        fixture.sendHeartbeat(&one)
        #expect(one.error == .none)
    }

    @Test func `a share group's timing overrides apply within the broker's bounds`() throws {
        var settings = GroupSettings.withoutAssignmentDelay
        settings.share.heartbeatBounds = .seconds(5)...(.seconds(15))
        let fixture = try fixture(settings)
        try GroupCoordinatorFixture.set(
            "share.session.timeout.ms", "60000", of: "s", in: &fixture.shard.image)
        try GroupCoordinatorFixture.set(
            "share.heartbeat.interval.ms", "99000", of: "s", in: &fixture.shard.image)
        let one = fixture.shareConsumer("one")
        #expect(one.interval == .seconds(15))
        fixture.advanceTime(.seconds(59))
        #expect(fixture.shard.describeShare("s")?.state == "Stable")
        fixture.advanceTime(.seconds(2))
        #expect(fixture.shard.describeShare("s")?.state == "Empty")
    }

    @Test
    func `a share group waits for the assignment interval only if it already has an assignment`()
        throws
    {
        var settings = GroupSettings.withoutAssignmentDelay
        settings.share.assignmentInterval = .seconds(1)
        let fixture = try fixture(settings)
        var one = fixture.shareConsumer("one")
        #expect(one.owned.count == 3)
        var two = FakeShareConsumer(id: "two")
        fixture.sendHeartbeat(&two)
        #expect(two.epoch == 3)
        #expect(two.owned.isEmpty)
        #expect(two.interval == .milliseconds(1050))
        fixture.advanceTime(.seconds(1))
        fixture.sendHeartbeat(&two)
        fixture.sendHeartbeat(&one)
        #expect(two.epoch == 4)
        #expect(one.owned.count + two.owned.count == 3)
    }

    @Test func `a subscription change updates a share member's assignment`() throws {
        let fixture = try fixture()
        var one = fixture.shareConsumer("one")
        fixture.sendHeartbeat(&one, topics: ["u"])
        // The old topic is removed from the assignment even though the next target is not computed yet.
        #expect(one.owned.isEmpty)
        fixture.sendHeartbeat(&one)
        #expect(one.owned.count == 2)
        fixture.sendHeartbeat(&one, topics: ["t", "u"])
        #expect(one.owned.count == 5)
    }

    @Test func `a share group assigns new partitions and topics and drops deleted ones`() throws {
        let fixture = try fixture()
        var one = fixture.shareConsumer("one", topics: ["t", "new"])
        #expect(one.owned.count == 3)
        let more = try GroupCoordinatorFixture.image([("t", 5), ("u", 2), ("new", 1)])
        fixture.perform(
            fixture.shard.metadataChanged(
                more, topics: ["t", "new"], now: fixture.now, time: fixture.time))
        // As in Kafka, one heartbeat initializes the share state, and the next one assigns the partitions.
        let epoch = one.epoch
        #expect(fixture.shard.initializedPartitions(of: "s")?.count == 3)
        fixture.sendHeartbeat(&one)
        #expect((one.epoch, one.owned.count) == (epoch + 1, 3))
        fixture.sendHeartbeat(&one)
        #expect((one.epoch, one.owned.count) == (epoch + 2, 6))
        let states = try #require(fixture.shareCoordinator.states["s"])
        let starts = states.sorted { PartitionKey.isOrdered($0.key, before: $1.key) }
        #expect(starts.map(\.value.start) == [-1, -1, -1, 0, 0, -1], "added partitions start at 0")
        let fewer = try GroupCoordinatorFixture.image([("t", 5)])
        let removed = try #require(more.topicID(named: "new"))
        fixture.perform(
            fixture.shard.topicsDeleted([removed: "new"], now: fixture.now, time: fixture.time))
        fixture.perform(
            fixture.shard.metadataChanged(
                fewer, topics: ["new"], now: fixture.now, time: fixture.time))
        fixture.sendHeartbeat(&one)
        #expect(one.owned.count == 5)
        #expect(fixture.shard.initializedPartitions(of: "s")?.count == 5)
    }

    @Test func `a share group survives a coordinator failover`() throws {
        let fixture = try fixture()
        var one = fixture.shareConsumer("one")
        let next = fixture.failOver()
        #expect(next.shard.describeShare("s") == fixture.shard.describeShare("s"))
        next.sendHeartbeat(&one)
        #expect(one.error == .none)
        #expect(one.owned.count == 3)
        next.advanceTime(.seconds(46))
        #expect(next.shard.describeShare("s")?.state == "Empty")
    }

    /// Partition leaders may still write share state for a deleted group. Those writes must not affect a new group with
    /// the same ID.
    @Test(arguments: [Duration.zero, .seconds(1_800_000_000)])
    func `a recreated share group never reuses an epoch of the deleted group`(_ clock: Duration)
        throws
    {
        let fixture = try fixture()
        fixture.clockOffset = clock
        var epochs: [Int32] = []
        for _ in 1...3 {
            var one = fixture.shareConsumer("one")
            epochs.append(one.epoch)
            let states = try #require(fixture.shareCoordinator.states["s"])
            #expect(states.values.allSatisfy { $0.epoch >= one.epoch - 1 })
            fixture.sendHeartbeat(&one) { $0.epoch = -1 }
            #expect(fixture.error(fixture.delete("s")) == ErrorCode.none)
        }
        #expect(epochs == Array(Set(epochs)).sorted())
        let next = fixture.failOver()
        next.clockOffset = clock + .seconds(60)
        let one = next.shareConsumer("one")
        #expect(clock == .zero || one.epoch > epochs[2])
    }

    @Test func `a new share group starts at epoch 1 regardless of the clock and of other groups`()
        throws
    {
        let fixture = try fixture()
        fixture.clockOffset = .seconds(1_800_000_000)
        #expect(fixture.shareConsumer("one").epoch < 5)
        var deleted = DeletedShareGroups()
        deleted.add("other", lastEpoch: 40)
        #expect(deleted.initialEpoch(of: "s", at: fixture.time) == 1)
    }

    @Test func `a recreated share group's epoch stays below 2^24, as librdkafka requires`() {
        let time = Timestamp(1_800_000_000_000)
        var deleted = DeletedShareGroups()
        deleted.add("compacted", lastEpoch: 0)
        deleted.add("large", lastEpoch: 62_000_000)
        let first = deleted.initialEpoch(of: "compacted", at: time)
        #expect((1 << 20..<1 << 24).contains(first))
        #expect(deleted.initialEpoch(of: "compacted", at: time + .seconds(9)) != first)
        #expect(deleted.initialEpoch(of: "large", at: time) == 1)
    }

    @Test
    func `the coordinator retains the epochs of only a limited number of deleted share groups`() {
        var deleted = DeletedShareGroups()
        for number in 0...2 * DeletedShareGroups.rememberedMin {
            deleted.add("\(number)", lastEpoch: 7)
        }
        #expect(deleted.initialEpoch(of: "0", at: Timestamp(0)) == 1)
        #expect(
            deleted.initialEpoch(of: "\(DeletedShareGroups.rememberedMin)", at: Timestamp(0))
                == 7)
    }

    @Test func `share groups and groups of other types cannot use each other's group IDs`() throws {
        let fixture = try fixture()
        var one = fixture.shareConsumer("one")
        var consumer = FakeConsumer(id: "one")
        fixture.sendHeartbeat(&consumer, in: "s")
        #expect(consumer.error == .groupIdNotFound)
        #expect(fixture.joined(fixture.join("s"))?.error == .inconsistentGroupProtocol)
        #expect(fixture.heartbeat("s", "one", 1) == .unknownMemberId)
        #expect(fixture.synced(fixture.sync("s", "one", 1))?.error == .unknownMemberId)
        #expect(fixture.commit("s") == .error(.groupIdNotFound))
        let deletion = fixture.submit {
            $0.deleteOffsets(of: "s", [TopicPartition("t", 0)], $1, now: $2, time: $3)
        }
        #expect(fixture.error(deletion) == .groupIdNotFound)
        #expect(fixture.shard.describeClassic("s") == nil)
        #expect(fixture.shard.describeConsumer("s") == nil)
        consumer = FakeConsumer(id: "one")
        fixture.sendHeartbeat(&consumer, in: "g")
        _ = fixture.commit("offsets")
        for other in ["g", "offsets"] {
            one.epoch = 0
            fixture.sendHeartbeat(&one, in: Identifier(other))
            #expect(one.error == .groupIdNotFound)
            #expect(fixture.shard.describeShare(Identifier(other)) == nil)
        }
        let listed = fixture.shard.listing.map { [$0.id.text, $0.type, $0.state] }
        #expect(
            listed == [
                ["g", "consumer", "Stable"], ["offsets", "classic", "Empty"],
                ["s", "share", "Stable"],
            ])
    }
}
