import Model
import Testing

@testable import Groups

@Suite("Consumer group (KIP-848)")
struct ConsumerGroupTests {
    private func play(_ partitions: Int32 = 6) throws -> Play {
        let play = Play()
        play.shard.image = try Play.image([("t", partitions), ("u", 2)])
        return play
    }

    @Test func `the only member of a consumer group is assigned all partitions`() throws {
        let play = try play()
        var one = Consumer(id: "one")
        play.beat(&one)
        #expect(one.error == .none)
        #expect(one.epoch == 1)
        #expect(one.owned.count == 6)
        #expect(play.shard.describeConsumer("g")?.state == "Stable")
        #expect(play.rebalances.map(\.cause) == [.memberJoined])
    }

    @Test func `a rebalance moves only the necessary partitions, and only after they are revoked`()
        throws
    {
        let play = try play()
        var one = Consumer(id: "one")
        var two = Consumer(id: "two")
        play.beat(&one)
        play.beat(&two)
        #expect(two.epoch == 2)
        #expect(two.owned.isEmpty)
        #expect(play.shard.describeConsumer("g")?.state == "Reconciling")
        let before = one.owned
        play.beat(&one)
        #expect(one.epoch == 1)
        #expect(one.owned.count == 3)
        // The first member never loses the partitions that it keeps. The second waits for the revocation.
        #expect(one.owned.subtracting(before).isEmpty)
        play.beat(&two)
        #expect(two.owned.isEmpty)
        play.beat(&one)
        #expect(one.epoch == 2)
        play.beat(&two)
        #expect(two.owned.count == 3)
        #expect(two.owned.intersection(one.owned).isEmpty)
        #expect(play.shard.describeConsumer("g")?.state == "Stable")
        #expect(play.rebalances.last?.waitedFor == "two")
    }

    @Test
    func `a higher member epoch is fenced, but the previous one passes after a lost response`()
        throws
    {
        let play = try play()
        var one = Consumer(id: "one")
        play.beat(&one)
        var ahead = one
        ahead.epoch = 7
        play.beat(&ahead)
        #expect(ahead.error == .fencedMemberEpoch)
        var stranger = Consumer(id: "nobody", epoch: 1)
        play.beat(&stranger)
        #expect(stranger.error == .unknownMemberId)
        var two = Consumer(id: "two")
        play.beat(&two)
        play.beat(&one)
        var late = one
        play.beat(&one)
        #expect(one.epoch == 2)
        play.beat(&late)
        #expect(late.error == .none)
        #expect(late.epoch == 2)
        late.epoch = 1
        late.owned = one.owned.union(two.owned).union(
            PartitionSet([(TopicID(UUID(high: 1, low: 1)), [0])]))
        play.beat(&late)
        #expect(late.error == .fencedMemberEpoch)
    }

    @Test func `a consumer group member is removed when its session expires`() throws {
        let play = try play()
        var one = Consumer(id: "one")
        var two = Consumer(id: "two")
        play.beat(&one)
        play.pass(.seconds(40))
        play.beat(&two)
        play.pass(.seconds(10))
        play.beat(&two)
        #expect(two.owned.count == 6)
        play.beat(&one)
        #expect(one.error == .unknownMemberId)
        #expect(play.rebalances.last?.waitedFor == "one")
        #expect(play.rebalances.last?.hasTimedOut == true)
        play.pass(.seconds(50))
        #expect(play.rebalances.last?.cause == .sessionExpired)
    }

    @Test func `members whose sessions expire simultaneously are removed one after the other`()
        throws
    {
        let play = try play()
        var members = ["1", "2", "3"].map { Consumer(id: $0) }
        for _ in 0..<3 { for index in members.indices { play.beat(&members[index]) } }
        #expect(members.map(\.owned.count) == [2, 2, 2])
        play.pass(.seconds(30))
        play.beat(&members[2])
        // The removals must run in sequence, because each sees the other's records only once they are appended.
        play.pass(.seconds(20))
        play.beat(&members[2])
        play.beat(&members[2])
        #expect(members[2].owned.count == 6)
        #expect(play.shard.describeConsumer("g")?.state == "Stable")
    }

    @Test func `a member that does not revoke partitions within its rebalance timeout is removed`()
        throws
    {
        let play = try play()
        var one = Consumer(id: "one")
        var two = Consumer(id: "two")
        play.beat(&one)
        play.beat(&two)
        for _ in 0..<4 {
            // The member keeps sending heartbeats but never confirms the revocation.
            play.beat(&one) { $0.owned = nil }
            play.beat(&two)
            play.pass(.seconds(20))
        }
        play.beat(&two)
        #expect(two.owned.count == 6)
        #expect(play.rebalances.last?.waitedFor == "one")
        #expect(play.rebalances.last?.hasTimedOut == true)
    }

