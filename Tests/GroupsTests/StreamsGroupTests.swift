import InternalRecords
import Metadata
import Model
import Testing

@testable import Groups

@Suite("Streams group (KIP-1071)")
struct StreamsGroupTests {
    private func play(
        _ settings: GroupSettings = Play.promptStreams,
        _ topics: [(name: Identifier, partitions: Int32)] = [("t", 4)]
    ) throws -> Play {
        Play(settings, image: try Play.image(topics))
    }

    private func state(_ play: Play) -> String? { play.shard.describeStreams("a")?.state }

    // MARK: Members

    @Test func `the first member of a streams group is assigned all tasks immediately`() throws {
        let play = try play()
        var one = StreamsThread("one")
        play.beat(&one)
        #expect(one.error == .none)
        #expect(one.epoch == 2)
        #expect(one.owned.active.texts == ["0_0", "0_1", "0_2", "0_3"])
        #expect(one.told.isEmpty)
        #expect(one.reply.interval == .seconds(5))
        #expect(state(play) == "Stable")
        #expect(play.rebalances.map(\.cause) == [.memberJoined])
        play.beat(&one)
        #expect(one.reply.tasks == nil)
    }

    @Test func `a task moves to another member only after its owner has revoked it`() throws {
        let play = try play()
        var one = StreamsThread("one")
        var two = StreamsThread("two")
        play.beat(&one)
        play.beat(&two)
        #expect(two.owned.isEmpty)
        #expect(two.reply.interval == .milliseconds(250))
        #expect(state(play) == "Reconciling")
        // The first member must revoke two tasks but has not confirmed that yet.
        play.beat(&one)
        #expect(one.owned.active.count == 2)
        play.beat(&two)
        #expect(two.owned.isEmpty)
        play.beat(&one)
        play.beat(&two)
        #expect(two.owned.active.count == 2)
        #expect(one.owned.active.isDisjoint(with: two.owned.active))
        #expect(one.epoch == 3 && two.epoch == 3)
        #expect(state(play) == "Stable")
    }

    @Test func `a streams member is removed when its rebalance timeout or session expires`() throws
    {
        let play = try play()
        var one = StreamsThread("one")
        var two = StreamsThread("two")
        play.beat(&one)
        play.beat(&two)
        play.beat(&one)
        for _ in 0..<13 {
            play.pass(.seconds(5))
            play.beat(&one) { $0.owned = nil }
            play.beat(&two)
        }
        #expect(one.error == .unknownMemberId)
        #expect(two.owned.active.count == 4)
        play.pass(.seconds(46))
        #expect(state(play) == "Empty")
        #expect(play.rebalances.last?.cause == .sessionExpired)
    }

    @Test func `the tasks of a member that leaves are reassigned to the remaining members`() throws
    {
        let play = try play()
        var threads = [StreamsThread("one"), StreamsThread("two")]
        play.settle(&threads)
        play.beat(&threads[0]) { $0.epoch = -1 }
        #expect(threads[0].epoch == -1)
        play.beat(&threads[1])
        #expect(threads[1].owned.active.count == 4)
        play.beat(&threads[0]) { $0.epoch = -1 }
        #expect(threads[0].error == .unknownMemberId)
    }

    @Test func `a static streams member that leaves temporarily gets its tasks back on rejoin`()
        throws
    {
        let play = try play()
        var threads = [StreamsThread("one", instance: "i"), StreamsThread("two")]
        play.settle(&threads)
        let before = threads[0].owned
        play.beat(&threads[0]) { $0.epoch = -2 }
        #expect(threads[0].epoch == -2)
        play.beat(&threads[1])
        #expect(threads[1].owned.active.count == 2)
        var back = StreamsThread("again", instance: "i")
        play.beat(&back)
        #expect(back.error == .none)
        #expect(back.owned == before)
        var other = StreamsThread("other", instance: "i")
        play.beat(&other)
        #expect(other.error == .unreleasedInstanceId)
        play.beat(&other) { ($0.epoch, $0.topology) = (3, nil) }
        #expect(other.error == .fencedInstanceId)
    }

