import Metadata
import Model
import Testing

@testable import Groups

@Suite("Share state management in the group coordinator")
struct ShareStateManagementTests {
    private let fixture: GroupCoordinatorFixture

    init() throws {
        fixture = GroupCoordinatorFixture(
            image: try GroupCoordinatorFixture.image([("t", 3), ("u", 2)]))
    }

    private func key(_ topic: Identifier, _ partition: Int32) throws -> PartitionKey {
        PartitionKey(try #require(fixture.shard.image.topicID(named: topic)), partition)
    }

    private func alter(_ offsets: [(Identifier, Int32, Int64)], of group: Identifier = "s")
        -> RequestTicket
    {
        let wanted = offsets.map { ShareStartOffsets($0, [($1, Offset($2))]) }
        return fixture.submit { $0.alter(group, to: wanted, $1, now: $2, time: $3) }
    }

    private func deleteOffsets(_ topics: [Identifier]) -> RequestTicket {
        fixture.submit { $0.deleteOffsets(ofShare: "s", topics, $1, now: $2, time: $3) }
    }

    @Test func `share state initialization is sent once and retried after a timeout or an error`()
        throws
    {
        fixture.shareCoordinator.isPaused = true
        var one = FakeShareConsumer(id: "one")
        fixture.sendHeartbeat(&one)
        fixture.sendHeartbeat(&one)
        #expect(fixture.shareCoordinator.waiting.count == 1)
        fixture.advanceTime(.seconds(31))
        fixture.sendHeartbeat(&one)
        #expect(fixture.shareCoordinator.waiting.count == 2)
        fixture.shareCoordinator.failure = .coordinatorNotAvailable
        fixture.changeStates()
        #expect(fixture.shard.initializedPartitions(of: "s")?.isEmpty == true)
        fixture.shareCoordinator.failure = nil
        fixture.shareCoordinator.isPaused = false
        fixture.sendHeartbeat(&one)
        fixture.sendHeartbeat(&one)
        #expect(one.owned.count == 3)
    }

    @Test func `a new coordinator retries a share state initialization left in flight`() throws {
        fixture.shareCoordinator.isPaused = true
        var one = FakeShareConsumer(id: "one")
        fixture.sendHeartbeat(&one)
        let next = fixture.failOver()
        next.sendHeartbeat(&one)
        next.sendHeartbeat(&one)
        #expect(one.owned.count == 3)
    }

    @Test func `share state is not initialized until the initializing record is committed`() throws
    {
        fixture.holdsCommits = true
        var one = FakeShareConsumer(id: "one")
        fixture.sendHeartbeat(&one)
        #expect(fixture.shareCoordinator.states.isEmpty)
        fixture.commitLog()
        #expect(fixture.shareCoordinator.states["s"]?.count == 3)
    }

    @Test func `a recreated share group does not inherit the share state of the deleted group`()
        throws
    {
        fixture.shareCoordinator.states["s"] = [try key("t", 1): .init(epoch: 9, start: 4)]
        var one = FakeShareConsumer(id: "one")
        fixture.sendHeartbeat(&one)
        fixture.sendHeartbeat(&one)
        fixture.sendHeartbeat(&one)
        #expect(one.owned.count == 3)
        #expect(fixture.shareCoordinator.states["s"]?[try key("t", 1)]?.start == -1)
    }

    @Test func `AlterShareGroupOffsets sets the start offsets of an empty share group`() throws {
        let altered = alter([("t", 1, 7), ("t", 3, 7), ("none", 0, 7)])
        #expect(
            fixture.codes(altered) == [.none, .unknownTopicOrPartition, .unknownTopicOrPartition])
        #expect(
            fixture.shareCoordinator.states["s"] == [try key("t", 1): .init(epoch: 2, start: 7)])
        #expect(fixture.shard.describeShare("s")?.state == "Empty")
        var one = fixture.shareConsumer("one")
        #expect(one.owned.count == 3)
        #expect(fixture.shareCoordinator.states["s"]?[try key("t", 1)]?.start == 7)
        #expect(fixture.error(alter([("t", 0, 7)])) == .nonEmptyGroup)
        fixture.sendHeartbeat(&one) { $0.epoch = -1 }
        #expect(fixture.codes(alter([("t", 1, 2)])) == [.none])
        #expect(fixture.shareCoordinator.states["s"]?[try key("t", 1)] == .init(epoch: 6, start: 2))
        #expect(fixture.error(alter([("t", 0, 7)], of: "")) == .invalidGroupId)
        _ = fixture.commit("g")
        #expect(fixture.error(alter([("t", 0, 7)], of: "g")) == .groupIdNotFound)
    }

    @Test func `AlterShareGroupOffsets creates a group only if a requested topic exists`() {
        #expect(fixture.codes(alter([("none", 0, 7)])) == [.unknownTopicOrPartition])
        #expect(fixture.shard.describeShare("s") == nil)
        #expect(fixture.codes(alter([("t", 3, 7)])) == [.unknownTopicOrPartition])
        #expect(fixture.shard.describeShare("s")?.state == "Empty")
    }

    @Test func `DeleteShareGroupOffsets deletes a topic's share state and can be retried`() throws {
        #expect(fixture.error(deleteOffsets(["t"])) == .groupIdNotFound)
        var one = fixture.shareConsumer("one", topics: ["t", "u"])
        #expect(fixture.error(deleteOffsets(["t"])) == .nonEmptyGroup)
        fixture.sendHeartbeat(&one) { $0.epoch = -1 }
        fixture.shareCoordinator.failure = .coordinatorNotAvailable
        #expect(fixture.codes(deleteOffsets(["t"])) == [.coordinatorNotAvailable])
        // A retry completes the deletion.
        fixture.shareCoordinator.failure = nil
        #expect(fixture.codes(deleteOffsets(["none", "t"])) == [.unknownTopicOrPartition, .none])
        #expect(fixture.codes(deleteOffsets(["t"])) == [.unknownTopicOrPartition])
        #expect(fixture.shareCoordinator.states["s"]?.count == 2)
        #expect(fixture.shard.initializedPartitions(of: "s")?.count == 2)
    }

    @Test func `a share group is deleted only after its share state has been deleted`() throws {
        var one = fixture.shareConsumer("one")
        #expect(fixture.error(fixture.delete("s")) == .nonEmptyGroup)
        fixture.sendHeartbeat(&one) { $0.epoch = -1 }
        fixture.shareCoordinator.failure = .coordinatorNotAvailable
        #expect(fixture.error(fixture.delete("s")) == .coordinatorNotAvailable)
        #expect(fixture.shard.describeShare("s") != nil)
        fixture.shareCoordinator.failure = nil
        #expect(fixture.error(fixture.delete("s")) == ErrorCode.none)
        #expect(fixture.shareCoordinator.states["s"]?.isEmpty == true)
        #expect(fixture.shard.listing.isEmpty)
        #expect(fixture.failOver().shard.listing.isEmpty)
        #expect(fixture.error(fixture.delete("s")) == .groupIdNotFound)
    }

    @Test(arguments: [false, true])
    func `deleting a share group fails if a member joins during the deletion`(isReversed: Bool)
        throws
    {
        var one = fixture.shareConsumer("one")
        fixture.sendHeartbeat(&one) { $0.epoch = -1 }
        fixture.shareCoordinator.isPaused = true
        let deletion = fixture.delete("s")
        one.epoch = 0
        fixture.sendHeartbeat(&one)
        fixture.resumeShareCoordinator(isReversed: isReversed)
        #expect(fixture.error(deletion) == .nonEmptyGroup)
        for _ in 0..<2 { fixture.sendHeartbeat(&one) }
        #expect(one.owned.count == 3)
        #expect(fixture.shareCoordinator.states["s"]?.count == 3)
    }

    @Test(arguments: [false, true])
    func
        `a start offset set by AlterShareGroupOffsets is kept if a member joins during the request`(
            isReversed: Bool
        )
        throws
    {
        fixture.shareCoordinator.isPaused = true
        let altered = alter([("t", 1, 7)])
        var one = FakeShareConsumer(id: "one")
        fixture.sendHeartbeat(&one)
        fixture.resumeShareCoordinator(isReversed: isReversed)
        #expect(fixture.codes(altered) == [.none])
        for _ in 0..<2 { fixture.sendHeartbeat(&one) }
        #expect(one.owned.count == 3)
        #expect(fixture.shareCoordinator.states["s"]?.mapValues(\.start)[try key("t", 1)] == 7)
    }

    @Test
    func `admin changes to a share group are rejected while a share state request is in flight`()
        throws
    {
        fixture.shareCoordinator.isPaused = true
        var one = FakeShareConsumer(id: "one")
        fixture.sendHeartbeat(&one)
        fixture.sendHeartbeat(&one) { $0.epoch = -1 }
        #expect(fixture.error(alter([("t", 1, 7)])) == .coordinatorLoadInProgress)
        #expect(fixture.error(deleteOffsets(["t"])) == .coordinatorLoadInProgress)
        #expect(fixture.error(fixture.delete("s")) == .coordinatorLoadInProgress)
        fixture.resumeShareCoordinator(isReversed: false)
        #expect(fixture.codes(alter([("t", 1, 7)])) == [.none])
        one.epoch = 0
        for _ in 0..<2 { fixture.sendHeartbeat(&one) }
        #expect(one.owned.count == 3)
        #expect(fixture.shareCoordinator.states["s"]?.mapValues(\.start)[try key("t", 1)] == 7)
    }

    @Test(arguments: [false, true])
    func
        `share state initialization succeeds whether the original request or its retry arrives first`(
            isReversed: Bool
        ) throws
    {
        fixture.shareCoordinator.isPaused = true
        var one = FakeShareConsumer(id: "one")
        fixture.sendHeartbeat(&one)
        fixture.advanceTime(.seconds(31))
        var two = FakeShareConsumer(id: "two")
        fixture.sendHeartbeat(&two)
        #expect(fixture.shareCoordinator.waiting.count == 2)
        fixture.resumeShareCoordinator(isReversed: isReversed)
        for _ in 0..<2 {
            fixture.sendHeartbeat(&one)
            fixture.sendHeartbeat(&two)
        }
        #expect(one.owned.count + two.owned.count == 3)
        #expect(fixture.shareCoordinator.states["s"]?.count == 3)
    }

    @Test func `the group coordinator sends no share state request if its log append fails`() throws
    {
        var one = fixture.shareConsumer("one")
        fixture.sendHeartbeat(&one) { $0.epoch = -1 }
        fixture.failure = .notCoordinator
        #expect(fixture.error(alter([("t", 0, 7)])) == .notCoordinator)
        #expect(fixture.error(fixture.delete("s")) == .notCoordinator)
        #expect(fixture.shareCoordinator.states["s"]?[try key("t", 0)]?.start == -1)
        fixture.failure = nil
        #expect(fixture.codes(alter([("t", 0, 7)])) == [.none])
    }
}
