import Bytes
import Model
import Testing

@testable import Groups

@Suite("Classic group")
struct ClassicGroupTests {
    @Test
    func
        `a new member gets MEMBER_ID_REQUIRED, and its rejoin waits for the initial rebalance delay`()
    {
        let fixture = GroupCoordinatorFixture()
        let first = fixture.joined(fixture.join())
        #expect(first?.error == .memberIdRequired)
        let id = first?.memberID ?? ""
        #expect(id.hasPrefix("c-") && id.text.count == 38)
        let ticket = fixture.join("g", id)
        fixture.advanceTime(.milliseconds(2_900))
        #expect(fixture.joined(ticket) == nil)
        // Each new member extends the initial delay, up to the rebalance timeout.
        fixture.advanceTime(.milliseconds(3_200))
        let reply = fixture.joined(ticket)
        #expect(reply?.generation == 1)
        #expect(reply?.leader == id)
        #expect(reply?.members.map(\.id) == [id])
        #expect(reply?.protocolName == "range")
    }

    @Test
    func
        `a pending member that never rejoins leaves an empty group until the next expiration check`()
    {
        let fixture = GroupCoordinatorFixture()
        _ = fixture.join()
        fixture.advanceTime(.seconds(11))
        #expect(fixture.failOver().shard.describeClassic("g")?.state == "Empty")
        fixture.advanceTime(fixture.shard.settings.expiryInterval)
        #expect(!fixture.shard.exists("g"))
        #expect(!fixture.failOver().shard.exists("g"))
    }

    @Test func `JoinGroup checks the protocols before the member ID only in a classic group`()
        throws
    {
        let fixture = GroupCoordinatorFixture()
        fixture.shard.image = try GroupCoordinatorFixture.image([("t", 1)])
        #expect(fixture.commit("simple") == .offsets([.none]))
        var consumer = FakeConsumer(id: "one")
        fixture.sendHeartbeat(&consumer)
        fixture.sendHeartbeat(&consumer) { $0.epoch = -1 }
        func error(in group: Identifier, type: Identifier) -> ErrorCode? {
            fixture.joined(fixture.join(group, "unknown") { $0.protocolType = type })?.error
        }
        #expect(error(in: "simple", type: "") == .inconsistentGroupProtocol)
        #expect(error(in: "simple", type: "consumer") == .unknownMemberId)
        #expect(error(in: "missing", type: "") == .unknownMemberId)
        // The group "g" is an empty consumer group.
        #expect(error(in: "g", type: "") == .unknownMemberId)
        #expect(fixture.shard.classic["g"] == nil)
    }

    @Test func `SyncGroup responses are sent only after the leader's assignment is committed`() {
        let fixture = GroupCoordinatorFixture()
        let tickets = (0..<2).map { _ in fixture.join(requiresKnownMemberID: false) }
        fixture.advanceTime(.seconds(10))
        let ids = tickets.compactMap { fixture.joined($0)?.memberID }
        #expect(fixture.joined(tickets[0])?.members.map(\.id) == ids)
        #expect(fixture.joined(tickets[1])?.members == [])
        fixture.holdsCommits = true
        let follower = fixture.sync("g", ids[1], 1)
        let leader = fixture.sync("g", ids[0], 1, [ids[0]: "a", ids[1]: "b"])
        #expect(fixture.synced(leader) == nil)
        fixture.commitLog()
        #expect(fixture.synced(leader)?.assignment == SharedBytes(utf8: "a"))
        #expect(fixture.synced(follower)?.assignment == SharedBytes(utf8: "b"))
        #expect(fixture.shard.describeClassic("g")?.state == "Stable")
        #expect(fixture.rebalances.map(\.cause) == [.memberJoined])
    }