    @Test func `a wrong member epoch is fenced, but the previous epoch gets the tasks resent`()
        throws
    {
        let play = try play()
        var one = StreamsThread("one")
        play.beat(&one)
        play.beat(&one) { $0.epoch = 7 }
        #expect(one.error == .fencedMemberEpoch)
        var two = StreamsThread("two")
        play.beat(&two)
        play.beat(&one)
        play.beat(&one)
        #expect(one.epoch == 3)
        play.beat(&one) { $0.epoch = 2 }
        #expect(one.error == .none)
        #expect(one.reply.tasks == one.owned)
        play.beat(&one) { $0.epoch = 1 }
        #expect(one.error == .fencedMemberEpoch)
    }

    @Test func `a full streams group rejects new members but lets existing ones rejoin`() throws {
        var settings = Play.promptStreams
        settings.streams.sizeMax = 1
        let play = try play(settings)
        var one = StreamsThread("one")
        var two = StreamsThread("two")
        play.beat(&one)
        play.beat(&two)
        #expect(two.error == .groupMaxSizeReached)
        one.epoch = 0
        play.beat(&one)
        #expect(one.error == .none)
    }

    @Test func `a streams heartbeat with invalid fields is rejected`() throws {
        let play = try play()
        var one = StreamsThread("one")
        func refused(_ change: (inout StreamsHeartbeat) -> Void) -> ErrorCode {
            play.beat(&one, change: change)
            return one.error
        }
        #expect(refused { $0.memberID = "" } == .invalidRequest)
        #expect(refused { $0.rebalance = nil } == .invalidRequest)
        #expect(refused { $0.topology = nil } == .invalidRequest)
        #expect(refused { $0.epoch = -3 } == .invalidRequest)
        #expect(refused { $0.epoch = -2 } == .invalidRequest)
        #expect(refused { $0.isOwnedIncomplete = true } == .invalidRequest)
        #expect(refused { $0.owned?.active = [TaskID("0", 0)] } == .invalidRequest)
        #expect(refused { ($0.epoch, $0.topology) = (1, nil) } == .groupIdNotFound)
        let endless = StreamsGroupTopologyValue(
            subtopologies: (0..<StreamsGroupTopologyValue.sizeMax).map {
                .init(subtopologyID: "\($0)", sourceTopics: ["t"])
            })
        #expect(refused { $0.topology = endless } == .streamsInvalidTopology)
        play.beat(&one)
        #expect(refused { $0.owned?.active = [TaskID("9", 0)] } == .invalidRequest)
        #expect(refused { $0.owned?.active = [TaskID("0", 4)] } == .invalidRequest)
        #expect(refused { $0.topology = .simple } == .invalidRequest)
    }

    // MARK: Topologies

    @Test func `a streams group reports missing topics and assigns no tasks until they exist`()
        throws
    {
        let play = try play(Play.promptStreams, [("t", 3)])
        var one = StreamsThread("one")
        play.beat(&one, running: .counting)
        #expect(one.told == [.missingInternalTopics])
        #expect(one.owned.isEmpty)
        #expect(one.reply.missingTopics.map(\.name) == ["c", "r"])
        #expect(one.reply.missingTopics.allSatisfy { $0.partitionCount == 3 })
        #expect(one.reply.interval == .milliseconds(250))
        #expect(state(play) == "NotReady")
        try play.change([("t", 3), ("r", 3), ("c", 3)])
        play.beat(&one)
        #expect(one.told.isEmpty)
        #expect(one.owned.active.count == 6)
        #expect(state(play) == "Stable")
        // Without its source topic, the group assigns no tasks.
        try play.change([("r", 3), ("c", 3)])
        play.beat(&one)
        #expect(one.told == [.missingSourceTopics])
        #expect(one.owned.isEmpty)
    }

    @Test func `a member may report and then revoke tasks whose partitions no longer exist`() throws
    {
        let play = try play()
        var one = StreamsThread("one")
        play.beat(&one)
        try play.change([("t", 2)])
        play.beat(&one)
        #expect(one.error == .none)
        #expect(one.owned.active.texts == ["0_0", "0_1"])
        play.beat(&one)
        #expect(state(play) == "Stable")
    }

    @Test func `a topology change is rejected until the streams group is empty`() throws {
        let play = try play(Play.promptStreams, [("t", 2), ("r", 2), ("c", 2)])
        var one = StreamsThread("one")
        var two = StreamsThread("two")
        play.beat(&one)
        play.beat(&two, running: .counting)
        #expect(two.error == .invalidRequest)
        #expect(two.message == "Topology updates are not supported yet.")
        play.beat(&one) { $0.epoch = -1 }
        play.beat(&two, running: .counting)
        #expect(two.error == .none)
        #expect(two.owned.active.count == 4)
    }

