import InternalRecords
import Metadata
import Model
import Testing

@testable import Groups

@Suite("Streams group (KIP-1071)")
struct StreamsGroupTests {
    private func fixture(
        _ settings: GroupSettings = GroupCoordinatorFixture.streamsSettingsWithoutDelay,
        _ topics: [(name: Identifier, partitions: Int32)] = [("t", 4)]
    ) throws -> GroupCoordinatorFixture {
        GroupCoordinatorFixture(settings, image: try GroupCoordinatorFixture.image(topics))
    }

    private func state(_ fixture: GroupCoordinatorFixture) -> String? {
        fixture.shard.describeStreams("a")?.state
    }

    // MARK: Members

    @Test func `the first member of a streams group is assigned all tasks immediately`() throws {
        let fixture = try fixture()
        var one = FakeStreamsThread("one")
        fixture.sendHeartbeat(&one)
        #expect(one.error == .none)
        #expect(one.epoch == 2)
        #expect(one.owned.active.texts == ["0_0", "0_1", "0_2", "0_3"])
        #expect(one.statusKinds.isEmpty)
        #expect(one.reply.interval == .seconds(5))
        #expect(state(fixture) == "Stable")
        #expect(fixture.rebalances.map(\.cause) == [.memberJoined])
        fixture.sendHeartbeat(&one)
        #expect(one.reply.tasks == nil)
    }

    @Test func `a task moves to another member only after its owner has revoked it`() throws {
        let fixture = try fixture()
        var one = FakeStreamsThread("one")
        var two = FakeStreamsThread("two")
        fixture.sendHeartbeat(&one)
        fixture.sendHeartbeat(&two)
        #expect(two.owned.isEmpty)
        #expect(two.reply.interval == .milliseconds(250))
        #expect(state(fixture) == "Reconciling")
        // The first member must revoke two tasks but has not confirmed that yet.
        fixture.sendHeartbeat(&one)
        #expect(one.owned.active.count == 2)
        fixture.sendHeartbeat(&two)
        #expect(two.owned.isEmpty)
        fixture.sendHeartbeat(&one)
        fixture.sendHeartbeat(&two)
        #expect(two.owned.active.count == 2)
        #expect(one.owned.active.isDisjoint(with: two.owned.active))
        #expect(one.epoch == 3 && two.epoch == 3)
        #expect(state(fixture) == "Stable")
    }

    @Test func `a streams member is removed when its rebalance timeout or session expires`() throws
    {
        let fixture = try fixture()
        var one = FakeStreamsThread("one")
        var two = FakeStreamsThread("two")
        fixture.sendHeartbeat(&one)
        fixture.sendHeartbeat(&two)
        fixture.sendHeartbeat(&one)
        for _ in 0..<13 {
            fixture.advanceTime(.seconds(5))
            fixture.sendHeartbeat(&one) { $0.owned = nil }
            fixture.sendHeartbeat(&two)
        }
        #expect(one.error == .unknownMemberId)
        #expect(two.owned.active.count == 4)
        fixture.advanceTime(.seconds(46))
        #expect(state(fixture) == "Empty")
        #expect(fixture.rebalances.last?.cause == .sessionExpired)
    }

    @Test func `the tasks of a member that leaves are reassigned to the remaining members`() throws
    {
        let fixture = try fixture()
        var threads = [FakeStreamsThread("one"), FakeStreamsThread("two")]
        fixture.converge(&threads)
        fixture.sendHeartbeat(&threads[0]) { $0.epoch = -1 }
        #expect(threads[0].epoch == -1)
        fixture.sendHeartbeat(&threads[1])
        #expect(threads[1].owned.active.count == 4)
        fixture.sendHeartbeat(&threads[0]) { $0.epoch = -1 }
        #expect(threads[0].error == .unknownMemberId)
    }

