import Model
import Testing

@testable import Groups

@Suite("Committed offsets")
struct OffsetTests {
    private func offset(_ play: Play, _ group: Identifier = "g") -> Int64? {
        play.shard.offset(of: group, "t", nil, 0)?.offset.rawValue
    }

    @Test func `a committed offset can be fetched and survives a coordinator failover`() {
        let play = Play()
        #expect(play.commit() == .offsets([.none]))
        #expect(offset(play) == 5)
        #expect(offset(play.successor()) == 5)
        #expect(play.successor().shard.offset(of: "g", "t", nil, 0)?.metadata == "m")
        #expect(offset(play, "other") == nil)
    }

    @Test func `an offset is not stored when the log append fails`() {
        let play = Play()
        play.failure = .coordinatorNotAvailable
        #expect(play.commit() == .error(.coordinatorNotAvailable))
        #expect(offset(play) == nil)
    }

    @Test
    func `a classic group accepts offset commits only from members of the current generation`() {
        let play = Play()
        let ids = play.stable()
        #expect(play.commit("g", MemberClaim(ids[0], generation: 1)) == .offsets([.none]))
        #expect(play.commit("g", MemberClaim(ids[0], generation: 0)) == .error(.illegalGeneration))
        #expect(play.commit("g", MemberClaim("nobody", generation: 1)) == .error(.unknownMemberId))
        #expect(play.commit("g") == .error(.unknownMemberId))
        #expect(play.commit("new", MemberClaim("m", generation: 3)) == .error(.groupIdNotFound))
    }

    @Test func `offsets can be committed to the empty group ID and are deleted with that group`() {
        let play = Play()
        #expect(play.commit("") == .offsets([.none]))
        #expect(offset(play, "") == 5)
        let refused = play.ask {
            $0.deleteOffsets(of: "", [TopicPartition("t", 0)], $1, now: $2, time: $3)
        }
        #expect(play.replies[refused] == .error(.invalidGroupId))
        let ticket = play.ask { $0.delete("", $1, now: $2, time: $3) }
        #expect(play.replies[ticket] == .error(.none))
        #expect(offset(play, "") == nil)
        let again = play.ask { $0.delete("", $1, now: $2, time: $3) }
        #expect(play.replies[again] == .error(.groupIdNotFound))
    }

    @Test func `an offset commit's own retention time is honoured, even if it is Int64.max`() {
        let play = Play()
        #expect(play.commit("g", retention: .milliseconds(Int64.max)) == .offsets([.none]))
        #expect(play.commit("h", retention: .hours(1)) == .offsets([.none]))
        play.pass(.hours(24 * 30))
        #expect(offset(play) == 5)
        #expect(offset(play, "h") == nil)
    }

    @Test func `an offset fetch with a member ID is not rejected when the group does not exist`() {
        let play = Play()
        #expect(play.shard.fault(ofFetch: MemberClaim("m", generation: 5), in: "g") == nil)
    }

    @Test func `an offset commit is rejected while a classic group waits for its assignment`() {
        let play = Play()
        let ticket = play.join(takesMemberID: false)
        play.pass(.seconds(10))
        let id = play.joined(ticket)?.memberID ?? ""
        #expect(play.commit("g", MemberClaim(id, generation: 1)) == .error(.rebalanceInProgress))
    }

    @Test func `offset metadata longer than offset.metadata.max.bytes is rejected`() {
        let play = Play()
        let long = String(repeating: "x", count: 4097)
        #expect(play.commit(metadata: long) == .offsets([.offsetMetadataTooLarge]))
        #expect(offset(play) == nil)
        #expect(play.commit(metadata: String(long.dropLast())) == .offsets([.none]))
        // Kafka measures the length in UTF-16 code units, as Java strings do.
        let wide = String(repeating: "€", count: 4096)
        #expect(play.commit(metadata: wide) == .offsets([.none]))
        #expect(play.commit(metadata: wide + "€") == .offsets([.offsetMetadataTooLarge]))
    }

    @Test func `a group with offsets can be deleted only once it is empty`() {
        let play = Play()
        let ids = play.stable()
        _ = play.commit("g", MemberClaim(ids[0], generation: 1))
        let refused = play.ask { $0.delete("g", $1, now: $2, time: $3) }
        #expect(play.replies[refused] == .error(.nonEmptyGroup))
        play.pass(.seconds(20))
        let done = play.ask { $0.delete("g", $1, now: $2, time: $3) }
        #expect(play.replies[done] == .error(.none))
        #expect(!play.shard.exists("g"))
        #expect(!play.successor().shard.exists("g"))
        let again = play.ask { $0.delete("g", $1, now: $2, time: $3) }
        #expect(play.replies[again] == .error(.groupIdNotFound))
    }

    @Test func `an empty group can be deleted while it has a pending member`() {
        let play = Play()
        _ = play.commit()
        let asked = play.join()
        let id = play.joined(asked)?.memberID ?? ""
        #expect(play.joined(asked)?.error == .memberIdRequired)
        let ticket = play.ask { $0.delete("g", $1, now: $2, time: $3) }
        #expect(play.replies[ticket] == .error(.none))
        #expect(!play.shard.exists("g"))
        // The pending member's ID is now unknown, so the client must join again without it.
        #expect(play.joined(play.join("g", id))?.error == .unknownMemberId)
    }

    @Test func `OffsetDelete removes only offsets of topics that no member subscribes to`() {
        let play = Play()
        let ids = play.stable()
        let claim = MemberClaim(ids[0], generation: 1)
        _ = play.commit("g", claim)
        _ = play.commit("g", claim, 9, topic: "left")
        let asked = [TopicPartition("t", 0), TopicPartition("left", 0)]
        let ticket = play.ask { $0.deleteOffsets(of: "g", asked, $1, now: $2, time: $3) }
        #expect(play.replies[ticket] == .offsets([.groupSubscribedToTopic, .none]))
        #expect(offset(play) == 5)
        #expect(play.shard.offset(of: "g", "left", nil, 0) == nil)
    }

    @Test
    func
        `offsets of subscribed topics expire only after the group has been empty for the retention`()
    {
        var settings = GroupSettings()
        settings.offsetRetention = .hours(1)
        settings.expiryInterval = .minutes(1)
        let play = Play(settings)
        let ids = play.stable()
        let claim = MemberClaim(ids[0], generation: 1)
        _ = play.commit("g", claim)
        _ = play.commit("g", claim, 9, topic: "left")
        for _ in 0..<(2 * 450) {
            play.pass(.seconds(8))
            _ = play.heartbeat("g", ids[0], 1)
        }
        #expect(offset(play) == 5)
        #expect(play.shard.offset(of: "g", "left", nil, 0) == nil)
        play.pass(.minutes(50))
        #expect(offset(play) == 5)
        play.pass(.minutes(20))
        #expect(!play.shard.exists("g"))
        #expect(!play.successor().shard.exists("g"))
    }

    @Test func `deleting a topic deletes its committed offsets`() {
        let play = Play()
        _ = play.commit()
        _ = play.commit("g", topic: "u")
        play.perform(play.shard.topicsDeleted([.zero: "t"], now: play.now, time: play.time))
        #expect(offset(play) == nil)
        #expect(play.shard.offset(of: "g", "u", nil, 0) != nil)
    }
}
