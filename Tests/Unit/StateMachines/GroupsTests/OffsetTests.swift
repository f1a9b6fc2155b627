import Model
import Testing

@testable import Groups

@Suite("Committed offsets")
struct OffsetTests {
    private func offset(_ fixture: GroupCoordinatorFixture, _ group: Identifier = "g") -> Int64? {
        fixture.shard.offset(of: group, "t", nil, 0)?.offset.rawValue
    }

    @Test func `a committed offset can be fetched and survives a coordinator failover`() {
        let fixture = GroupCoordinatorFixture()
        #expect(fixture.commit() == .offsets([.none]))
        #expect(offset(fixture) == 5)
        #expect(offset(fixture.failOver()) == 5)
        #expect(fixture.failOver().shard.offset(of: "g", "t", nil, 0)?.metadata == "m")
        #expect(offset(fixture, "other") == nil)
    }

    @Test func `an offset commit has no effect when the coordinator's log append fails`() {
        let fixture = GroupCoordinatorFixture()
        fixture.failure = .coordinatorNotAvailable
        #expect(fixture.commit() == .error(.coordinatorNotAvailable))
        #expect(offset(fixture) == nil)
    }

    @Test
    func `a classic group accepts offset commits only from members of the current generation`() {
        let fixture = GroupCoordinatorFixture()
        let ids = fixture.makeStableGroup()
        #expect(fixture.commit("g", MemberIdentity(ids[0], generation: 1)) == .offsets([.none]))
        #expect(
            fixture.commit("g", MemberIdentity(ids[0], generation: 0)) == .error(.illegalGeneration)
        )
        #expect(
            fixture.commit("g", MemberIdentity("unknown", generation: 1))
                == .error(.unknownMemberId)
        )
        #expect(fixture.commit("g") == .error(.unknownMemberId))
        #expect(
            fixture.commit("new", MemberIdentity("m", generation: 3)) == .error(.groupIdNotFound))
    }

    @Test func `offsets can be committed to the empty group ID and are deleted with that group`() {
        let fixture = GroupCoordinatorFixture()
        #expect(fixture.commit("") == .offsets([.none]))
        #expect(offset(fixture, "") == 5)
        let rejected = fixture.submit {
            $0.deleteOffsets(of: "", [TopicPartition("t", 0)], $1, now: $2, time: $3)
        }
        #expect(fixture.replies[rejected] == .error(.invalidGroupId))
        let ticket = fixture.submit { $0.delete("", $1, now: $2, time: $3) }
        #expect(fixture.replies[ticket] == .error(.none))
        #expect(offset(fixture, "") == nil)
        let again = fixture.submit { $0.delete("", $1, now: $2, time: $3) }
        #expect(fixture.replies[again] == .error(.groupIdNotFound))
    }

    @Test(arguments: [true, false])
    func `a simple group without offsets exists until it is deleted or expires`(_ isDeleted: Bool) {
        let fixture = GroupCoordinatorFixture()
        #expect(fixture.commit() == .offsets([.none]))
        fixture.submit {
            $0.deleteOffsets(of: "g", [TopicPartition("t", 0)], $1, now: $2, time: $3)
        }
        #expect(offset(fixture) == nil)
        #expect(fixture.shard.listing.map(\.id) == ["g"])
        #expect(fixture.failOver().shard.describeClassic("g")?.state == "Empty")
        #expect(fixture.commit("g", MemberIdentity("m", generation: 3)) == .error(.unknownMemberId))
        if isDeleted {
            #expect(fixture.error(fixture.delete("g")) == ErrorCode.none)
        } else {
            fixture.advanceTime(fixture.shard.settings.expiryInterval)
        }
        #expect(!fixture.shard.exists("g"))
        #expect(!fixture.failOver().shard.exists("g"))
    }

    @Test func `an offset commit's own retention time is honoured, even if it is Int64.max`() {
        let fixture = GroupCoordinatorFixture()
        #expect(fixture.commit("g", retention: .milliseconds(Int64.max)) == .offsets([.none]))
        #expect(fixture.commit("h", retention: .hours(1)) == .offsets([.none]))
        fixture.advanceTime(.hours(24 * 30))
        #expect(offset(fixture) == 5)
        #expect(offset(fixture, "h") == nil)
    }

    @Test func `an offset fetch with a member ID is not rejected when the group does not exist`() {
        let fixture = GroupCoordinatorFixture()
        #expect(
            fixture.shard.validationError(ofFetch: MemberIdentity("m", generation: 5), in: "g")
                == nil)
    }

    @Test func `an offset commit is rejected while a classic group waits for its assignment`() {
        let fixture = GroupCoordinatorFixture()
        let ticket = fixture.join(requiresKnownMemberID: false)
        fixture.advanceTime(.seconds(10))
        let id = fixture.joined(ticket)?.memberID ?? ""
        #expect(
            fixture.commit("g", MemberIdentity(id, generation: 1)) == .error(.rebalanceInProgress))
    }

    @Test func `offset metadata longer than offset.metadata.max.bytes is rejected`() {
        let fixture = GroupCoordinatorFixture()
        let long = String(repeating: "x", count: 4097)
        #expect(fixture.commit(metadata: long) == .offsets([.offsetMetadataTooLarge]))
        #expect(offset(fixture) == nil)
        #expect(fixture.commit(metadata: String(long.dropLast())) == .offsets([.none]))
        // Kafka measures the length in UTF-16 code units, as Java strings do.
        let wide = String(repeating: "€", count: 4096)
        #expect(fixture.commit(metadata: wide) == .offsets([.none]))
        #expect(fixture.commit(metadata: wide + "€") == .offsets([.offsetMetadataTooLarge]))
    }

    @Test func `a group with offsets can be deleted only once it is empty`() {
        let fixture = GroupCoordinatorFixture()
        let ids = fixture.makeStableGroup()
        _ = fixture.commit("g", MemberIdentity(ids[0], generation: 1))
        let rejected = fixture.submit { $0.delete("g", $1, now: $2, time: $3) }
        #expect(fixture.replies[rejected] == .error(.nonEmptyGroup))
        fixture.advanceTime(.seconds(20))
        let done = fixture.submit { $0.delete("g", $1, now: $2, time: $3) }
        #expect(fixture.replies[done] == .error(.none))
        #expect(!fixture.shard.exists("g"))
        #expect(!fixture.failOver().shard.exists("g"))
        let again = fixture.submit { $0.delete("g", $1, now: $2, time: $3) }
        #expect(fixture.replies[again] == .error(.groupIdNotFound))
    }

    @Test func `an empty group can be deleted while it has a pending member`() {
        let fixture = GroupCoordinatorFixture()
        _ = fixture.commit()
        let submitted = fixture.join()
        let id = fixture.joined(submitted)?.memberID ?? ""
        #expect(fixture.joined(submitted)?.error == .memberIdRequired)
        let ticket = fixture.submit { $0.delete("g", $1, now: $2, time: $3) }
        #expect(fixture.replies[ticket] == .error(.none))
        #expect(!fixture.shard.exists("g"))
        // The pending member's ID is now unknown, so the client must join again without it.
        #expect(fixture.joined(fixture.join("g", id))?.error == .unknownMemberId)
    }

    @Test func `OffsetDelete removes only offsets of topics that no member subscribes to`() {
        let fixture = GroupCoordinatorFixture()
        let ids = fixture.makeStableGroup()
        let claim = MemberIdentity(ids[0], generation: 1)
        _ = fixture.commit("g", claim)
        _ = fixture.commit("g", claim, 9, topic: "left")
        let submitted = [TopicPartition("t", 0), TopicPartition("left", 0)]
        let ticket = fixture.submit { $0.deleteOffsets(of: "g", submitted, $1, now: $2, time: $3) }
        #expect(fixture.replies[ticket] == .offsets([.groupSubscribedToTopic, .none]))
        #expect(offset(fixture) == 5)
        #expect(fixture.shard.offset(of: "g", "left", nil, 0) == nil)
    }

    @Test
    func
        `offsets of subscribed topics expire only once the group is empty for the retention period`()
    {
        var settings = GroupSettings()
        settings.offsetRetention = .hours(1)
        settings.expiryInterval = .minutes(1)
        let fixture = GroupCoordinatorFixture(settings)
        let ids = fixture.makeStableGroup()
        let claim = MemberIdentity(ids[0], generation: 1)
        _ = fixture.commit("g", claim)
        _ = fixture.commit("g", claim, 9, topic: "left")
        for _ in 0..<(2 * 450) {
            fixture.advanceTime(.seconds(8))
            _ = fixture.heartbeat("g", ids[0], 1)
        }
        #expect(offset(fixture) == 5)
        #expect(fixture.shard.offset(of: "g", "left", nil, 0) == nil)
        fixture.advanceTime(.minutes(50))
        #expect(offset(fixture) == 5)
        fixture.advanceTime(.minutes(20))
        #expect(!fixture.shard.exists("g"))
        #expect(!fixture.failOver().shard.exists("g"))
    }

    @Test func `deleting a topic deletes its committed offsets`() {
        let fixture = GroupCoordinatorFixture()
        _ = fixture.commit()
        _ = fixture.commit("g", topic: "u")
        fixture.perform(
            fixture.shard.topicsDeleted([.zero: "t"], now: fixture.now, time: fixture.time))
        #expect(offset(fixture) == nil)
        #expect(fixture.shard.offset(of: "g", "u", nil, 0) != nil)
    }
}