    @Test func `a static streams member that leaves temporarily gets its tasks back on rejoin`()
        throws
    {
        let fixture = try fixture()
        var threads = [FakeStreamsThread("one", instance: "i"), FakeStreamsThread("two")]
        fixture.converge(&threads)
        let before = threads[0].owned
        fixture.sendHeartbeat(&threads[0]) { $0.epoch = -2 }
        #expect(threads[0].epoch == -2)
        fixture.sendHeartbeat(&threads[1])
        #expect(threads[1].owned.active.count == 2)
        var back = FakeStreamsThread("again", instance: "i")
        fixture.sendHeartbeat(&back)
        #expect(back.error == .none)
        #expect(back.owned == before)
        var other = FakeStreamsThread("other", instance: "i")
        fixture.sendHeartbeat(&other)
        #expect(other.error == .unreleasedInstanceId)
        fixture.sendHeartbeat(&other) { ($0.epoch, $0.topology) = (3, nil) }
        #expect(other.error == .fencedInstanceId)
    }

    @Test
    func
        `a streams group fences a wrong member epoch but accepts a retry with the previous epoch`()
        throws
    {
        let fixture = try fixture()
        var one = FakeStreamsThread("one")
        fixture.sendHeartbeat(&one)
        fixture.sendHeartbeat(&one) { $0.epoch = 7 }
        #expect(one.error == .fencedMemberEpoch)
        var two = FakeStreamsThread("two")
        fixture.sendHeartbeat(&two)
        fixture.sendHeartbeat(&one)
        fixture.sendHeartbeat(&one)
        #expect(one.epoch == 3)
        fixture.sendHeartbeat(&one) { $0.epoch = 2 }
        #expect(one.error == .none)
        #expect(one.reply.tasks == one.owned)
        fixture.sendHeartbeat(&one) { $0.epoch = 1 }
        #expect(one.error == .fencedMemberEpoch)
    }

    @Test func `a full streams group rejects new members but lets existing ones rejoin`() throws {
        var settings = GroupCoordinatorFixture.streamsSettingsWithoutDelay
        settings.streams.maxSize = 1
        let fixture = try fixture(settings)
        var one = FakeStreamsThread("one")
        var two = FakeStreamsThread("two")
        fixture.sendHeartbeat(&one)
        fixture.sendHeartbeat(&two)
        #expect(two.error == .groupMaxSizeReached)
        one.epoch = 0
        fixture.sendHeartbeat(&one)
        #expect(one.error == .none)
    }

    @Test func `a streams heartbeat with invalid fields is rejected`() throws {
        let fixture = try fixture()
        var one = FakeStreamsThread("one")
        func rejected(_ change: (inout StreamsHeartbeat) -> Void) -> ErrorCode {
            fixture.sendHeartbeat(&one, change: change)
            return one.error
        }
        #expect(rejected { $0.memberID = "" } == .invalidRequest)
        #expect(rejected { $0.rebalanceTimeout = nil } == .invalidRequest)
        #expect(rejected { $0.topology = nil } == .invalidRequest)
        #expect(rejected { $0.epoch = -3 } == .invalidRequest)
        #expect(rejected { $0.epoch = -2 } == .invalidRequest)
        #expect(rejected { $0.owned = nil } == .invalidRequest)
        #expect(rejected { $0.isOwnedIncomplete = true } == .invalidRequest)
        #expect(rejected { $0.owned?.active = [TaskID("0", 0)] } == .invalidRequest)
        #expect(rejected { ($0.epoch, $0.topology) = (1, nil) } == .groupIdNotFound)
        let endless = StreamsGroupTopologyValue(
            subtopologies: (0..<StreamsGroupTopologyValue.maxSize).map {
                .init(subtopologyID: "\($0)", sourceTopics: ["t"])
            })
        #expect(rejected { $0.topology = endless } == .streamsInvalidTopology)
        fixture.sendHeartbeat(&one)
        #expect(rejected { $0.owned?.active = [TaskID("9", 0)] } == .invalidRequest)
        #expect(rejected { $0.owned?.active = [TaskID("0", 4)] } == .invalidRequest)
        #expect(rejected { $0.topology = .simple } == .invalidRequest)
    }

    // MARK: Topologies