    @Test func `a static consumer that leaves temporarily gets its partitions back on rejoin`()
        throws
    {
        let play = try play()
        var one = Consumer(id: "one", instance: "i")
        var two = Consumer(id: "two")
        play.beat(&one)
        play.beat(&two)
        play.beat(&one)
        play.beat(&one)
        play.beat(&two)
        let share = one.owned
        var early = Consumer(id: "early", instance: "i")
        play.beat(&early)
        #expect(early.error == .unreleasedInstanceId)
        play.beat(&one) { $0.epoch = -2 }
        play.beat(&two)
        #expect(two.owned.count == 3)
        var back = Consumer(id: "back", instance: "i")
        play.beat(&back)
        #expect(back.error == .none)
        #expect(back.owned == share)
        #expect(play.shard.describeConsumer("g")?.epoch == 2)
    }

    @Test func `the partitions of a member that leaves are reassigned to the remaining members`()
        throws
    {
        let play = try play()
        var one = Consumer(id: "one")
        var two = Consumer(id: "two")
        play.beat(&one)
        play.beat(&two)
        play.beat(&one) { $0.epoch = -1 }
        play.beat(&two)
        #expect(two.owned.count == 6)
        play.beat(&two) { $0.epoch = -1 }
        #expect(play.shard.describeConsumer("g")?.state == "Empty")
    }

    @Test func `partitions added to a subscribed topic are assigned`() throws {
        let play = try play()
        var one = Consumer(id: "one")
        play.beat(&one)
        let larger = try Play.image([("t", 8), ("u", 2)])
        play.perform(
            play.shard.metadataChanged(
                larger, topics: ["t"], now: play.now, time: play.time))
        play.beat(&one)
        #expect(one.owned.count == 8)
        #expect(one.epoch == 2)
    }

    @Test func `a subscription change updates the member's assignment`() throws {
        let play = try play()
        var one = Consumer(id: "one")
        play.beat(&one)
        play.beat(&one, topics: ["u"])
        play.beat(&one)
        #expect(one.owned.count == 2)
        #expect(play.shard.describeConsumer("g")?.members[0].topics == ["u"])
    }

    /// The assignment interval can delay the next target assignment (KIP-1263).
    @Test func `partitions of an unsubscribed topic are revoked before the next target assignment`()
        throws
    {
        let play = Play(GroupSettings(), image: try Play.image([("t", 6), ("u", 2), ("v", 1)]))
        var one = Consumer(id: "one")
        play.beat(&one, topics: ["t", "u", "v"])
        #expect((one.owned.count, one.epoch) == (9, 1))
        let everything = one.owned
        play.beat(&one, topics: ["u", "v"])
        #expect((one.owned.count, one.epoch) == (3, 1))
        // The member unsubscribes from a second topic before it confirms the first revocation.
        play.beat(&one, topics: ["v"]) { $0.owned = everything }
        #expect((one.owned.count, one.epoch) == (1, 1))
        #expect(play.successor().shard.describeConsumer("g")?.members[0].assigned.count == 1)
        play.beat(&one)
        #expect((one.owned.count, one.epoch) == (1, 1))
        // The member subscribes again to a topic that is still in its target assignment.
        play.beat(&one, topics: ["u", "v"])
        #expect((one.owned.count, one.epoch) == (1, 1))
        #expect(play.shard.describeConsumer("g")?.targetEpoch == 1)
        play.pass(.seconds(1))
        play.beat(&one)
        #expect((one.owned.count, one.epoch) == (3, 4))
        #expect(play.shard.describeConsumer("g")?.state == "Stable")
    }

    @Test func `a topic is shared between members that subscribe by name and by regex`() throws {
        let play = try play()
        var (one, two) = (Consumer(id: "one"), Consumer(id: "two"))
        play.beat(&one)
        play.beat(&two) {
            $0.topics = nil
            $0.pattern = "t.*"
        }
        play.perform(
            play.shard.resolved(
                "g", [("t.*", ["t"])], version: 1, now: play.now, time: play.time))
        for _ in 0..<2 {
            play.beat(&one)
            play.beat(&two)
        }
        #expect([one, two].map(\.owned.count) == [3, 3])
    }

