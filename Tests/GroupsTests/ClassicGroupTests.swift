import Bytes
import Model
import Testing

@testable import Groups

@Suite("Classic group")
struct ClassicGroupTests {
    @Test func `a new member gets MEMBER_ID_REQUIRED, and its rejoin waits for the initial delay`()
    {
        let play = Play()
        let first = play.joined(play.join())
        #expect(first?.error == .memberIdRequired)
        let id = first?.memberID ?? ""
        #expect(id.hasPrefix("c-") && id.text.count == 38)
        let ticket = play.join("g", id)
        play.pass(.milliseconds(2_900))
        #expect(play.joined(ticket) == nil)
        // Each new member extends the initial delay, up to the rebalance timeout.
        play.pass(.milliseconds(3_200))
        let reply = play.joined(ticket)
        #expect(reply?.generation == 1)
        #expect(reply?.leader == id)
        #expect(reply?.members.map(\.id) == [id])
        #expect(reply?.protocolName == "range")
    }

    @Test func `a pending member that never rejoins expires and leaves no group behind`() {
        let play = Play()
        _ = play.join()
        play.pass(.seconds(11))
        #expect(!play.shard.exists("g"))
    }

    @Test func `SyncGroup responses are sent only after the leader's assignment is committed`() {
        let play = Play()
        let tickets = (0..<2).map { _ in play.join(takesMemberID: false) }
        play.pass(.seconds(10))
        let ids = tickets.compactMap { play.joined($0)?.memberID }
        #expect(play.joined(tickets[0])?.members.map(\.id) == ids)
        #expect(play.joined(tickets[1])?.members == [])
        play.holdsCommits = true
        let follower = play.sync("g", ids[1], 1)
        let leader = play.sync("g", ids[0], 1, [ids[0]: "a", ids[1]: "b"])
        #expect(play.synced(leader) == nil)
        play.commitLog()
        #expect(play.synced(leader)?.assignment == SharedBytes(utf8: "a"))
        #expect(play.synced(follower)?.assignment == SharedBytes(utf8: "b"))
        #expect(play.shard.describeClassic("g")?.state == "Stable")
        #expect(play.rebalances.map(\.cause) == [.memberJoined])
    }

    @Test func `a new member triggers a rebalance, and the history records its cause`() {
        let play = Play()
        let ids = play.stable()
        let ticket = play.join(takesMemberID: false)
        #expect(play.heartbeat("g", ids[0], 1) == .rebalanceInProgress)
        let again = play.join("g", ids[0])
        #expect(play.joined(again)?.generation == 2)
        let newcomer = play.joined(ticket)?.memberID ?? ""
        #expect(play.joined(again)?.members.map(\.id) == [ids[0], newcomer])
        _ = play.sync("g", ids[0], 2)
        let last = play.shard.history(of: "g").last
        #expect(last?.cause == .memberJoined)
        #expect(last?.member == newcomer)
        #expect(last?.waitedFor == ids[0])
        #expect(last?.members == 2)
    }

    @Test func `a classic group rejects requests with an unknown member ID or an old generation`() {
        let play = Play()
        let ids = play.stable()
        #expect(play.heartbeat("g", ids[0], 1) == ErrorCode.none)
        #expect(play.heartbeat("g", "nobody", 1) == .unknownMemberId)
        #expect(play.heartbeat("g", ids[0], 0) == .illegalGeneration)
        #expect(play.heartbeat("other", ids[0], 1) == .unknownMemberId)
        #expect(play.synced(play.sync("g", ids[0], 0))?.error == .illegalGeneration)
        #expect(play.joined(play.join("g", "nobody"))?.error == .unknownMemberId)
        #expect(play.joined(play.join("other", "nobody"))?.error == .unknownMemberId)
        #expect(play.joined(play.join(""))?.error == .invalidGroupId)
        #expect(play.shard.describeClassic("g")?.state == "Stable")
    }

    @Test func `a classic group member is removed when its session expires`() {
        let play = Play()
        let ids = play.stable(2)
        play.pass(.seconds(6))
        #expect(play.heartbeat("g", ids[0], 1) == ErrorCode.none)
        play.pass(.seconds(5))
        #expect(play.heartbeat("g", ids[0], 1) == .rebalanceInProgress)
        let again = play.join("g", ids[0])
        #expect(play.joined(again)?.generation == 2)
        #expect(play.joined(again)?.members.map(\.id) == [ids[0]])
        _ = play.sync("g", ids[0], 2)
        #expect(play.rebalances.last?.cause == .sessionExpired)
        #expect(play.rebalances.last?.member == ids[1])
    }