    @Test func `a streams group reports missing topics and assigns no tasks until they exist`()
        throws
    {
        let fixture = try fixture(GroupCoordinatorFixture.streamsSettingsWithoutDelay, [("t", 3)])
        var one = FakeStreamsThread("one")
        fixture.sendHeartbeat(&one, running: .counting)
        #expect(one.statusKinds == [.missingInternalTopics])
        #expect(one.owned.isEmpty)
        #expect(one.reply.missingTopics.map(\.name) == ["c", "r"])
        #expect(one.reply.missingTopics.allSatisfy { $0.partitionCount == 3 })
        #expect(one.reply.interval == .milliseconds(250))
        #expect(state(fixture) == "NotReady")
        try fixture.change([("t", 3), ("r", 3), ("c", 3)])
        fixture.sendHeartbeat(&one)
        #expect(one.statusKinds.isEmpty)
        #expect(one.owned.active.count == 6)
        #expect(state(fixture) == "Stable")
        // Without its source topic, the group assigns no tasks.
        try fixture.change([("r", 3), ("c", 3)])
        fixture.sendHeartbeat(&one)
        #expect(one.statusKinds == [.missingSourceTopics])
        #expect(one.owned.isEmpty)
    }

    @Test
    func
        `a streams member's heartbeat is accepted when it owns tasks whose partitions no longer exist`()
        throws
    {
        let fixture = try fixture()
        var one = FakeStreamsThread("one")
        fixture.sendHeartbeat(&one)
        try fixture.change([("t", 2)])
        fixture.sendHeartbeat(&one)
        #expect(one.error == .none)
        #expect(one.owned.active.texts == ["0_0", "0_1"])
        fixture.sendHeartbeat(&one)
        #expect(state(fixture) == "Stable")
    }

    @Test func `a topology change is rejected until the streams group is empty`() throws {
        let fixture = try fixture(
            GroupCoordinatorFixture.streamsSettingsWithoutDelay, [("t", 2), ("r", 2), ("c", 2)])
        var one = FakeStreamsThread("one")
        var two = FakeStreamsThread("two")
        fixture.sendHeartbeat(&one)
        fixture.sendHeartbeat(&two, running: .counting)
        #expect(two.error == .invalidRequest)
        #expect(two.message == "Topology updates are not supported yet.")
        fixture.sendHeartbeat(&one) { $0.epoch = -1 }
        fixture.sendHeartbeat(&two, running: .counting)
        #expect(two.error == .none)
        #expect(two.owned.active.count == 4)
    }

    @Test func `a streams group keeps its offsets when it adopts a changed topology`() throws {
        let fixture = try fixture(
            GroupCoordinatorFixture.streamsSettingsWithoutDelay, [("t", 2), ("r", 2), ("c", 2)])
        var one = FakeStreamsThread("one")
        var two = FakeStreamsThread("two")
        fixture.sendHeartbeat(&one)
        fixture.sendHeartbeat(&one) { $0.epoch = -1 }
        #expect(fixture.commit("a", MemberIdentity(""), 5) == .offsets([.none]))
        fixture.sendHeartbeat(&two, running: .counting)
        #expect(two.error == .none)
        #expect(fixture.failOver().shard.offsets(of: "a").count == 1)
    }

    @Test func `a member with an older topology epoch receives the stale topology status`() throws {
        let fixture = try fixture()
        var topology = StreamsGroupTopologyValue.simple
        topology.epoch = 5
        var one = FakeStreamsThread("one")
        var two = FakeStreamsThread("two")
        fixture.sendHeartbeat(&one, running: topology)
        fixture.sendHeartbeat(&two)
        #expect(two.error == .none)
        #expect(two.statusKinds == [.staleTopology])
    }

    @Test func `a shutdown request is sent to all members until the streams group is empty`() throws
    {
        let fixture = try fixture()
        var threads = [FakeStreamsThread("one"), FakeStreamsThread("two")]
        fixture.converge(&threads)
        fixture.sendHeartbeat(&threads[0]) { $0.requestsShutdown = true }
        fixture.sendHeartbeat(&threads[1])
        #expect(threads[0].statusKinds == [.shutdownApplication])
        #expect(threads[1].statusKinds == [.shutdownApplication])
        for index in threads.indices { fixture.sendHeartbeat(&threads[index]) { $0.epoch = -1 } }
        var next = FakeStreamsThread("next")
        fixture.sendHeartbeat(&next)
        #expect(next.statusKinds.isEmpty)
    }

    // MARK: Target assignment