    @Test
    func `a new member triggers a rebalance, and the group's rebalance history records the cause`()
    {
        let fixture = GroupCoordinatorFixture()
        let ids = fixture.makeStableGroup()
        let ticket = fixture.join(requiresKnownMemberID: false)
        #expect(fixture.heartbeat("g", ids[0], 1) == .rebalanceInProgress)
        let again = fixture.join("g", ids[0])
        #expect(fixture.joined(again)?.generation == 2)
        let newMember = fixture.joined(ticket)?.memberID ?? ""
        #expect(fixture.joined(again)?.members.map(\.id) == [ids[0], newMember])
        _ = fixture.sync("g", ids[0], 2)
        let last = fixture.shard.history(of: "g").last
        #expect(last?.cause == .memberJoined)
        #expect(last?.member == newMember)
        #expect(last?.waitedFor == ids[0])
        #expect(last?.members == 2)
    }

    @Test func `a classic group rejects requests with an unknown member ID or an old generation`() {
        let fixture = GroupCoordinatorFixture()
        let ids = fixture.makeStableGroup()
        #expect(fixture.heartbeat("g", ids[0], 1) == ErrorCode.none)
        #expect(fixture.heartbeat("g", "unknown", 1) == .unknownMemberId)
        #expect(fixture.heartbeat("g", ids[0], 0) == .illegalGeneration)
        #expect(fixture.heartbeat("other", ids[0], 1) == .unknownMemberId)
        #expect(fixture.synced(fixture.sync("g", ids[0], 0))?.error == .illegalGeneration)
        #expect(fixture.joined(fixture.join("g", "unknown"))?.error == .unknownMemberId)
        #expect(fixture.joined(fixture.join("other", "unknown"))?.error == .unknownMemberId)
        #expect(fixture.joined(fixture.join(""))?.error == .invalidGroupId)
        #expect(fixture.shard.describeClassic("g")?.state == "Stable")
    }

    @Test func `a classic group member is removed when its session expires`() {
        let fixture = GroupCoordinatorFixture()
        let ids = fixture.makeStableGroup(2)
        fixture.advanceTime(.seconds(6))
        #expect(fixture.heartbeat("g", ids[0], 1) == ErrorCode.none)
        fixture.advanceTime(.seconds(5))
        #expect(fixture.heartbeat("g", ids[0], 1) == .rebalanceInProgress)
        let again = fixture.join("g", ids[0])
        #expect(fixture.joined(again)?.generation == 2)
        #expect(fixture.joined(again)?.members.map(\.id) == [ids[0]])
        _ = fixture.sync("g", ids[0], 2)
        #expect(fixture.rebalances.last?.cause == .sessionExpired)
        #expect(fixture.rebalances.last?.member == ids[1])
    }

    @Test
    func `a follower waiting in SyncGroup stays in the group when the leader's session expires`() {
        let fixture = GroupCoordinatorFixture()
        let tickets = (0..<2).map { _ in fixture.join(requiresKnownMemberID: false) }
        fixture.advanceTime(.seconds(6))
        let ids = tickets.compactMap { fixture.joined($0)?.memberID }
        let follower = fixture.sync("g", ids[1], 1)
        fixture.advanceTime(.seconds(10))
        #expect(fixture.synced(follower)?.error == .rebalanceInProgress)
        #expect(fixture.shard.classic["g"]?.members.keys.sorted() == [ids[1]])
        let again = fixture.joined(fixture.join("g", ids[1]))
        #expect(again?.generation == 2)
        #expect(again?.leader == ids[1])
    }

    @Test func `a member that does not rejoin within the rebalance timeout is removed`() {
        let fixture = GroupCoordinatorFixture()
        let ids = fixture.makeStableGroup(2)
        _ = fixture.join(requiresKnownMemberID: false)
        let again = fixture.join("g", ids[0])
        for _ in 0..<7 {
            fixture.advanceTime(.seconds(9))
            _ = fixture.heartbeat("g", ids[1], 1)
        }
        #expect(fixture.joined(again)?.generation == 2)
        #expect(fixture.joined(again)?.members.map(\.id).contains(ids[1]) == false)
        _ = fixture.sync("g", ids[0], 2)
        #expect(fixture.rebalances.last?.waitedFor == ids[1])
        #expect(fixture.rebalances.last?.hasTimedOut == true)
    }