    @Test
    func `a follower waiting in SyncGroup stays in the group when the leader's session expires`() {
        let play = Play()
        let tickets = (0..<2).map { _ in play.join(takesMemberID: false) }
        play.pass(.seconds(6))
        let ids = tickets.compactMap { play.joined($0)?.memberID }
        let follower = play.sync("g", ids[1], 1)
        play.pass(.seconds(10))
        #expect(play.synced(follower)?.error == .rebalanceInProgress)
        #expect(play.shard.classic["g"]?.members.keys.sorted() == [ids[1]])
        let again = play.joined(play.join("g", ids[1]))
        #expect(again?.generation == 2)
        #expect(again?.leader == ids[1])
    }

    @Test func `a member that does not rejoin within the rebalance timeout is removed`() {
        let play = Play()
        let ids = play.stable(2)
        _ = play.join(takesMemberID: false)
        let again = play.join("g", ids[0])
        for _ in 0..<7 {
            play.pass(.seconds(9))
            _ = play.heartbeat("g", ids[1], 1)
        }
        #expect(play.joined(again)?.generation == 2)
        #expect(play.joined(again)?.members.map(\.id).contains(ids[1]) == false)
        _ = play.sync("g", ids[0], 2)
        #expect(play.rebalances.last?.waitedFor == ids[1])
        #expect(play.rebalances.last?.hasTimedOut == true)
    }

    @Test func `a member that does not send SyncGroup in time is removed`() {
        let play = Play()
        let tickets = (0..<2).map { _ in play.join(takesMemberID: false) }
        play.pass(.seconds(10))
        let ids = tickets.compactMap { play.joined($0)?.memberID }
        _ = play.sync("g", ids[0], 1, [:])
        for _ in 0..<8 {
            play.pass(.seconds(8))
            for id in ids { _ = play.heartbeat("g", id, 1) }
        }
        #expect(play.shard.classic["g"]?.members.keys.sorted() == [ids[0]])
    }

    @Test func `a restarted static member gets its assignment back without a rebalance`() {
        let play = Play()
        let ticket = play.join("g", instance: "one")
        play.pass(.seconds(10))
        let id = play.joined(ticket)?.memberID ?? ""
        #expect(id.hasPrefix("one-"))
        let synced = play.ask { shard, ticket, now, time in
            var request = SyncRequest("g")
            request.member = MemberClaim(id, instanceID: "one", generation: 1)
            request.assignments = [(id, SharedBytes(utf8: "mine"))]
            return shard.sync(request, ticket, now: now, time: time)
        }
        #expect(play.synced(synced)?.error == ErrorCode.none)
        let back = play.joined(play.join("g", instance: "one") { $0.skipsAssignment = true })
        #expect(back?.generation == 1)
        #expect(back?.skipsAssignment == true)
        #expect(back?.memberID != id)
        #expect(play.heartbeat("g", id, 1, instance: "one") == .fencedInstanceId)
        let again = play.sync("g", back?.memberID ?? "", 1)
        #expect(play.synced(again)?.assignment == SharedBytes(utf8: "mine"))
        #expect(play.successor().shard.classic["g"]?.staticMembers["one"] == back?.memberID)
    }

    /// A new coordinator that did not know the member ID would fence the instance's only process.
    @Test
    func `a static member that restarts mid-rebalance gets its new ID only after it is committed`()
    {
        let play = Play()
        let tickets = ["one", "two"].map { play.join("g", instance: $0) }
        play.pass(.seconds(10))
        let ids = tickets.compactMap { play.joined($0)?.memberID }
        let three = play.join("g", instance: "three")
        let back = play.join("g", instance: "one")
        play.holdsCommits = true
        _ = play.join("g", ids[1], instance: "two")
        #expect(play.joined(three)?.error == ErrorCode.none)
        #expect(play.joined(back) == nil)
        play.commitLog()
        let id = play.joined(back)?.memberID ?? ""
        #expect(id.hasPrefix("one-") && id != ids[0])
        let next = play.successor()
        let again = next.join("g", id, instance: "one")
        next.pass(.seconds(70))
        #expect(next.joined(again)?.error == ErrorCode.none)
        #expect(next.joined(again)?.memberID == id)
    }

