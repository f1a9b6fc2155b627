import Configuration
import Metadata
import Model
import Testing

@testable import Groups

@Suite("Consumer group (KIP-848)")
struct ConsumerGroupTests {
    func fixture(_ partitions: Int32 = 6) throws -> GroupCoordinatorFixture {
        let fixture = GroupCoordinatorFixture()
        fixture.shard.image = try GroupCoordinatorFixture.image([("t", partitions), ("u", 2)])
        return fixture
    }

    @Test func `the only member of a consumer group is assigned all partitions`() throws {
        let fixture = try fixture()
        var one = FakeConsumer(id: "one")
        fixture.sendHeartbeat(&one)
        #expect(one.error == .none)
        #expect(one.epoch == 2)
        #expect(one.owned.count == 6)
        #expect(fixture.shard.describeConsumer("g")?.state == "Stable")
        #expect(fixture.rebalances.map(\.cause) == [.memberJoined])
    }

    @Test func `a rebalance moves only the necessary partitions, and only after they are revoked`()
        throws
    {
        let fixture = try fixture()
        var one = FakeConsumer(id: "one")
        var two = FakeConsumer(id: "two")
        fixture.sendHeartbeat(&one)
        fixture.sendHeartbeat(&two)
        #expect(two.epoch == 3)
        #expect(two.owned.isEmpty)
        #expect(fixture.shard.describeConsumer("g")?.state == "Reconciling")
        let before = one.owned
        fixture.sendHeartbeat(&one)
        #expect(one.epoch == 2)
        #expect(one.owned.count == 3)
        // The first member never loses the partitions that it keeps. The second waits for the revocation.
        #expect(one.owned.subtracting(before).isEmpty)
        fixture.sendHeartbeat(&two)
        #expect(two.owned.isEmpty)
        fixture.sendHeartbeat(&one)
        #expect(one.epoch == 3)
        fixture.sendHeartbeat(&two)
        #expect(two.owned.count == 3)
        #expect(two.owned.intersection(one.owned).isEmpty)
        #expect(fixture.shard.describeConsumer("g")?.state == "Stable")
        #expect(fixture.rebalances.last?.waitedFor == "two")
    }

    @Test
    func
        `a consumer group fences a future member epoch but accepts a retry with the previous epoch`()
        throws
    {
        let fixture = try fixture()
        var one = FakeConsumer(id: "one")
        fixture.sendHeartbeat(&one)
        var ahead = one
        ahead.epoch = 7
        fixture.sendHeartbeat(&ahead)
        #expect(ahead.error == .fencedMemberEpoch)
        var unknownMember = FakeConsumer(id: "unknown", epoch: 1)
        fixture.sendHeartbeat(&unknownMember)
        #expect(unknownMember.error == .unknownMemberId)
        var two = FakeConsumer(id: "two")
        fixture.sendHeartbeat(&two)
        fixture.sendHeartbeat(&one)
        var late = one
        fixture.sendHeartbeat(&one)
        #expect(one.epoch == 3)
        fixture.sendHeartbeat(&late)
        #expect(late.error == .none)
        #expect(late.epoch == 3)
        late.epoch = 2
        late.owned = one.owned.union(two.owned).union(
            PartitionSet([(TopicID(UUID(high: 1, low: 1)), [0])]))
        fixture.sendHeartbeat(&late)
        #expect(late.error == .fencedMemberEpoch)
    }

    @Test func `a consumer group member is removed when its session expires`() throws {
        let fixture = try fixture()
        var one = FakeConsumer(id: "one")
        var two = FakeConsumer(id: "two")
        fixture.sendHeartbeat(&one)
        fixture.advanceTime(.seconds(40))
        fixture.sendHeartbeat(&two)
        fixture.advanceTime(.seconds(10))
        fixture.sendHeartbeat(&two)
        #expect(two.owned.count == 6)
        fixture.sendHeartbeat(&one)
        #expect(one.error == .unknownMemberId)
        #expect(fixture.rebalances.last?.waitedFor == "one")
        #expect(fixture.rebalances.last?.hasTimedOut == true)
        fixture.advanceTime(.seconds(50))
        #expect(fixture.rebalances.last?.cause == .sessionExpired)
    }

