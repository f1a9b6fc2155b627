import Model
import Testing

@testable import Groups

@Suite("Transactional offset commits (KIP-447)")
struct TransactionalOffsetTests {
    private static let producer = TransactionalOffsetProducer(id: ProducerID(7), epoch: 0)

    @discardableResult
    private func commit(
        _ fixture: GroupCoordinatorFixture, _ offset: Int64 = 9,
        _ claim: MemberIdentity = MemberIdentity(""),
        group: Identifier = "g", topic: Identifier = "t",
        by producer: TransactionalOffsetProducer = producer
    ) -> GroupReply? {
        var request = OffsetCommit(group, claim)
        var entry = OffsetCommitEntry(topic: topic, topicID: .zero, partition: 0)
        entry.offset = Offset(offset)
        request.entries = [entry]
        let submitted = request
        let ticket = fixture.submit { $0.commit(submitted, by: producer, $1, now: $2, time: $3) }
        return fixture.replies[ticket]
    }

    private func offset(_ fixture: GroupCoordinatorFixture, _ topic: Identifier = "t") -> Int64? {
        fixture.shard.offset(of: "g", topic, nil, 0)?.offset.rawValue
    }

    private func isUnstable(_ fixture: GroupCoordinatorFixture, _ topic: Identifier = "t") -> Bool {
        fixture.shard.isUnstable("g", topic, 0)
    }

    @Test(arguments: [true, false])
    func `transactional offsets take effect on commit and are discarded on abort`(_ isCommit: Bool)
    {
        let fixture = GroupCoordinatorFixture()
        _ = fixture.commit("g", MemberIdentity(""), 5)
        #expect(commit(fixture) == .offsets([.none]))
        for side in [fixture, fixture.failOver()] {
            #expect(offset(side) == 5)
            #expect(isUnstable(side))
            #expect(side.end(ProducerID(7), isCommit: isCommit) == ["g"])
            #expect(offset(side) == (isCommit ? 9 : 5))
            #expect(!isUnstable(side))
            #expect(offset(side.failOver()) == (isCommit ? 9 : 5))
        }
    }

    @Test func `transactional offsets stay pending until their own producer's transaction ends`() {
        let fixture = GroupCoordinatorFixture()
        commit(fixture, 9)
        commit(fixture, 11, by: TransactionalOffsetProducer(id: ProducerID(8), epoch: 3))
        #expect(fixture.end(ProducerID(8), isCommit: true) == ["g"])
        #expect(offset(fixture) == 11)
        #expect(isUnstable(fixture))
        #expect(fixture.end(ProducerID(9), isCommit: true) == [])
        fixture.end(ProducerID(7), isCommit: true)
        // The offset that was written later wins, whichever transaction ends first.
        #expect(offset(fixture) == 11)
        #expect(!isUnstable(fixture))
        #expect(offset(fixture.failOver()) == 11)
    }

    @Test func `a transactional offset does not overwrite a later non-transactional commit`() {
        let fixture = GroupCoordinatorFixture()
        commit(fixture, 9)
        _ = fixture.commit("g", MemberIdentity(""), 20)
        fixture.end(ProducerID(7), isCommit: true)
        #expect(offset(fixture) == 20)
        #expect(offset(fixture.failOver()) == 20)
    }

    @Test func `the last offset that a transaction commits for a partition wins`() {
        let fixture = GroupCoordinatorFixture()
        commit(fixture, 9)
        commit(fixture, 10)
        commit(fixture, 3, topic: "u")
        fixture.end(ProducerID(7), isCommit: true)
        #expect([offset(fixture), offset(fixture, "u")] == [10, 3])
    }