    @Test func `a join without a common assignor is rejected and does not disturb the group`() {
        let play = Play()
        let ids = play.stable()
        let other = play.join(protocols: ["mine alone"])
        #expect(play.joined(other)?.error == .inconsistentGroupProtocol)
        #expect(play.heartbeat("g", ids[0], 1) == ErrorCode.none)
    }

    @Test func `a classic group selects the common protocol that most members prefer`() {
        let play = Play()
        let lists = [["a", "b", "c"], ["b", "c"], ["c", "b"], ["b", "c", "a"]]
        let tickets = lists.map {
            play.join(protocols: $0.map(Identifier.init), takesMemberID: false)
        }
        play.pass(.seconds(10))
        #expect(play.joined(tickets[0])?.protocolName == "b")
    }

    @Test func `a classic group at its maximum size rejects new members`() {
        var settings = GroupSettings()
        settings.sizeMax = 2
        let play = Play(settings)
        _ = play.stable(2)
        let third = play.joined(play.join(takesMemberID: false))
        #expect(third?.error == .groupMaxSizeReached)
    }

    @Test func `no classic or consumer group is created once the shard's group limit is reached`()
        throws
    {
        let play = Play()
        play.shard.groupsMax = 2
        play.shard.image = try Play.image([("t", 1)])
        let known = play.join("a", takesMemberID: false)
        var consumer = Consumer(id: "1")
        play.beat(&consumer)
        #expect(consumer.error == .none)
        #expect(
            play.joined(play.join("b", takesMemberID: false))?.error == .groupMaxSizeReached)
        var stranger = Consumer(id: "2")
        play.beat(&stranger, in: "c")
        #expect(stranger.error == .groupMaxSizeReached)
        // Existing groups are not affected.
        play.pass(.seconds(3))
        #expect(play.joined(known)?.error == ErrorCode.none)
        play.beat(&consumer)
        #expect(consumer.error == .none)
    }

    @Test func `a join with a session timeout outside the broker's bounds is rejected`() {
        let play = Play()
        for session in [Duration.seconds(5), .seconds(1801), .seconds(-1)] {
            let reply = play.joined(play.join { $0.session = session })
            #expect(reply?.error == .invalidSessionTimeout)
        }
    }

    @Test func `a classic group rebalances again when its assignment cannot be written`() {
        let play = Play()
        let ticket = play.join(takesMemberID: false)
        play.pass(.seconds(10))
        let id = play.joined(ticket)?.memberID ?? ""
        play.failure = .coordinatorNotAvailable
        let sync = play.sync("g", id, 1, [id: "a"])
        #expect(play.synced(sync)?.error == .coordinatorNotAvailable)
        #expect(play.heartbeat("g", id, 1) == .rebalanceInProgress)
        play.failure = nil
        #expect(play.joined(play.join("g", id))?.generation == 2)
    }

    @Test func `LeaveGroup removes known members and reports unknown member and instance IDs`() {
        let play = Play()
        let ids = play.stable(2)
        let leaving = [
            LeaveRequest(memberID: ids[0], instanceID: nil, reason: "done"),
            LeaveRequest(memberID: "nobody", instanceID: nil, reason: nil),
            LeaveRequest(memberID: "", instanceID: "unknown", reason: nil),
        ]
        let ticket = play.ask { $0.leave("g", leaving, $1, now: $2, time: $3) }
        #expect(play.replies[ticket] == .left([.none, .unknownMemberId, .unknownMemberId]))
        let again = play.join("g", ids[1])
        #expect(play.joined(again)?.leader == ids[1])
        _ = play.sync("g", ids[1], 2)
        #expect(play.rebalances.last?.cause == .memberLeft(reason: "done"))
    }

    @Test func `a classic group keeps its generation and assignments after a coordinator failover`()
    {
        let play = Play()
        let ids = play.stable(2)
        let next = play.successor()
        #expect(next.heartbeat("g", ids[1], 1) == ErrorCode.none)
        let synced = next.synced(next.sync("g", ids[1], 1))
        #expect(synced?.assignment == SharedBytes(utf8: "to \(ids[1])"))
        next.pass(.seconds(9))
        _ = next.heartbeat("g", ids[0], 1)
        next.pass(.seconds(5))
        #expect(next.shard.classic["g"]?.members.keys.sorted() == [ids[0]])
    }
}