    @Test func `the first task assignment waits for the initial rebalance delay`() throws {
        var settings = GroupCoordinatorFixture.streamsSettingsWithoutDelay
        settings.streams.initialDelay = .seconds(3)
        let fixture = try fixture(settings)
        var threads = [FakeStreamsThread("one"), FakeStreamsThread("two")]
        for index in threads.indices { fixture.sendHeartbeat(&threads[index]) }
        #expect(threads.allSatisfy { $0.epoch == 1 && $0.owned.isEmpty })
        #expect(threads.allSatisfy { $0.statusKinds == [.assignmentDelayed] })
        #expect(threads[0].reply.interval == .milliseconds(3050))
        fixture.advanceTime(.milliseconds(3050))
        for index in threads.indices { fixture.sendHeartbeat(&threads[index]) }
        #expect(threads.allSatisfy { $0.owned.active.count == 2 && $0.statusKinds.isEmpty })
    }

    @Test func `a streams group's own configuration overrides the broker defaults`() throws {
        var settings = GroupCoordinatorFixture.streamsSettingsWithoutDelay
        settings.streams.initialDelay = .seconds(3)
        var image = try GroupCoordinatorFixture.image([("t", 2), ("r", 2), ("c", 2)])
        try GroupCoordinatorFixture.set(
            "streams.initial.rebalance.delay.ms", "0", of: "a", in: &image)
        try GroupCoordinatorFixture.set("streams.num.standby.replicas", "1", of: "a", in: &image)
        try GroupCoordinatorFixture.set(
            "streams.heartbeat.interval.ms", "7000", of: "a", in: &image)
        let fixture = GroupCoordinatorFixture(settings, image: image)
        var threads = [FakeStreamsThread("one"), FakeStreamsThread("two")]
        fixture.converge(&threads, running: .counting)
        #expect(threads[0].reply.interval == .seconds(7))
        #expect(threads.allSatisfy { $0.owned.active.count == 2 })
        #expect(threads.flatMap { $0.owned.standby.texts }.sorted() == ["1_0", "1_1"])
        #expect(threads.allSatisfy { $0.owned.active.isDisjoint(with: $0.owned.standby) })
        // A configuration change takes effect with the next heartbeat.
        try GroupCoordinatorFixture.set("streams.num.standby.replicas", "0", of: "a", in: &image)
        fixture.shard.image = image
        fixture.converge(&threads, running: .counting)
        #expect(threads.allSatisfy { $0.owned.standby.isEmpty })
    }

    @Test func `endpoint information is sent only to members with an outdated endpoint epoch`()
        throws
    {
        let fixture = try fixture()
        var threads = [FakeStreamsThread("one"), FakeStreamsThread("two")]
        threads[0].endpoint = StreamsEndpoint(host: "h", port: 1)
        fixture.converge(&threads)
        let known = threads[1].endpointEpoch
        fixture.sendHeartbeat(&threads[1])
        #expect(threads[1].reply.endpoints == nil)
        #expect(threads[1].endpointEpoch == known)
        fixture.sendHeartbeat(&threads[1]) { $0.endpointEpoch = -1 }
        let found = threads[1].reply.endpoints ?? []
        #expect(found.map(\.endpoint) == [StreamsEndpoint(host: "h", port: 1)])
        #expect(found.first?.active.map(\.name) == ["t"])
        #expect(found.first?.active.first?.partitions.count == 2)
    }

    @Test
    func
        `after a failover the coordinator resends the streams endpoints with a small endpoint epoch`()
        throws
    {
        let fixture = try fixture()
        var threads = [FakeStreamsThread("one"), FakeStreamsThread("two")]
        threads[0].endpoint = StreamsEndpoint(host: "h", port: 1)
        fixture.converge(&threads)
        let next = fixture.failOver()
        for index in threads.indices {
            next.sendHeartbeat(&threads[index])
            #expect(threads[index].reply.endpoints?.count == 1)
            #expect(threads[index].endpointEpoch < 100)
        }
        next.sendHeartbeat(&threads[1])
        #expect(threads[1].reply.endpoints == nil)
    }