    @Test func `regex subscriptions are resolved again after an ACL change and periodically`()
        throws
    {
        let play = try play()
        var one = Consumer(id: "one")
        play.beat(&one)
        func changeAccess() {
            play.perform(play.shard.accessChanged(now: play.now, time: play.time))
        }
        changeAccess()
        #expect(play.resolutions == [])
        play.beat(&one) { $0.pattern = "t.*" }
        func found() {
            play.perform(
                play.shard.resolved(
                    "g", [("t.*", ["t"])], version: 1, now: play.now, time: play.time))
        }
        found()
        changeAccess()
        #expect(play.resolutions == ["g", "g"])
        found()
        for _ in 0..<30 {
            play.pass(.seconds(20))
            play.beat(&one)
        }
        #expect(play.resolutions == ["g", "g", "g"])
    }

    @Test func `a regex subscription picks up new topics that match it`() throws {
        let play = try play()
        var one = Consumer(id: "one")
        play.beat(&one) {
            $0.topics = nil
            $0.pattern = "t.*"
        }
        #expect(one.error == .none)
        #expect(one.owned.isEmpty)
        #expect(play.resolutions == ["g"])
        #expect(play.shard.patterns(of: "g").map(\.pattern) == ["t.*"])
        func found(_ topics: [Identifier]) {
            play.perform(
                play.shard.resolved(
                    "g", [("t.*", topics), ("old", ["u"])], version: 1, now: play.now,
                    time: play.time))
        }
        found(["t"])
        #expect(play.shard.knows("t.*", in: "g"))
        play.beat(&one)
        #expect(one.owned.count == 6)
        let epoch = one.epoch
        found(["t"])
        play.beat(&one)
        #expect(one.epoch == epoch)
        let larger = try Play.image([("t", 6), ("u", 2), ("tt", 3)])
        play.perform(
            play.shard.metadataChanged(larger, topics: ["tt"], now: play.now, time: play.time))
        #expect(play.resolutions == ["g", "g"])
        found(["t", "tt"])
        play.beat(&one)
        #expect(one.owned.count == 9)
        // A new coordinator resolves the pattern again, because topics may have been created meanwhile.
        let next = play.successor()
        #expect(next.resolutions == ["g"])
        #expect(next.shard.describeConsumer("g")?.members[0].pattern == "t.*")
        play.beat(&one) {
            $0.pattern = ""; $0.topics = ["u"]
        }
        play.beat(&one)
        #expect(one.owned.count == 2)
        #expect(!play.shard.knows("t.*", in: "g"))
    }

    @Test func `a consumer group at its maximum size rejects new members`() throws {
        var settings = GroupSettings.prompt
        settings.consumer.sizeMax = 2
        let play = Play(settings, image: try Play.image([("t", 6)]))
        var members = ["1", "2", "3"].map { Consumer(id: $0) }
        for index in members.indices { play.beat(&members[index]) }
        #expect(members.map(\.error) == [.none, .none, .groupMaxSizeReached])
        for _ in 0..<2 { for index in 0...1 { play.beat(&members[index]) } }
        #expect(members.map(\.owned.count) == [3, 3, 0])
    }

    @Test func `a member that subscribes to a nonexistent topic does not disturb the group`() throws
    {
        let play = try play()
        var (one, two) = (Consumer(id: "one"), Consumer(id: "two"))
        play.beat(&one)
        play.beat(&two, topics: ["nowhere"])
        play.beat(&one)
        #expect((one.owned.count, two.owned.count, two.error) == (6, 0, .none))
        #expect(play.shard.describeConsumer("g")?.state == "Stable")
    }

    @Test func `a consumer group heartbeat with invalid fields is rejected`() throws {
        let play = try play()
        var one = Consumer(id: "one")
        play.beat(&one) { $0.assignor = "mine" }
        #expect(one.error == .unsupportedAssignor)
        play.beat(&one) { $0.rebalance = nil }
        #expect(one.error == .invalidRequest)
        play.beat(&one) { $0.memberID = "" }
        #expect(one.error == .invalidRequest)
        play.beat(&one) { $0.epoch = -3 }
        #expect(one.error == .invalidRequest)
        play.beat(&one) { $0.epoch = 4 }
        #expect(one.error == .groupIdNotFound)
        #expect(!play.shard.exists("g"))
    }

    @Test func `a consumer group validates the member ID and epoch of an offset commit`() throws {
        let play = try play()
        var one = Consumer(id: "one")
        play.beat(&one)
        #expect(play.commit("g", MemberClaim("one", generation: 1)) == .offsets([.none]))
        #expect(play.commit("g", MemberClaim("one", generation: 0)) == .error(.staleMemberEpoch))
        #expect(play.commit("g", MemberClaim("one", generation: 2)) == .error(.staleMemberEpoch))
        #expect(play.commit("g", MemberClaim("two", generation: 1)) == .error(.unknownMemberId))
    }

