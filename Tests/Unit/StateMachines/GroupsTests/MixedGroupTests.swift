import Bytes
import InternalRecords
import Metadata
import Model
import Testing

@testable import Groups

/// A simulated classic protocol consumer with eager rebalancing: it revokes all partitions before it rejoins.
private struct FakeClassicConsumer {
    var id: Identifier = ""
    var generation: Int32 = -1
    var instance: Identifier?
    var error = ErrorCode.none
    /// The assigned partitions by topic name.
    var owned: [Identifier: [Int32]] = [:]
    var count: Int { owned.values.reduce(0) { $0 + $1.count } }
}

extension GroupCoordinatorFixture {
    fileprivate func join(_ one: inout FakeClassicConsumer) {
        let instance = one.instance
        var ticket = join("g", one.id, instance: instance)
        if joined(ticket)?.error == .memberIdRequired {
            one.id = joined(ticket)?.memberID ?? ""
            ticket = join("g", one.id, instance: instance)
        }
        guard let reply = joined(ticket) else {
            Issue.record("a consumer group must respond immediately")
            return
        }
        one.error = reply.error
        guard reply.error == .none else { return }
        one.id = reply.memberID
        one.generation = reply.generation
        sync(&one)
    }

    fileprivate func sync(_ one: inout FakeClassicConsumer) {
        guard let reply = synced(sync("g", one.id, one.generation)) else { return }
        one.error = reply.error
        guard reply.error == .none, !reply.assignment.isEmpty else { return }
        var reader = ByteReader(reply.assignment)
        do {
            let version = try reader.int16()
            let read = try ConsumerProtocolAssignment(from: &reader, version: version)
            one.owned = [:]
            for topic in read.assignedPartitions { one.owned[topic.topic] = topic.partitions }
        } catch {
            Issue.record(error)
        }
    }

    /// Sends a heartbeat, and rejoins if the response is REBALANCE_IN_PROGRESS.
    fileprivate func sendHeartbeat(_ one: inout FakeClassicConsumer) {
        guard let error = heartbeat("g", one.id, one.generation, instance: one.instance) else {
            return
        }
        one.error = error
        guard error == .rebalanceInProgress else { return }
        one.owned = [:]
        join(&one)
    }
}

@Suite("Mixed classic and consumer protocol group")
struct MixedGroupTests {
    private func fixture() throws -> GroupCoordinatorFixture {
        let fixture = GroupCoordinatorFixture()
        fixture.shard.image = try GroupCoordinatorFixture.image([("t", 6)])
        return fixture
    }

    /// Creates a stable classic group of `count` members whose leader has divided topic `t` among them.
    private func classicGroup(_ fixture: GroupCoordinatorFixture, _ count: Int)
        -> [FakeClassicConsumer]
    {
        let tickets = (0..<count).map { _ in fixture.join("g", requiresKnownMemberID: false) }
        fixture.advanceTime(.seconds(10))
        var members = tickets.compactMap { fixture.joined($0) }.map {
            FakeClassicConsumer(id: $0.memberID, generation: $0.generation)
        }
        var request = SyncRequest("g")
        request.member = MemberIdentity(members[0].id, generation: 1)
        for (place, member) in members.enumerated() {
            let share = (0..<Int32(6)).filter { Int($0) % count == place }
            request.assignments.append((member.id, Self.assignment(["t": share])))
        }
        let submitted = request
        fixture.submit { $0.sync(submitted, $1, now: $2, time: $3) }
        for index in members.indices { fixture.sync(&members[index]) }
        return members
    }

    @Test
    func `members of an upgraded group keep their epoch until the background assignment ends`()
        throws
    {
        let fixture = try fixture()
        fixture.shard.settings.consumer.offloadThreshold = 0
        let tickets = classicGroup(fixture, 2).map { fixture.join("g", $0.id) }
        #expect(fixture.joined(tickets[0])?.generation == 2)
        var new = FakeConsumer(id: "new")
        fixture.sendHeartbeat(&new)
        let described = try #require(fixture.shard.describeConsumer("g"))
        #expect([described.epoch, described.targetEpoch, new.epoch] == [3, 2, 2])
    }