    @Test func `a member with an older topology epoch receives the stale topology status`() throws {
        let play = try play()
        var topology = StreamsGroupTopologyValue.simple
        topology.epoch = 5
        var one = StreamsThread("one")
        var two = StreamsThread("two")
        play.beat(&one, running: topology)
        play.beat(&two)
        #expect(two.error == .none)
        #expect(two.told == [.staleTopology])
    }

    @Test func `a shutdown request is sent to all members until the streams group is empty`() throws
    {
        let play = try play()
        var threads = [StreamsThread("one"), StreamsThread("two")]
        play.settle(&threads)
        play.beat(&threads[0]) { $0.wantsShutdown = true }
        play.beat(&threads[1])
        #expect(threads[0].told == [.shutdownApplication])
        #expect(threads[1].told == [.shutdownApplication])
        for index in threads.indices { play.beat(&threads[index]) { $0.epoch = -1 } }
        var next = StreamsThread("next")
        play.beat(&next)
        #expect(next.told.isEmpty)
    }

    // MARK: Target assignment

    @Test func `the first task assignment waits for the initial rebalance delay`() throws {
        var settings = Play.promptStreams
        settings.streams.initialDelay = .seconds(3)
        let play = try play(settings)
        var threads = [StreamsThread("one"), StreamsThread("two")]
        for index in threads.indices { play.beat(&threads[index]) }
        #expect(threads.allSatisfy { $0.epoch == 1 && $0.owned.isEmpty })
        #expect(threads.allSatisfy { $0.told == [.assignmentDelayed] })
        #expect(threads[0].reply.interval == .milliseconds(3050))
        play.pass(.milliseconds(3050))
        for index in threads.indices { play.beat(&threads[index]) }
        #expect(threads.allSatisfy { $0.owned.active.count == 2 && $0.told.isEmpty })
    }

    @Test func `a streams group's own configuration overrides the broker defaults`() throws {
        var settings = Play.promptStreams
        settings.streams.initialDelay = .seconds(3)
        var image = try Play.image([("t", 2), ("r", 2), ("c", 2)])
        try Play.set("streams.initial.rebalance.delay.ms", "0", of: "a", in: &image)
        try Play.set("streams.num.standby.replicas", "1", of: "a", in: &image)
        try Play.set("streams.heartbeat.interval.ms", "7000", of: "a", in: &image)
        let play = Play(settings, image: image)
        var threads = [StreamsThread("one"), StreamsThread("two")]
        play.settle(&threads, running: .counting)
        #expect(threads[0].reply.interval == .seconds(7))
        #expect(threads.allSatisfy { $0.owned.active.count == 2 })
        #expect(threads.flatMap { $0.owned.standby.texts }.sorted() == ["1_0", "1_1"])
        #expect(threads.allSatisfy { $0.owned.active.isDisjoint(with: $0.owned.standby) })
        // A configuration change takes effect with the next heartbeat.
        try Play.set("streams.num.standby.replicas", "0", of: "a", in: &image)
        play.shard.image = image
        play.settle(&threads, running: .counting)
        #expect(threads.allSatisfy { $0.owned.standby.isEmpty })
    }

    @Test func `endpoint information is sent only to members with an outdated endpoint epoch`()
        throws
    {
        let play = try play()
        var threads = [StreamsThread("one"), StreamsThread("two")]
        threads[0].endpoint = StreamsEndpoint(host: "h", port: 1)
        play.settle(&threads)
        let known = threads[1].endpointEpoch
        play.beat(&threads[1])
        #expect(threads[1].reply.endpoints == nil)
        #expect(threads[1].endpointEpoch == known)
        play.beat(&threads[1]) { $0.endpointEpoch = -1 }
        let found = threads[1].reply.endpoints ?? []
        #expect(found.map(\.endpoint) == [StreamsEndpoint(host: "h", port: 1)])
        #expect(found.first?.active.map(\.name) == ["t"])
        #expect(found.first?.active.first?.partitions.count == 2)
    }