    /// The member may commit before it has received the response with its new epoch (KIP-1251).
    @Test func `a commit with an older epoch is accepted for partitions owned since that epoch`()
        throws
    {
        let play = try play()
        var (one, two) = (Consumer(id: "one"), Consumer(id: "two"))
        play.beat(&one)
        let all = one.owned.keys
        play.beat(&two)
        // The member revokes three partitions and then advances to the next epoch.
        for _ in 0..<2 { play.beat(&one) }
        #expect((one.owned.count, one.epoch) == (3, 2))
        play.beat(&two)
        func codes(_ member: Identifier, _ play: Play) -> [GroupReply?] {
            all.map { play.commit("g", MemberClaim(member, generation: 1), key: $0) }
        }
        let expected: [GroupReply?] = all.map {
            one.owned.contains($0) ? .offsets([.none]) : .error(.staleMemberEpoch)
        }
        #expect(codes("one", play) == expected)
        #expect(codes("one", play.successor()) == expected)
        #expect(codes("two", play) == all.map { _ in .error(.staleMemberEpoch) })
        // Partitions that the member lost and regained since that epoch are also rejected.
        two.epoch = ConsumerMember.leaveEpoch
        play.beat(&two)
        play.beat(&one)
        #expect((one.owned.count, one.epoch) == (6, 3))
        #expect(codes("one", play) == expected)
    }

    @Test func `a consumer group continues its rebalance after a coordinator failover`() throws {
        let play = try play()
        var one = Consumer(id: "one")
        var two = Consumer(id: "two")
        play.beat(&one)
        play.beat(&two)
        play.beat(&one)
        let next = play.successor()
        next.beat(&one)
        next.beat(&two)
        #expect(one.error == .none)
        #expect(one.owned.count == 3)
        #expect(two.owned.count == 3)
        next.pass(.seconds(60))
        #expect(next.shard.describeConsumer("g")?.state == "Empty")
    }

    @Test(arguments: 0..<30 as Range<UInt64>)
    func `a partition never has two owners under random joins, leaves and failovers`(seed: UInt64)
        throws
    {
        var chance = PRNG(seed: seed)
        // Odd seeds use the default assignment interval, so targets lag behind changes.
        var play = Play(
            seed % 2 == 0 ? .prompt : GroupSettings(), image: try Play.image([("t", 13), ("u", 2)]))
        var consumers: [Consumer] = []
        for step in 0..<150 {
            play.pass(.milliseconds(100))
            switch chance.below(12) {
            case 0 where consumers.count < 5:
                consumers.append(Consumer(id: "m\(step)"))
            case 1 where !consumers.isEmpty:
                var gone = consumers.remove(at: chance.below(consumers.count))
                if gone.epoch > 0 { play.beat(&gone) { $0.epoch = -1 } }
            case 2 where chance.below(4) == 0:
                play = play.successor()
            default:
                guard !consumers.isEmpty else { continue }
                let index = chance.below(consumers.count)
                let topics: [Identifier]? =
                    chance.below(8) == 0 ? [["t"], ["t", "u"], ["u"]][chance.below(3)] : nil
                play.beat(&consumers[index], topics: topics)
                #expect(consumers[index].error == .none, "step \(step)")
                let targetEpoch = play.shard.describeConsumer("g")?.targetEpoch ?? 0
                #expect(consumers[index].epoch <= targetEpoch, "step \(step)")
                expectOwnerCommits(consumers[index], play, &chance)
            }
            expectOneOwner(consumers, step)
        }
        for _ in 0..<8 {
            play.pass(.seconds(1))
            for index in consumers.indices { play.beat(&consumers[index]) }
        }
        expectOneOwner(consumers, 150)
        #expect(play.shard.describeConsumer("g")?.state != "Reconciling")
    }

    /// Checks that a commit with an older epoch is accepted only from the partition's owner.
    private func expectOwnerCommits(_ member: Consumer, _ play: Play, _ chance: inout PRNG) {
        let key = PartitionKey(
            TopicID(UUID(high: 9, low: 1)), Int32(truncatingIfNeeded: chance.below(13)))
        let old = Int32(truncatingIfNeeded: chance.below(Int(member.epoch)))
        let answer = play.commit("g", MemberClaim(member.id, generation: old), key: key)
        if answer == .offsets([.none]) {
            #expect(play.shard.consumers.groups["g"]?.owner(of: key) == member.id)
        }
    }

    private func expectOneOwner(_ consumers: [Consumer], _ step: Int) {
        var owners: [PartitionKey: Identifier] = [:]
        for consumer in consumers {
            for key in consumer.owned.keys {
                #expect(owners[key] == nil, "\(key) has two owners at step \(step)")
                owners[key] = consumer.id
            }
        }
    }
}