    private static func assignment(_ topics: [Identifier: [Int32]], userData: String = "")
        -> SharedBytes
    {
        var value = ConsumerProtocolAssignment()
        value.assignedPartitions = topics.sorted { $0.key < $1.key }.map {
            .init(topic: $0.key, partitions: $0.value)
        }
        if !userData.isEmpty { value.userData = SharedBytes(utf8: userData) }
        var writer = ByteWriter(capacity: 64)
        writer.int16(0)
        do { try value.encode(to: &writer, version: 0) } catch { Issue.record(error) }
        return writer.finish()
    }

    @Test func `a classic group keeps its assignments when a KIP-848 consumer upgrades it`()
        throws
    {
        let fixture = try fixture()
        var old = classicGroup(fixture, 2)
        #expect(old.map(\.count) == [3, 3])
        var new = FakeConsumer(id: "new")
        fixture.sendHeartbeat(&new)
        #expect(new.error == .none)
        #expect(new.owned.isEmpty)
        let described = fixture.shard.describeConsumer("g")
        #expect(described?.members.map(\.isClassic).filter { $0 }.count == 2)
        #expect(described?.members.map(\.assigned.count).sorted() == [0, 3, 3])
        #expect(fixture.shard.describeClassic("g") == nil)
        #expect(fixture.shard.listing.map(\.type) == ["consumer"])
        for _ in 0..<3 {
            for index in old.indices { fixture.sendHeartbeat(&old[index]) }
            fixture.sendHeartbeat(&new)
        }
        #expect(old.map(\.count) == [2, 2])
        #expect(old.map(\.error) == [.none, .none])
        #expect(new.owned.count == 2)
        #expect(fixture.shard.describeConsumer("g")?.state == "Stable")
        #expect(fixture.rebalances.last?.cause == .protocolChanged)
    }

    @Test func `a group downgrades and rebalances when its last KIP-848 consumer leaves`()
        throws
    {
        let fixture = try fixture()
        var old = classicGroup(fixture, 2)
        var new = FakeConsumer(id: "new")
        for _ in 0..<3 {
            fixture.sendHeartbeat(&new)
            for index in old.indices { fixture.sendHeartbeat(&old[index]) }
        }
        fixture.sendHeartbeat(&new) { $0.epoch = -1 }
        #expect(new.error == .none)
        #expect(fixture.shard.describeConsumer("g") == nil)
        #expect(fixture.shard.describeClassic("g")?.state == "PreparingRebalance")
        let codes = old.map { fixture.heartbeat("g", $0.id, $0.generation) }
        #expect(codes == [.rebalanceInProgress, .rebalanceInProgress])
        let tickets = old.map { fixture.join("g", $0.id) }
        #expect(fixture.joined(tickets[0])?.generation == old[0].generation + 1)
        #expect(tickets.compactMap { fixture.joined($0)?.members.count }.max() == 2)
        #expect(fixture.shard.listing.map(\.type) == ["classic"])
        // Committed offsets are kept across protocol changes.
        _ = fixture.failOver()
    }

    @Test func `a classic member keeps its unrevoked partitions across a downgrade and an upgrade`()
        throws
    {
        let fixture = try fixture()
        let old = classicGroup(fixture, 1)
        var (first, second) = (FakeConsumer(id: "first"), FakeConsumer(id: "second"))
        fixture.sendHeartbeat(&first)
        fixture.sendHeartbeat(&first) { $0.epoch = -1 }
        #expect(fixture.shard.describeConsumer("g") == nil)
        fixture.sendHeartbeat(&second)
        #expect(second.error == .none)
        #expect([old[0].count, second.owned.count] == [6, 0])
    }