    @Test func `a member that does not send SyncGroup in time is removed`() {
        let fixture = GroupCoordinatorFixture()
        let tickets = (0..<2).map { _ in fixture.join(requiresKnownMemberID: false) }
        fixture.advanceTime(.seconds(10))
        let ids = tickets.compactMap { fixture.joined($0)?.memberID }
        _ = fixture.sync("g", ids[0], 1, [:])
        for _ in 0..<8 {
            fixture.advanceTime(.seconds(8))
            for id in ids { _ = fixture.heartbeat("g", id, 1) }
        }
        #expect(fixture.shard.classic["g"]?.members.keys.sorted() == [ids[0]])
    }

    @Test func `a restarted static member gets its assignment back without a rebalance`() {
        let fixture = GroupCoordinatorFixture()
        let ticket = fixture.join("g", instance: "one")
        fixture.advanceTime(.seconds(10))
        let id = fixture.joined(ticket)?.memberID ?? ""
        #expect(id.hasPrefix("one-"))
        let synced = fixture.submit { shard, ticket, now, time in
            var request = SyncRequest("g")
            request.member = MemberIdentity(id, instanceID: "one", generation: 1)
            request.assignments = [(id, SharedBytes(utf8: "mine"))]
            return shard.sync(request, ticket, now: now, time: time)
        }
        #expect(fixture.synced(synced)?.error == ErrorCode.none)
        let back = fixture.joined(fixture.join("g", instance: "one") { $0.skipsAssignment = true })
        #expect(back?.generation == 1)
        #expect(back?.skipsAssignment == true)
        #expect(back?.memberID != id)
        #expect(fixture.heartbeat("g", id, 1, instance: "one") == .fencedInstanceId)
        let again = fixture.sync("g", back?.memberID ?? "", 1)
        #expect(fixture.synced(again)?.assignment == SharedBytes(utf8: "mine"))
        #expect(fixture.failOver().shard.classic["g"]?.staticMembers["one"] == back?.memberID)
    }

    /// If the member ID were returned before its record is committed, a new coordinator might not know it and would
    /// fence the static member.
    @Test
    func
        `a static member that restarts mid-rebalance gets its new member ID once the ID is persisted`()
    {
        let fixture = GroupCoordinatorFixture()
        let tickets = ["one", "two"].map { fixture.join("g", instance: $0) }
        fixture.advanceTime(.seconds(10))
        let ids = tickets.compactMap { fixture.joined($0)?.memberID }
        let three = fixture.join("g", instance: "three")
        let back = fixture.join("g", instance: "one")
        fixture.holdsCommits = true
        _ = fixture.join("g", ids[1], instance: "two")
        #expect(fixture.joined(three)?.error == ErrorCode.none)
        #expect(fixture.joined(back) == nil)
        fixture.commitLog()
        let id = fixture.joined(back)?.memberID ?? ""
        #expect(id.hasPrefix("one-") && id != ids[0])
        let next = fixture.failOver()
        let again = next.join("g", id, instance: "one")
        next.advanceTime(.seconds(70))
        #expect(next.joined(again)?.error == ErrorCode.none)
        #expect(next.joined(again)?.memberID == id)
    }

    @Test
    func `a JoinGroup with no assignor in common with the group is rejected without a rebalance`() {
        let fixture = GroupCoordinatorFixture()
        let ids = fixture.makeStableGroup()
        let other = fixture.join(protocols: ["mine alone"])
        #expect(fixture.joined(other)?.error == .inconsistentGroupProtocol)
        #expect(fixture.heartbeat("g", ids[0], 1) == ErrorCode.none)
    }

    @Test func `a classic group selects the common protocol that most members prefer`() {
        let fixture = GroupCoordinatorFixture()
        let lists = [["a", "b", "c"], ["b", "c"], ["c", "b"], ["b", "c", "a"]]
        let tickets = lists.map {
            fixture.join(protocols: $0.map(Identifier.init), requiresKnownMemberID: false)
        }
        fixture.advanceTime(.seconds(10))
        #expect(fixture.joined(tickets[0])?.protocolName == "b")
    }

