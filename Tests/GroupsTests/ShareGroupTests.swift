import Metadata
import Model
import Testing

@testable import Groups

@Suite("Share group (KIP-932)")
struct ShareGroupTests {
    private func play(_ settings: GroupSettings = .prompt) throws -> Play {
        Play(settings, image: try Play.image([("t", 3), ("u", 2)]))
    }

    @Test func `a share group assigns partitions once their share state is initialized`() throws {
        let play = try play()
        var one = ShareConsumer(id: "one")
        play.beat(&one)
        #expect(one.error == .none)
        #expect(one.epoch == 1)
        #expect(one.owned.isEmpty)
        // The share state is initialized immediately, so the next heartbeat returns the assignment.
        play.beat(&one)
        #expect(one.epoch == 2)
        #expect(one.owned.count == 3)
        #expect(play.keeper.states["s"]?.count == 3)
        #expect(play.shard.describeShare("s")?.state == "Stable")
        #expect(play.rebalances.map(\.cause) == [.memberJoined, .topicsChanged])
    }

    @Test func `the heartbeat interval is shortened while share state is being initialized`() throws
    {
        let play = try play()
        play.keeper.isSilent = true
        var one = ShareConsumer(id: "one")
        play.beat(&one)
        #expect(one.interval == .milliseconds(250))
        play.pass(.seconds(6))
        play.beat(&one)
        #expect(one.interval == .seconds(5))
        #expect(play.keeper.waiting.count == 1)
    }

    @Test func `members share partitions when there are more members than partitions`() throws {
        let play = try play()
        var members = (0..<6).map { ShareConsumer(id: "m\($0)") }
        for _ in 0..<2 { for index in members.indices { play.beat(&members[index]) } }
        #expect(members.allSatisfy { $0.owned.count == 1 })
        let taken = Dictionary(grouping: members.flatMap(\.owned.keys)) { $0 }
        #expect(taken.count == 3)
        #expect(taken.values.allSatisfy { $0.count == 2 })
    }

    @Test func `the partitions of a share member that leaves go to the remaining members`() throws {
        let play = try play()
        var one = play.shareConsumer("one")
        var two = play.shareConsumer("two")
        play.beat(&one)
        #expect(one.owned.count + two.owned.count == 3)
        play.beat(&one) { $0.epoch = -1 }
        #expect(one.error == .none)
        #expect(one.epoch == -1)
        play.beat(&two)
        #expect(two.owned.count == 3)
        play.beat(&two) { $0.epoch = -1 }
        #expect(play.shard.describeShare("s")?.state == "Empty")
        play.beat(&two) { $0.epoch = -1 }
        #expect(two.error == .unknownMemberId)
    }

    @Test func `a share group member is removed when its session expires`() throws {
        let play = try play()
        _ = play.shareConsumer("one")
        play.pass(.seconds(40))
        var two = play.shareConsumer("two")
        play.pass(.seconds(10))
        play.beat(&two)
        #expect(two.owned.count == 3)
        #expect(play.shard.describeShare("s")?.members.map(\.id) == ["two"])
    }

    @Test func `a share group fences a wrong member epoch but accepts the previous one`() throws {
        let play = try play()
        let one = play.shareConsumer("one")
        for (epoch, error) in [(7, ErrorCode.fencedMemberEpoch), (1, .none), (2, .none)] {
            var other = one
            other.epoch = Int32(epoch)
            play.beat(&other)
            #expect(other.error == error)
        }
        var stranger = ShareConsumer(id: "nobody", epoch: 1)
        play.beat(&stranger)
        #expect(stranger.error == .unknownMemberId)
        play.beat(&stranger, in: "none")
        #expect(stranger.error == .groupIdNotFound)
    }

    @Test func `a share group heartbeat with invalid fields is rejected`() throws {
        let play = try play()
        let changes: [(inout ShareHeartbeat) -> Void] = [
            { $0.memberID = "" }, { $0.rackID = "" }, { $0.topics = [] }, { $0.topics = nil },
            { $0.epoch = -2 },
        ]
        for change in changes {
            var one = ShareConsumer(id: "one")
            play.beat(&one, change: change)
            #expect(one.error == .invalidRequest)
        }
        var one = ShareConsumer(id: "one")
        play.beat(&one, in: "")
        #expect(one.error == .invalidRequest)
        #expect(play.shard.listing.isEmpty)
    }