    @Test func `a classic member that replaces the last KIP-848 consumer downgrades the group`()
        throws
    {
        let fixture = try fixture()
        var old = classicGroup(fixture, 2)
        var new = FakeConsumer(id: "new", instance: "i")
        for _ in 0..<3 {
            fixture.sendHeartbeat(&new)
            for index in old.indices { fixture.sendHeartbeat(&old[index]) }
        }
        var replacement = FakeClassicConsumer(instance: "i")
        fixture.join(&replacement)
        #expect(replacement.error == .none && replacement.count == 2)
        #expect(fixture.shard.describeConsumer("g") == nil)
        #expect(fixture.shard.describeClassic("g")?.state == "Stable")
        #expect(
            old.map { fixture.heartbeat("g", $0.id, $0.generation) } == [
                .some(.none), .some(.none),
            ])
        _ = fixture.failOver()
    }

    @Test func `a downgrade by a static member rebalances a group that is still reconciling`()
        throws
    {
        let fixture = try fixture()
        _ = classicGroup(fixture, 2)
        var new = FakeConsumer(id: "new", instance: "i")
        fixture.sendHeartbeat(&new)
        var replacement = FakeClassicConsumer(instance: "i")
        fixture.join(&replacement)
        #expect(replacement.error == .rebalanceInProgress)
        #expect(fixture.shard.describeClassic("g")?.state == "PreparingRebalance")
    }

    @Test func `a classic member can join a consumer group after MEMBER_ID_REQUIRED (KIP-394)`()
        throws
    {
        let fixture = try fixture()
        var new = FakeConsumer(id: "new")
        fixture.sendHeartbeat(&new)
        var late = FakeClassicConsumer()
        fixture.join(&late)
        #expect(late.error == .none)
        #expect(late.id.utf8.count == 22, "as in Kafka, the ID is a UUID without the client ID")
        #expect(late.count == 0)
        fixture.sendHeartbeat(&new)
        fixture.sendHeartbeat(&new)
        fixture.sendHeartbeat(&late)
        #expect(late.count == 3)
        #expect(new.owned.count == 3)
        #expect(
            fixture.commit("g", MemberIdentity(late.id, generation: late.generation))
                == .offsets([.none])
        )
        #expect(
            fixture.commit("g", MemberIdentity(late.id, generation: late.generation - 1))
                == .error(.illegalGeneration))
        let other = fixture.join("g") { $0.protocolType = "connect" }
        #expect(fixture.joined(other)?.error == .inconsistentGroupProtocol)
        let left = fixture.submit {
            $0.leave(
                "g",
                [
                    LeaveRequest(memberID: late.id, instanceID: nil, reason: nil),
                    LeaveRequest(memberID: "unknown", instanceID: nil, reason: nil),
                ], $1, now: $2, time: $3)
        }
        #expect(fixture.replies[left] == .left([.none, .unknownMemberId]))
        fixture.sendHeartbeat(&new)
        #expect(new.owned.count == 6)
    }

    @Test func `an admin LeaveGroup removes KIP-848 consumers by member ID or instance ID`() throws
    {
        let fixture = try fixture()
        var members = [
            FakeConsumer(id: "1"), FakeConsumer(id: "2", instance: "i"), FakeConsumer(id: "3"),
        ]
        for index in members.indices { fixture.sendHeartbeat(&members[index]) }
        let left = fixture.submit {
            $0.leave(
                "g",
                [
                    LeaveRequest(memberID: "1", instanceID: nil, reason: "r"),
                    LeaveRequest(memberID: "", instanceID: "i", reason: "r"),
                    LeaveRequest(memberID: "", instanceID: "j", reason: "r"),
                ], $1, now: $2, time: $3)
        }
        #expect(fixture.replies[left] == .left([.none, .none, .unknownMemberId]))
        for index in members.indices { fixture.sendHeartbeat(&members[index]) }
        #expect(members.map(\.error) == [.unknownMemberId, .unknownMemberId, .none])
        #expect(members[2].owned.count == 6)
        // Only classic members may send classic heartbeats.
        #expect(fixture.heartbeat("g", "3", members[2].epoch) == .unknownMemberId)
    }

    @Test
    func `a KIP-848 consumer can replace a classic static member that has the same instance ID`()
        throws
    {
        let fixture = try fixture()
        let tickets = ["a", "b"].map { fixture.join("g", instance: $0) }
        fixture.advanceTime(.seconds(10))
        var old = zip(["a", "b"], tickets.compactMap { fixture.joined($0) }).map {
            FakeClassicConsumer(id: $1.memberID, generation: $1.generation, instance: $0)
        }
        // The leader assigns all partitions to one member.
        var request = SyncRequest("g")
        request.member = MemberIdentity(old[0].id, generation: 1)
        request.assignments = [(old[0].id, Self.assignment(["t": [0, 1, 2, 3, 4, 5]]))]
        let submitted = request
        fixture.submit { $0.sync(submitted, $1, now: $2, time: $3) }
        fixture.sync(&old[0])
        // Instance `b` restarts without LeaveGroup, as static members of the classic protocol do.
        var new = FakeConsumer(id: "new", instance: "b")
        for _ in 0..<3 {
            fixture.sendHeartbeat(&new)
            #expect(new.error == .none)
            fixture.sendHeartbeat(&old[0])
        }
        #expect([new.owned.count, old[0].count] == [3, 3])
        #expect(fixture.shard.describeConsumer("g")?.members.count == 2)
        // The instance now uses the consumer protocol, so it must leave before it can be replaced.
        var another = FakeConsumer(id: "another", instance: "b")
        fixture.sendHeartbeat(&another)
        #expect(another.error == .unreleasedInstanceId)
    }

    @Test
    func `waiting classic members must rejoin after an upgrade that the settings allow has failed`()
        throws
    {
        let fixture = try fixture()
        let old = classicGroup(fixture, 2)
        let waiting = fixture.join("g", old[0].id)
        fixture.shard.settings.consumer.maxSize = 2
        var new = FakeConsumer(id: "new")
        fixture.sendHeartbeat(&new)
        #expect(new.error == .groupMaxSizeReached)
        #expect(fixture.joined(waiting)?.error == .rebalanceInProgress)
        let other = fixture.join("g", old[1].id)
        #expect(fixture.replies[other] == nil)
        let again = fixture.join("g", old[0].id)
        #expect([again, other].compactMap { fixture.joined($0)?.error } == [.none, .none])
    }

    @Test
    func `an upgrade that the settings forbid does not affect waiting classic members`() throws {
        let fixture = try fixture()
        let old = classicGroup(fixture, 2)
        let waiting = fixture.join("g", old[0].id)
        fixture.shard.settings.consumer.migration = .downgrade
        var new = FakeConsumer(id: "new")
        fixture.sendHeartbeat(&new)
        #expect(new.error == .groupIdNotFound)
        #expect(fixture.replies[waiting] == nil)
        let other = fixture.join("g", old[1].id)
        #expect([waiting, other].compactMap { fixture.joined($0)?.error } == [.none, .none])
    }

    @Test
    func
        `an OffsetFetch with a wrong epoch gets the error code that fits the member's group protocol`()
        throws
    {
        let fixture = try fixture()
        var (new, late) = (FakeConsumer(id: "new"), FakeClassicConsumer())
        fixture.sendHeartbeat(&new)
        fixture.join(&late)
        let codes = ["new", late.id].map {
            fixture.shard.validationError(ofFetch: MemberIdentity($0, generation: 7), in: "g")
        }
        #expect(codes == [.staleMemberEpoch, .illegalGeneration])
    }

    @Test func `a classic member of a consumer group is removed if it does not rejoin in time`()
        throws
    {
        let fixture = try fixture()
        var old = classicGroup(fixture, 1)
        var new = FakeConsumer(id: "new")
        fixture.sendHeartbeat(&new)
        for _ in 0..<14 {
            // The member keeps sending heartbeats but never rejoins.
            _ = fixture.heartbeat("g", old[0].id, old[0].generation)
            fixture.sendHeartbeat(&new)
            fixture.advanceTime(.seconds(5))
        }
        fixture.sendHeartbeat(&new)
        #expect(new.owned.count == 6)
        fixture.sendHeartbeat(&old[0])
        #expect(old[0].error == .unknownMemberId)
    }

    @Test func `a restarted classic static member keeps its assignment in a consumer group`() throws
    {
        let fixture = try fixture()
        var new = FakeConsumer(id: "new")
        fixture.sendHeartbeat(&new)
        var fixed = FakeClassicConsumer(instance: "i")
        fixture.join(&fixed)
        fixture.sendHeartbeat(&new)
        fixture.sendHeartbeat(&new)
        fixture.sendHeartbeat(&fixed)
        #expect(fixed.count == 3)
        let epoch = fixture.shard.describeConsumer("g")?.epoch
        var again = FakeClassicConsumer(instance: "i")
        fixture.join(&again)
        #expect(again.id != fixed.id)
        #expect(again.owned == fixed.owned)
        #expect(fixture.shard.describeConsumer("g")?.epoch == epoch)
        fixture.sendHeartbeat(&fixed)
        #expect(fixed.error == .fencedInstanceId)
    }

    @Test func `a classic member cannot join a consumer group if migration is disabled`() throws {
        let fixture = try fixture()
        var member = FakeConsumer(id: "new")
        fixture.sendHeartbeat(&member)
        var classic = FakeClassicConsumer()
        fixture.shard.settings.consumer.migration = .disabled
        fixture.join(&classic)
        #expect(classic.error == .inconsistentGroupProtocol)
        fixture.shard.settings.consumer.migration = .upgrade
        fixture.join(&classic)
        #expect(fixture.shard.describeConsumer("g")?.members.count == 2)
    }

    @Test func `a described member has a partition until the member has revoked the partition`()
        throws
    {
        let fixture = try fixture()
        var (slow, new) = (FakeConsumer(id: "1"), FakeConsumer(id: "2"))
        fixture.sendHeartbeat(&slow)
        fixture.sendHeartbeat(&new)
        // The response to this heartbeat requires the member to revoke three partitions.
        fixture.sendHeartbeat(&slow)
        func counts() -> [Int]? {
            fixture.shard.describeConsumer("g")?.members.map(\.assigned.count)
        }
        #expect(counts() == [6, 0])
        fixture.sendHeartbeat(&slow)
        fixture.sendHeartbeat(&new)
        #expect(counts() == [3, 3])
    }

    @Test
    func `a classic group is not upgraded if the policy forbids it or an assignment has user data`()
        throws
    {
        let fixture = try fixture()
        _ = classicGroup(fixture, 1)
        fixture.shard.settings.consumer.migration = .downgrade
        var new = FakeConsumer(id: "new")
        fixture.sendHeartbeat(&new)
        #expect(new.error == .groupIdNotFound)
        #expect(fixture.shard.describeClassic("g")?.state == "Stable")
        let own = try self.fixture()
        let id = own.makeStableGroup()[0]
        var request = SyncRequest("g")
        request.member = MemberIdentity(id, generation: 2)
        request.assignments = [(id, Self.assignment(["t": [0]], userData: "mine"))]
        let ticket = own.join("g", id)
        #expect(own.joined(ticket)?.generation == 2)
        let submitted = request
        own.submit { $0.sync(submitted, $1, now: $2, time: $3) }
        own.sendHeartbeat(&new)
        #expect(new.error == .groupIdNotFound)
        #expect(own.shard.describeClassic("g")?.state == "Stable")
    }

    @Test
    func
        `a migration between the classic and KIP-848 group protocols survives coordinator failovers`()
        throws
    {
        let fixture = try fixture()
        var old = classicGroup(fixture, 2)
        var new = FakeConsumer(id: "new")
        fixture.sendHeartbeat(&new)
        let next = fixture.failOver()
        for _ in 0..<3 {
            for index in old.indices { next.sendHeartbeat(&old[index]) }
            next.sendHeartbeat(&new)
        }
        #expect(new.owned.count == 2)
        next.sendHeartbeat(&new) { $0.epoch = -1 }
        // The new coordinator loads a record without a leader, so it starts a rebalance.
        let last = next.failOver()
        #expect(last.shard.describeClassic("g")?.state == "PreparingRebalance")
        #expect(last.shard.describeConsumer("g") == nil)
    }

    @Test
    func
        `an empty group keeps its offsets when it switches between the classic and KIP-848 protocols`()
        throws
    {
        let fixture = try fixture()
        _ = fixture.commit()
        var new = FakeConsumer(id: "new")
        fixture.sendHeartbeat(&new)
        fixture.sendHeartbeat(&new) { $0.epoch = -1 }
        #expect(fixture.shard.listing.map(\.type) == ["consumer"])
        let members = classicGroup(fixture, 1)
        #expect(members[0].count == 6)
        #expect(fixture.shard.listing.map(\.type) == ["classic"])
        #expect(fixture.shard.offset(of: "g", "t", nil, 0)?.offset == Offset(5))
    }
}