    @Test func `a new coordinator sends the endpoints again, with a small epoch`() throws {
        let play = try play()
        var threads = [StreamsThread("one"), StreamsThread("two")]
        threads[0].endpoint = StreamsEndpoint(host: "h", port: 1)
        play.settle(&threads)
        let next = play.successor()
        for index in threads.indices {
            next.beat(&threads[index])
            #expect(threads[index].reply.endpoints?.count == 1)
            #expect(threads[index].endpointEpoch < 100)
        }
        next.beat(&threads[1])
        #expect(threads[1].reply.endpoints == nil)
    }

    @Test func `the target assignment of a large streams group is computed off the event loop`()
        throws
    {
        var settings = Play.promptStreams
        settings.streams.offloadMin = 8
        let play = try play(settings)
        var one = StreamsThread("one")
        var two = StreamsThread("two")
        play.beat(&one)
        #expect(play.targetsWanted.isEmpty)
        play.beat(&two)
        #expect(play.targetsWanted == ["a"])
        #expect(two.told == [.assignmentDelayed])
        #expect(two.reply.interval == .milliseconds(50))
        #expect(play.beginTargets() == 1)
        // A member that joins now waits for the next target, which is requested when this one completes.
        var three = StreamsThread("three")
        play.beat(&three)
        #expect(play.beginTargets() == 0)
        play.endTargets()
        #expect(play.beginTargets() == 1)
        play.endTargets()
        var threads = [one, two, three]
        play.settle(&threads)
        #expect(threads.map(\.owned.active.count).sorted() == [1, 1, 2])
        #expect(state(play) == "Stable")
    }

    // MARK: Persistence

    @Test func `a streams group survives a coordinator failover without a rebalance`() throws {
        let play = try play(Play.promptStreams, [("t", 2), ("r", 2), ("c", 2)])
        var threads = [StreamsThread("one"), StreamsThread("two")]
        play.settle(&threads, running: .counting)
        let next = play.successor()
        #expect(next.shard.describeStreams("a") == play.shard.describeStreams("a"))
        let before = next.log.count
        for index in threads.indices { next.beat(&threads[index]) }
        #expect(threads.allSatisfy { $0.error == .none && $0.reply.tasks == nil })
        #expect(next.log.count == before)
        next.pass(.seconds(46))
        #expect(next.shard.describeStreams("a")?.state == "Empty")
        #expect(next.error(next.delete("a")) == ErrorCode.none)
        #expect(next.successor().shard.describeStreams("a") == nil)
    }

    @Test func `offsets are kept when an empty group converts between classic and streams`() throws
    {
        let play = try play()
        _ = play.commit("a", MemberClaim(""), 5)
        var one = StreamsThread("one")
        play.beat(&one)
        #expect(one.error == .none)
        #expect(play.shard.offsets(of: "a").count == 1)
        #expect(play.joined(play.join("a"))?.error == .inconsistentGroupProtocol)
        #expect(play.shard.listing.map(\.type) == ["streams"])
        play.beat(&one) { $0.epoch = -1 }
        _ = play.join("a", takesMemberID: false)
        #expect(play.shard.describeStreams("a") == nil)
        #expect(play.shard.offsets(of: "a").count == 1)
        var two = StreamsThread("two")
        play.beat(&two)
        #expect(two.error == .groupIdNotFound)
    }

    @Test func `a commit with an older epoch is accepted only for tasks the member has kept`()
        throws
    {
        let play = try play()
        var one = StreamsThread("one")
        play.beat(&one)
        func commit(_ member: Identifier, _ epoch: Int32, _ partition: Int32) -> GroupReply? {
            play.commit(
                "a", MemberClaim(member, generation: epoch), key: PartitionKey(.zero, partition))
        }
        #expect(commit("one", 2, 0) == .offsets([.none]))
        #expect(commit("two", 2, 0) == .error(.unknownMemberId))
        #expect(commit("", -1, 0) == .error(.unknownMemberId))
        var two = StreamsThread("two")
        play.beat(&two)
        play.beat(&one)
        play.beat(&one)
        #expect(one.epoch == 3)
        let (kept, lost) = (
            one.owned.active.first?.partition ?? 0,
            Set<Int32>(0..<4).subtracting(
                one.owned.active.map(\.partition)
            ).first ?? 0
        )
        #expect(commit("one", 2, kept) == .offsets([.none]))
        #expect(commit("one", 2, lost) == .error(.staleMemberEpoch))
        #expect(commit("one", 4, kept) == .error(.staleMemberEpoch))
    }
}