    @Test func `a share group at its maximum size rejects new members`() throws {
        var settings = GroupSettings.prompt
        settings.share.sizeMax = 1
        let play = try play(settings)
        var one = play.shareConsumer("one")
        var two = ShareConsumer(id: "two")
        play.beat(&two)
        #expect(two.error == .groupMaxSizeReached)
        play.beat(&one)
        #expect(one.error == .none)
    }

    @Test func `a share group's timing overrides apply within the broker's bounds`() throws {
        var settings = GroupSettings.prompt
        settings.share.heartbeatBounds = .seconds(5)...(.seconds(15))
        let play = try play(settings)
        try Play.set("share.session.timeout.ms", "60000", of: "s", in: &play.shard.image)
        try Play.set("share.heartbeat.interval.ms", "99000", of: "s", in: &play.shard.image)
        let one = play.shareConsumer("one")
        #expect(one.interval == .seconds(15))
        play.pass(.seconds(59))
        #expect(play.shard.describeShare("s")?.state == "Stable")
        play.pass(.seconds(2))
        #expect(play.shard.describeShare("s")?.state == "Empty")
    }

    @Test func `a share group waits for the assignment interval unless nothing is assigned`() throws
    {
        var settings = GroupSettings.prompt
        settings.share.assignmentInterval = .seconds(1)
        let play = try play(settings)
        var one = play.shareConsumer("one")
        #expect(one.owned.count == 3)
        var two = ShareConsumer(id: "two")
        play.beat(&two)
        #expect(two.epoch == 2)
        #expect(two.owned.isEmpty)
        #expect(two.interval == .milliseconds(1050))
        play.pass(.seconds(1))
        play.beat(&two)
        play.beat(&one)
        #expect(two.epoch == 3)
        #expect(one.owned.count + two.owned.count == 3)
    }

    @Test func `a subscription change updates a share member's assignment`() throws {
        let play = try play()
        var one = play.shareConsumer("one")
        play.beat(&one, topics: ["u"])
        // The old topic is removed from the assignment even though the next target is not computed yet.
        #expect(one.owned.isEmpty)
        play.beat(&one)
        #expect(one.owned.count == 2)
        play.beat(&one, topics: ["t", "u"])
        #expect(one.owned.count == 5)
    }

    @Test func `a share group assigns new partitions and topics and drops deleted ones`() throws {
        let play = try play()
        var one = play.shareConsumer("one", topics: ["t", "new"])
        #expect(one.owned.count == 3)
        let more = try Play.image([("t", 5), ("u", 2), ("new", 1)])
        play.perform(
            play.shard.metadataChanged(
                more, topics: ["t", "new"], now: play.now, time: play.time))
        play.beat(&one)
        #expect(one.owned.count == 6)
        let states = try #require(play.keeper.states["s"])
        let starts = states.sorted { PartitionKey.isOrdered($0.key, before: $1.key) }
        #expect(starts.map(\.value.start) == [-1, -1, -1, 0, 0, -1], "added partitions start at 0")
        let fewer = try Play.image([("t", 5)])
        let gone = try #require(more.topicID(named: "new"))
        play.perform(play.shard.topicsDeleted([gone: "new"], now: play.now, time: play.time))
        play.perform(
            play.shard.metadataChanged(fewer, topics: ["new"], now: play.now, time: play.time))
        play.beat(&one)
        #expect(one.owned.count == 5)
        #expect(play.shard.initializedPartitions(of: "s")?.count == 5)
    }

    @Test func `a share group survives a coordinator failover`() throws {
        let play = try play()
        var one = play.shareConsumer("one")
        let next = play.successor()
        #expect(next.shard.describeShare("s") == play.shard.describeShare("s"))
        next.beat(&one)
        #expect(one.error == .none)
        #expect(one.owned.count == 3)
        next.pass(.seconds(46))
        #expect(next.shard.describeShare("s")?.state == "Empty")
    }