    @Test func `a classic group at its maximum size rejects new members`() {
        var settings = GroupSettings()
        settings.maxSize = 2
        let fixture = GroupCoordinatorFixture(settings)
        _ = fixture.makeStableGroup(2)
        let third = fixture.joined(fixture.join(requiresKnownMemberID: false))
        #expect(third?.error == .groupMaxSizeReached)
    }

    @Test func `no classic or consumer group is created once the shard's group limit is reached`()
        throws
    {
        let fixture = GroupCoordinatorFixture()
        fixture.shard.groupsMax = 2
        fixture.shard.image = try GroupCoordinatorFixture.image([("t", 1)])
        let known = fixture.join("a", requiresKnownMemberID: false)
        var consumer = FakeConsumer(id: "1")
        fixture.sendHeartbeat(&consumer)
        #expect(consumer.error == .none)
        #expect(
            fixture.joined(fixture.join("b", requiresKnownMemberID: false))?.error
                == .groupMaxSizeReached)
        var newConsumer = FakeConsumer(id: "2")
        fixture.sendHeartbeat(&newConsumer, in: "c")
        #expect(newConsumer.error == .groupMaxSizeReached)
        // Existing groups are not affected.
        fixture.advanceTime(.seconds(3))
        #expect(fixture.joined(known)?.error == ErrorCode.none)
        fixture.sendHeartbeat(&consumer)
        #expect(consumer.error == .none)
    }

    @Test func `a JoinGroup with a session timeout outside the broker's bounds is rejected`() {
        let fixture = GroupCoordinatorFixture()
        for session in [Duration.seconds(5), .seconds(1801), .seconds(-1)] {
            let reply = fixture.joined(fixture.join { $0.sessionTimeout = session })
            #expect(reply?.error == .invalidSessionTimeout)
        }
    }

    @Test func `a classic group rebalances again when its assignment cannot be written`() {
        let fixture = GroupCoordinatorFixture()
        let ticket = fixture.join(requiresKnownMemberID: false)
        fixture.advanceTime(.seconds(10))
        let id = fixture.joined(ticket)?.memberID ?? ""
        fixture.failure = .coordinatorNotAvailable
        let sync = fixture.sync("g", id, 1, [id: "a"])
        #expect(fixture.synced(sync)?.error == .coordinatorNotAvailable)
        #expect(fixture.heartbeat("g", id, 1) == .rebalanceInProgress)
        fixture.failure = nil
        #expect(fixture.joined(fixture.join("g", id))?.generation == 2)
    }

    @Test func `LeaveGroup removes known members and reports unknown member and instance IDs`() {
        let fixture = GroupCoordinatorFixture()
        let ids = fixture.makeStableGroup(2)
        let leaving = [
            LeaveRequest(memberID: ids[0], instanceID: nil, reason: "done"),
            LeaveRequest(memberID: "unknown", instanceID: nil, reason: nil),
            LeaveRequest(memberID: "", instanceID: "unknown", reason: nil),
        ]
        let ticket = fixture.submit { $0.leave("g", leaving, $1, now: $2, time: $3) }
        #expect(fixture.replies[ticket] == .left([.none, .unknownMemberId, .unknownMemberId]))
        let again = fixture.join("g", ids[1])
        #expect(fixture.joined(again)?.leader == ids[1])
        _ = fixture.sync("g", ids[1], 2)
        #expect(fixture.rebalances.last?.cause == .memberLeft(reason: "done"))
    }

    @Test func `a classic group keeps its generation and assignments after a coordinator failover`()
    {
        let fixture = GroupCoordinatorFixture()
        let ids = fixture.makeStableGroup(2)
        let next = fixture.failOver()
        #expect(next.heartbeat("g", ids[1], 1) == ErrorCode.none)
        let synced = next.synced(next.sync("g", ids[1], 1))
        #expect(synced?.assignment == SharedBytes(utf8: "to \(ids[1])"))
        next.advanceTime(.seconds(9))
        _ = next.heartbeat("g", ids[0], 1)
        next.advanceTime(.seconds(5))
        #expect(next.shard.classic["g"]?.members.keys.sorted() == [ids[0]])
    }
}