    @Test func `members whose sessions expire simultaneously are removed one after the other`()
        throws
    {
        let fixture = try fixture()
        var members = ["1", "2", "3"].map { FakeConsumer(id: $0) }
        for _ in 0..<3 { for index in members.indices { fixture.sendHeartbeat(&members[index]) } }
        #expect(members.map(\.owned.count) == [2, 2, 2])
        fixture.advanceTime(.seconds(30))
        fixture.sendHeartbeat(&members[2])
        // The removals must run in sequence, because each sees the other's records only once they are appended.
        fixture.advanceTime(.seconds(20))
        fixture.sendHeartbeat(&members[2])
        fixture.sendHeartbeat(&members[2])
        #expect(members[2].owned.count == 6)
        #expect(fixture.shard.describeConsumer("g")?.state == "Stable")
    }

    @Test func `a member that does not revoke partitions within its rebalance timeout is removed`()
        throws
    {
        let fixture = try fixture()
        var one = FakeConsumer(id: "one")
        var two = FakeConsumer(id: "two")
        fixture.sendHeartbeat(&one)
        fixture.sendHeartbeat(&two)
        for _ in 0..<4 {
            // The member keeps sending heartbeats but never confirms the revocation.
            fixture.sendHeartbeat(&one) { $0.owned = nil }
            fixture.sendHeartbeat(&two)
            fixture.advanceTime(.seconds(20))
        }
        fixture.sendHeartbeat(&two)
        #expect(two.owned.count == 6)
        #expect(fixture.rebalances.last?.waitedFor == "one")
        #expect(fixture.rebalances.last?.hasTimedOut == true)
    }

    @Test func `a static consumer that leaves temporarily gets its partitions back on rejoin`()
        throws
    {
        let fixture = try fixture()
        var one = FakeConsumer(id: "one", instance: "i")
        var two = FakeConsumer(id: "two")
        fixture.sendHeartbeat(&one)
        fixture.sendHeartbeat(&two)
        fixture.sendHeartbeat(&one)
        fixture.sendHeartbeat(&one)
        fixture.sendHeartbeat(&two)
        let share = one.owned
        var early = FakeConsumer(id: "early", instance: "i")
        fixture.sendHeartbeat(&early)
        #expect(early.error == .unreleasedInstanceId)
        fixture.sendHeartbeat(&one) { $0.epoch = -2 }
        fixture.sendHeartbeat(&two)
        #expect(two.owned.count == 3)
        var back = FakeConsumer(id: "back", instance: "i")
        fixture.sendHeartbeat(&back)
        #expect(back.error == .none)
        #expect(back.owned == share)
        #expect(fixture.shard.describeConsumer("g")?.epoch == 3)
    }

    @Test func `the partitions of a member that leaves are reassigned to the remaining members`()
        throws
    {
        let fixture = try fixture()
        var one = FakeConsumer(id: "one")
        var two = FakeConsumer(id: "two")
        fixture.sendHeartbeat(&one)
        fixture.sendHeartbeat(&two)
        fixture.sendHeartbeat(&one) { $0.epoch = -1 }
        fixture.sendHeartbeat(&two)
        #expect(two.owned.count == 6)
        fixture.sendHeartbeat(&two) { $0.epoch = -1 }
        #expect(fixture.shard.describeConsumer("g")?.state == "Empty")
    }

    @Test func `partitions added to a subscribed topic are assigned`() throws {
        let fixture = try fixture()
        var one = FakeConsumer(id: "one")
        fixture.sendHeartbeat(&one)
        let larger = try GroupCoordinatorFixture.image([("t", 8), ("u", 2)])
        fixture.perform(
            fixture.shard.metadataChanged(
                larger, topics: ["t"], now: fixture.now, time: fixture.time))
        fixture.sendHeartbeat(&one)
        #expect(one.owned.count == 8)
        #expect(one.epoch == 3)
    }

    @Test func `a subscription change updates the member's assignment`() throws {
        let fixture = try fixture()
        var one = FakeConsumer(id: "one")
        fixture.sendHeartbeat(&one)
        fixture.sendHeartbeat(&one, topics: ["u"])
        fixture.sendHeartbeat(&one)
        #expect(one.owned.count == 2)
        #expect(fixture.shard.describeConsumer("g")?.members[0].topics == ["u"])
    }