    @Test func `the target assignment of a large streams group is computed off the event loop`()
        throws
    {
        var settings = GroupCoordinatorFixture.streamsSettingsWithoutDelay
        settings.streams.offloadThreshold = 8
        let fixture = try fixture(settings)
        var one = FakeStreamsThread("one")
        var two = FakeStreamsThread("two")
        fixture.sendHeartbeat(&one)
        #expect(fixture.requestedTargets.isEmpty)
        fixture.sendHeartbeat(&two)
        #expect(fixture.requestedTargets == ["a"])
        #expect(two.statusKinds == [.assignmentDelayed])
        #expect(two.reply.interval == .milliseconds(50))
        #expect(fixture.beginTargets() == 1)
        // A member that joins now waits for the next target, which is requested when this one completes.
        var three = FakeStreamsThread("three")
        fixture.sendHeartbeat(&three)
        #expect(fixture.beginTargets() == 0)
        fixture.endTargets()
        #expect(fixture.beginTargets() == 1)
        fixture.endTargets()
        var threads = [one, two, three]
        fixture.converge(&threads)
        #expect(threads.map(\.owned.active.count).sorted() == [1, 1, 2])
        #expect(state(fixture) == "Stable")
    }

    // MARK: Persistence

    @Test func `a streams group survives a coordinator failover without a rebalance`() throws {
        let fixture = try fixture(
            GroupCoordinatorFixture.streamsSettingsWithoutDelay, [("t", 2), ("r", 2), ("c", 2)])
        var threads = [FakeStreamsThread("one"), FakeStreamsThread("two")]
        fixture.converge(&threads, running: .counting)
        let next = fixture.failOver()
        #expect(next.shard.describeStreams("a") == fixture.shard.describeStreams("a"))
        let before = next.log.count
        for index in threads.indices { next.sendHeartbeat(&threads[index]) }
        #expect(threads.allSatisfy { $0.error == .none && $0.reply.tasks == nil })
        #expect(next.log.count == before)
        next.advanceTime(.seconds(46))
        #expect(next.shard.describeStreams("a")?.state == "Empty")
        #expect(next.error(next.delete("a")) == ErrorCode.none)
        #expect(next.failOver().shard.describeStreams("a") == nil)
    }

    @Test func `offsets are kept when an empty group converts between classic and streams`() throws
    {
        let fixture = try fixture()
        _ = fixture.commit("a", MemberIdentity(""), 5)
        var one = FakeStreamsThread("one")
        fixture.sendHeartbeat(&one)
        #expect(one.error == .none)
        #expect(fixture.shard.offsets(of: "a").count == 1)
        #expect(fixture.joined(fixture.join("a"))?.error == .inconsistentGroupProtocol)
        #expect(fixture.shard.listing.map(\.type) == ["streams"])
        fixture.sendHeartbeat(&one) { $0.epoch = -1 }
        _ = fixture.join("a", requiresKnownMemberID: false)
        #expect(fixture.shard.describeStreams("a") == nil)
        #expect(fixture.shard.offsets(of: "a").count == 1)
        var two = FakeStreamsThread("two")
        fixture.sendHeartbeat(&two)
        #expect(two.error == .groupIdNotFound)
    }

    @Test
    func
        `an offset commit with an old member epoch is accepted only for tasks the member still owns`()
        throws
    {
        let fixture = try fixture()
        var one = FakeStreamsThread("one")
        fixture.sendHeartbeat(&one)
        func commit(_ member: Identifier, _ epoch: Int32, _ partition: Int32) -> GroupReply? {
            fixture.commit(
                "a", MemberIdentity(member, generation: epoch), key: PartitionKey(.zero, partition))
        }
        #expect(commit("one", 2, 0) == .offsets([.none]))
        #expect(commit("two", 2, 0) == .error(.unknownMemberId))
        #expect(commit("", -1, 0) == .error(.unknownMemberId))
        var two = FakeStreamsThread("two")
        fixture.sendHeartbeat(&two)
        fixture.sendHeartbeat(&one)
        fixture.sendHeartbeat(&one)
        #expect(one.epoch == 3)
        let (retained, lost) = (
            one.owned.active.first?.partition ?? 0,
            Set<Int32>(0..<4).subtracting(
                one.owned.active.map(\.partition)
            ).first ?? 0
        )
        #expect(commit("one", 2, retained) == .offsets([.none]))
        #expect(commit("one", 2, lost) == .error(.staleMemberEpoch))
        #expect(commit("one", 4, retained) == .error(.staleMemberEpoch))
    }
}