    /// State that partition leaders still write for a deleted group must not affect a new group with the same ID.
    @Test(arguments: [Duration.zero, .seconds(1_800_000_000)])
    func `a recreated share group never reuses an epoch of the deleted group`(_ clock: Duration)
        throws
    {
        let play = try play()
        play.clockOffset = clock
        var epochs: [Int32] = []
        for _ in 1...3 {
            var one = play.shareConsumer("one")
            epochs.append(one.epoch)
            let states = try #require(play.keeper.states["s"])
            #expect(states.values.allSatisfy { $0.epoch >= one.epoch - 1 })
            play.beat(&one) { $0.epoch = -1 }
            #expect(play.error(play.delete("s")) == ErrorCode.none)
        }
        #expect(epochs == Array(Set(epochs)).sorted())
        let next = play.successor()
        next.clockOffset = clock + .seconds(60)
        let one = next.shareConsumer("one")
        #expect(clock == .zero || one.epoch > epochs[2])
    }

    @Test func `the first epoch is 1 whatever the clock and other groups' epochs are`() throws {
        let play = try play()
        play.clockOffset = .seconds(1_800_000_000)
        #expect(play.shareConsumer("one").epoch < 5)
        var deleted = DeletedShareGroups()
        deleted.add("other", lastEpoch: 40)
        #expect(deleted.epochBeforeFirst(of: "s", at: play.time) == 0)
    }

    @Test func `a recreated group's epoch has a top byte of 0`() {
        let time = Timestamp(1_800_000_000_000)
        var deleted = DeletedShareGroups()
        deleted.add("compacted", lastEpoch: 0)
        deleted.add("large", lastEpoch: 62_000_000)
        let first = deleted.epochBeforeFirst(of: "compacted", at: time)
        #expect((1 << 20..<1 << 24).contains(first))
        #expect(deleted.epochBeforeFirst(of: "compacted", at: time + .seconds(9)) != first)
        #expect(deleted.epochBeforeFirst(of: "large", at: time) == 0)
    }

    @Test func `only a limited number of deleted groups is remembered`() {
        var deleted = DeletedShareGroups()
        for number in 0...2 * DeletedShareGroups.rememberedMin {
            deleted.add("\(number)", lastEpoch: 7)
        }
        #expect(deleted.epochBeforeFirst(of: "0", at: Timestamp(0)) == 0)
        #expect(
            deleted.epochBeforeFirst(of: "\(DeletedShareGroups.rememberedMin)", at: Timestamp(0))
                == 7)
    }

    @Test func `share groups and groups of other types cannot use each other's group IDs`() throws {
        let play = try play()
        var one = play.shareConsumer("one")
        var consumer = Consumer(id: "one")
        play.beat(&consumer, in: "s")
        #expect(consumer.error == .groupIdNotFound)
        #expect(play.joined(play.join("s"))?.error == .inconsistentGroupProtocol)
        #expect(play.heartbeat("s", "one", 1) == .unknownMemberId)
        #expect(play.synced(play.sync("s", "one", 1))?.error == .unknownMemberId)
        #expect(play.commit("s") == .error(.groupIdNotFound))
        let deletion = play.ask {
            $0.deleteOffsets(of: "s", [TopicPartition("t", 0)], $1, now: $2, time: $3)
        }
        #expect(play.error(deletion) == .groupIdNotFound)
        #expect(play.shard.describeClassic("s") == nil)
        #expect(play.shard.describeConsumer("s") == nil)
        consumer = Consumer(id: "one")
        play.beat(&consumer, in: "g")
        _ = play.commit("offsets")
        for other in ["g", "offsets"] {
            one.epoch = 0
            play.beat(&one, in: Identifier(other))
            #expect(one.error == .groupIdNotFound)
            #expect(play.shard.describeShare(Identifier(other)) == nil)
        }
        let listed = play.shard.listing.map { [$0.id.text, $0.type, $0.state] }
        #expect(
            listed == [
                ["g", "consumer", "Stable"], ["offsets", "classic", "Empty"],
                ["s", "share", "Stable"],
            ])
    }
}