    /// The assignment interval can delay the next target assignment (KIP-1263).
    @Test func `partitions of an unsubscribed topic are revoked before the next target assignment`()
        throws
    {
        let fixture = GroupCoordinatorFixture(
            GroupSettings(),
            image: try GroupCoordinatorFixture.image([("t", 6), ("u", 2), ("v", 1)]))
        var one = FakeConsumer(id: "one")
        fixture.sendHeartbeat(&one, topics: ["t", "u", "v"])
        #expect((one.owned.count, one.epoch) == (9, 2))
        let everything = one.owned
        fixture.sendHeartbeat(&one, topics: ["u", "v"])
        #expect((one.owned.count, one.epoch) == (3, 2))
        // The member unsubscribes from a second topic before it confirms the first revocation.
        fixture.sendHeartbeat(&one, topics: ["v"]) { $0.owned = everything }
        #expect((one.owned.count, one.epoch) == (1, 2))
        let reloaded = fixture.failOver().shard.consumers.groups["g"]?.members["one"]
        #expect([reloaded?.assigned.count, reloaded?.revoking.count] == [1, 8])
        fixture.sendHeartbeat(&one)
        #expect((one.owned.count, one.epoch) == (1, 2))
        // The member subscribes again to a topic that is still in its target assignment.
        fixture.sendHeartbeat(&one, topics: ["u", "v"])
        #expect((one.owned.count, one.epoch) == (1, 2))
        #expect(fixture.shard.describeConsumer("g")?.targetEpoch == 2)
        fixture.advanceTime(.seconds(1))
        fixture.sendHeartbeat(&one)
        #expect((one.owned.count, one.epoch) == (3, 5))
        #expect(fixture.shard.describeConsumer("g")?.state == "Stable")
    }

    @Test
    func `a topic's partitions are divided among members that subscribe by name and by regex`()
        throws
    {
        let fixture = try fixture()
        var (one, two) = (FakeConsumer(id: "one"), FakeConsumer(id: "two"))
        fixture.sendHeartbeat(&one)
        fixture.sendHeartbeat(&two) {
            $0.topics = nil
            $0.pattern = "t.*"
        }
        #expect(two.epoch == one.epoch, "an unresolved regex must not bump the group epoch")
        fixture.perform(
            fixture.shard.applyResolvedRegexes(
                "g", [("t.*", ["t"])], version: 1, now: fixture.now, time: fixture.time))
        for _ in 0..<2 {
            fixture.sendHeartbeat(&one)
            fixture.sendHeartbeat(&two)
        }
        #expect([one, two].map(\.owned.count) == [3, 3])
    }

    @Test func `regex subscriptions are resolved again after an ACL change and periodically`()
        throws
    {
        let fixture = try fixture()
        var one = FakeConsumer(id: "one")
        fixture.sendHeartbeat(&one)
        func changeAccess() {
            fixture.perform(fixture.shard.aclsChanged(now: fixture.now, time: fixture.time))
        }
        changeAccess()
        #expect(fixture.resolutions == [])
        fixture.sendHeartbeat(&one) { $0.pattern = "t.*" }
        func found() {
            fixture.perform(
                fixture.shard.applyResolvedRegexes(
                    "g", [("t.*", ["t"])], version: 1, now: fixture.now, time: fixture.time))
        }
        found()
        changeAccess()
        #expect(fixture.resolutions == ["g", "g"])
        found()
        for _ in 0..<30 {
            fixture.advanceTime(.seconds(20))
            fixture.sendHeartbeat(&one)
        }
        #expect(fixture.resolutions == ["g", "g", "g"])
    }

    @Test func `a regex subscription picks up new topics that match it`() throws {
        let fixture = try fixture()
        var one = FakeConsumer(id: "one")
        fixture.sendHeartbeat(&one) {
            $0.topics = nil
            $0.pattern = "t.*"
        }
        #expect(one.error == .none)
        #expect(one.owned.isEmpty)
        #expect(fixture.resolutions == ["g"])
        #expect(fixture.shard.patterns(of: "g").map(\.pattern) == ["t.*"])
        func found(_ topics: [Identifier]) {
            fixture.perform(
                fixture.shard.applyResolvedRegexes(
                    "g", [("t.*", topics), ("old", ["u"])], version: 1, now: fixture.now,
                    time: fixture.time))
        }
        found(["t"])
        #expect(fixture.shard.hasResolved("t.*", in: "g"))
        fixture.sendHeartbeat(&one)
        #expect(one.owned.count == 6)
        let epoch = one.epoch
        found(["t"])
        fixture.sendHeartbeat(&one)
        #expect(one.epoch == epoch)
        let larger = try GroupCoordinatorFixture.image([("t", 6), ("u", 2), ("tt", 3)])
        fixture.perform(
            fixture.shard.metadataChanged(
                larger, topics: ["tt"], now: fixture.now, time: fixture.time))
        #expect(fixture.resolutions == ["g", "g"])
        found(["t", "tt"])
        fixture.sendHeartbeat(&one)
        #expect(one.owned.count == 9)
        // A new coordinator resolves the pattern again, because topics may have been created meanwhile.
        let next = fixture.failOver()
        #expect(next.resolutions == ["g"])
        #expect(next.shard.describeConsumer("g")?.members[0].pattern == "t.*")
        fixture.sendHeartbeat(&one) {
            $0.pattern = ""; $0.topics = ["u"]
        }
        fixture.sendHeartbeat(&one)
        #expect(one.owned.count == 2)
        #expect(!fixture.shard.hasResolved("t.*", in: "g"))
    }