    @Test
    func `a TxnOffsetCommit with a member ID is checked against the current group generation`() {
        let fixture = GroupCoordinatorFixture()
        let ids = fixture.makeStableGroup()
        #expect(commit(fixture, 9) == .offsets([.none]))
        #expect(commit(fixture, 9, MemberIdentity(ids[0], generation: 1)) == .offsets([.none]))
        #expect(
            commit(fixture, 9, MemberIdentity(ids[0], generation: 0)) == .error(.illegalGeneration))
        #expect(
            commit(fixture, 9, MemberIdentity("unknown", generation: 1)) == .error(.unknownMemberId)
        )
        #expect(
            commit(fixture, 9, MemberIdentity(ids[0], instanceID: "i", generation: 1))
                == .error(.unknownMemberId))
        #expect(
            commit(fixture, 9, MemberIdentity("m", generation: 3), group: "new")
                == .error(.illegalGeneration))
        #expect(commit(fixture, 9, group: "") == .error(.invalidGroupId))
        #expect(
            commit(fixture, by: TransactionalOffsetProducer(id: .none, epoch: -1))
                == .error(.invalidProducerIdMapping))
    }

    @Test func `a TxnOffsetCommit is accepted while a classic group waits for its assignment`() {
        let fixture = GroupCoordinatorFixture()
        let ticket = fixture.join(requiresKnownMemberID: false)
        fixture.advanceTime(.seconds(10))
        let id = fixture.joined(ticket)?.memberID ?? ""
        #expect(commit(fixture, 9, MemberIdentity(id, generation: 1)) == .offsets([.none]))
    }

    @Test func `a TxnOffsetCommit for a consumer group is checked against the member epoch`()
        throws
    {
        let fixture = GroupCoordinatorFixture(image: try GroupCoordinatorFixture.image([("t", 1)]))
        var one = FakeConsumer(id: "1")
        fixture.sendHeartbeat(&one)
        #expect(commit(fixture, 9, MemberIdentity("1", generation: 2)) == .offsets([.none]))
        #expect(
            commit(fixture, 9, MemberIdentity("1", generation: 1)) == .error(.illegalGeneration))
        #expect(commit(fixture, 9, MemberIdentity("2", generation: 1)) == .error(.unknownMemberId))
    }

    @Test func `a transactional offset is not left pending when the log append fails`() {
        let fixture = GroupCoordinatorFixture()
        fixture.failure = .invalidProducerEpoch
        #expect(commit(fixture) == .error(.invalidProducerEpoch))
        #expect(!isUnstable(fixture))
    }

    // MARK: Expiration and deletion

    @Test
    func
        `a pending transactional offset prevents expiry of the partition's offset and of the group`()
    {
        var settings = GroupSettings.withoutAssignmentDelay
        settings.offsetRetention = .seconds(100)
        settings.expiryInterval = .seconds(10)
        let fixture = GroupCoordinatorFixture(settings)
        _ = fixture.commit("g", MemberIdentity(""), 5)
        _ = fixture.commit("g", MemberIdentity(""), 6, topic: "u")
        commit(fixture)
        fixture.advanceTime(.seconds(150))
        #expect([offset(fixture), offset(fixture, "u")] == [5, nil])
        fixture.end(ProducerID(7), isCommit: false)
        fixture.advanceTime(.seconds(20))
        #expect(offset(fixture) == nil)
        #expect(!fixture.shard.exists("g"))
    }

    @Test
    func `group deletion, OffsetDelete and topic deletion remove pending transactional offsets`() {
        let fixture = GroupCoordinatorFixture()
        commit(fixture)
        #expect(fixture.shard.exists("g"))
        #expect(fixture.shard.listing.map(\.id) == ["g"])
        let deletion = fixture.submit { $0.delete("g", $1, now: $2, time: $3) }
        #expect(fixture.replies[deletion] == .error(.none))
        #expect(!fixture.shard.exists("g"))
        commit(fixture)
        let one = fixture.submit {
            $0.deleteOffsets(
                of: "g", [TopicPartition("t", 0)], $1, now: $2, time: $3)
        }
        #expect(fixture.replies[one] == .offsets([.none]))
        #expect(!isUnstable(fixture))
        commit(fixture)
        fixture.perform(
            fixture.shard.topicsDeleted([.zero: "t"], now: fixture.now, time: fixture.time))
        for side in [fixture, fixture.failOver()] {
            side.end(ProducerID(7), isCommit: true)
            #expect(offset(side) == nil)
            #expect(side.shard.offsets(of: "g").isEmpty)
        }
    }
}