    @Test func `a consumer group at its maximum size rejects new members`() throws {
        var settings = GroupSettings.withoutAssignmentDelay
        settings.consumer.maxSize = 2
        let fixture = GroupCoordinatorFixture(
            settings, image: try GroupCoordinatorFixture.image([("t", 6)]))
        var members = ["1", "2", "3"].map { FakeConsumer(id: $0) }
        for index in members.indices { fixture.sendHeartbeat(&members[index]) }
        #expect(members.map(\.error) == [.none, .none, .groupMaxSizeReached])
        for _ in 0..<2 { for index in 0...1 { fixture.sendHeartbeat(&members[index]) } }
        #expect(members.map(\.owned.count) == [3, 3, 0])
    }

    @Test func `a member that subscribes to a nonexistent topic does not disturb the group`() throws
    {
        let fixture = try fixture()
        var (one, two) = (FakeConsumer(id: "one"), FakeConsumer(id: "two"))
        fixture.sendHeartbeat(&one)
        fixture.sendHeartbeat(&two, topics: ["nowhere"])
        fixture.sendHeartbeat(&one)
        #expect((one.owned.count, two.owned.count, two.error) == (6, 0, .none))
        #expect(fixture.shard.describeConsumer("g")?.state == "Stable")
    }

    @Test func `a consumer group heartbeat with invalid fields is rejected`() throws {
        let fixture = try fixture()
        var one = FakeConsumer(id: "one")
        fixture.sendHeartbeat(&one) { $0.assignor = "mine" }
        #expect(one.error == .unsupportedAssignor)
        fixture.sendHeartbeat(&one) { $0.rebalanceTimeout = nil }
        #expect(one.error == .invalidRequest)
        fixture.sendHeartbeat(&one) { $0.memberID = "" }
        #expect(one.error == .invalidRequest)
        fixture.sendHeartbeat(&one) { $0.epoch = -3 }
        #expect(one.error == .invalidRequest)
        fixture.sendHeartbeat(&one) { $0.epoch = 4 }
        #expect(one.error == .groupIdNotFound)
        #expect(!fixture.shard.exists("g"))
    }

    @Test func `group.consumer.assignors accepts the class names of Kafka's built-in assignors`() {
        let list = "org.apache.kafka.coordinator.group.assignor.RangeAssignor,uniform"
        let settings = GroupSettings(BrokerSettings(fromFile: ["group.consumer.assignors": list]))
        #expect(settings.consumer.assignors == ["range", "uniform"])
    }

    @Test func `a consumer group validates the member ID and epoch of an offset commit`() throws {
        let fixture = try fixture()
        var one = FakeConsumer(id: "one")
        fixture.sendHeartbeat(&one)
        #expect(fixture.commit("g", MemberIdentity("one", generation: 2)) == .offsets([.none]))
        #expect(
            fixture.commit("g", MemberIdentity("one", generation: 1)) == .error(.staleMemberEpoch))
        #expect(
            fixture.commit("g", MemberIdentity("one", generation: 3)) == .error(.staleMemberEpoch))
        #expect(
            fixture.commit("g", MemberIdentity("two", generation: 1)) == .error(.unknownMemberId))
    }

    /// The member may commit before it has received the response with its new epoch (KIP-1251).
    @Test
    func
        `an offset commit with an old member epoch is accepted for partitions owned since that epoch`()
        throws
    {
        let fixture = try fixture()
        var (one, two) = (FakeConsumer(id: "one"), FakeConsumer(id: "two"))
        fixture.sendHeartbeat(&one)
        let all = one.owned.keys
        fixture.sendHeartbeat(&two)
        // The member revokes three partitions and then advances to the next epoch.
        for _ in 0..<2 { fixture.sendHeartbeat(&one) }
        #expect((one.owned.count, one.epoch) == (3, 3))
        fixture.sendHeartbeat(&two)
        func codes(_ member: Identifier, _ fixture: GroupCoordinatorFixture) -> [GroupReply?] {
            all.map { fixture.commit("g", MemberIdentity(member, generation: 2), key: $0) }
        }
        let expected: [GroupReply?] = all.map {
            one.owned.contains($0) ? .offsets([.none]) : .error(.staleMemberEpoch)
        }
        #expect(codes("one", fixture) == expected)
        #expect(codes("one", fixture.failOver()) == expected)
        #expect(codes("two", fixture) == all.map { _ in .error(.staleMemberEpoch) })
        // Partitions that the member lost and regained since that epoch are also rejected.
        two.epoch = MemberEpoch.leave
        fixture.sendHeartbeat(&two)
        fixture.sendHeartbeat(&one)
        #expect((one.owned.count, one.epoch) == (6, 4))
        #expect(codes("one", fixture) == expected)
    }

    @Test func `a consumer group continues its rebalance after a coordinator failover`() throws {
        let fixture = try fixture()
        var one = FakeConsumer(id: "one")
        var two = FakeConsumer(id: "two")
        fixture.sendHeartbeat(&one)
        fixture.sendHeartbeat(&two)
        fixture.sendHeartbeat(&one)
        let next = fixture.failOver()
        next.sendHeartbeat(&one)
        next.sendHeartbeat(&two)
        #expect(one.error == .none)
        #expect(one.owned.count == 3)
        #expect(two.owned.count == 3)
        next.advanceTime(.seconds(60))
        #expect(next.shard.describeConsumer("g")?.state == "Empty")
    }

    @Test(arguments: 0..<30 as Range<UInt64>)
    func `a partition never has two owners under random joins, leaves and failovers`(seed: UInt64)
        throws
    {
        var random = PRNG(seed: seed)
        // Odd seeds use the default assignment interval, so targets lag behind changes.
        var fixture = GroupCoordinatorFixture(
            seed % 2 == 0 ? .withoutAssignmentDelay : GroupSettings(),
            image: try GroupCoordinatorFixture.image([("t", 13), ("u", 2)]))
        var consumers: [FakeConsumer] = []
        for step in 0..<150 {
            fixture.advanceTime(.milliseconds(100))
            switch random.nextInt(12) {
            case 0 where consumers.count < 5:
                consumers.append(FakeConsumer(id: "m\(step)"))
            case 1 where !consumers.isEmpty:
                var removed = consumers.remove(at: random.nextInt(consumers.count))
                if removed.epoch > 0 { fixture.sendHeartbeat(&removed) { $0.epoch = -1 } }
            case 2 where random.nextInt(4) == 0:
                fixture = fixture.failOver()
            default:
                guard !consumers.isEmpty else { continue }
                let index = random.nextInt(consumers.count)
                let topics: [Identifier]? =
                    random.nextInt(8) == 0 ? [["t"], ["t", "u"], ["u"]][random.nextInt(3)] : nil
                fixture.sendHeartbeat(&consumers[index], topics: topics)
                #expect(consumers[index].error == .none, "step \(step)")
                let targetEpoch = fixture.shard.describeConsumer("g")?.targetEpoch ?? 0
                #expect(consumers[index].epoch <= targetEpoch, "step \(step)")
                expectOwnerCommits(consumers[index], fixture, &random)
            }
            expectOneOwner(consumers, step)
        }
        for _ in 0..<8 {
            fixture.advanceTime(.seconds(1))
            for index in consumers.indices { fixture.sendHeartbeat(&consumers[index]) }
        }
        expectOneOwner(consumers, 150)
        #expect(fixture.shard.describeConsumer("g")?.state != "Reconciling")
    }

    /// Checks that a commit with an older epoch is accepted only from the partition's owner.
    private func expectOwnerCommits(
        _ member: FakeConsumer, _ fixture: GroupCoordinatorFixture, _ random: inout PRNG
    ) {
        let key = PartitionKey(
            TopicID(UUID(high: 9, low: 1)), Int32(truncatingIfNeeded: random.nextInt(13)))
        let old = Int32(truncatingIfNeeded: random.nextInt(Int(member.epoch)))
        let response = fixture.commit("g", MemberIdentity(member.id, generation: old), key: key)
        if response == .offsets([.none]) {
            #expect(fixture.shard.consumers.groups["g"]?.owner(of: key) == member.id)
        }
    }

    private func expectOneOwner(_ consumers: [FakeConsumer], _ step: Int) {
        var owners: [PartitionKey: Identifier] = [:]
        for consumer in consumers {
            for key in consumer.owned.keys {
                #expect(owners[key] == nil, "\(key) has two owners at step \(step)")
                owners[key] = consumer.id
            }
        }
    }
}
