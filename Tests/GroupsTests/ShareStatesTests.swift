import Coordination
import Metadata
import Model
import Testing

@testable import Groups

@Suite("Share state management in the group coordinator")
struct ShareStatesTests {
    private let play: Play

    init() throws { play = Play(image: try Play.image([("t", 3), ("u", 2)])) }

    private func key(_ topic: Identifier, _ partition: Int32) throws -> PartitionKey {
        PartitionKey(try #require(play.shard.image.topicID(named: topic)), partition)
    }

    private func alter(_ offsets: [(Identifier, Int32, Int64)], of group: Identifier = "s")
        -> Ticket
    {
        let wanted = offsets.map { ShareOffset(TopicPartition($0, $1), Offset($2)) }
        return play.ask { $0.alter(group, to: wanted, $1, now: $2, time: $3) }
    }

    private func forget(_ topics: [Identifier]) -> Ticket {
        play.ask { $0.deleteOffsets(ofShare: "s", topics, $1, now: $2, time: $3) }
    }

    @Test func `share state initialization is sent once and retried after a timeout or an error`()
        throws
    {
        play.keeper.isSilent = true
        var one = ShareConsumer(id: "one")
        play.beat(&one)
        play.beat(&one)
        #expect(play.keeper.waiting.count == 1)
        play.pass(.seconds(31))
        play.beat(&one)
        #expect(play.keeper.waiting.count == 2)
        play.keeper.failure = .coordinatorNotAvailable
        play.changeStates()
        #expect(play.shard.initializedPartitions(of: "s")?.isEmpty == true)
        play.keeper.failure = nil
        play.keeper.isSilent = false
        play.beat(&one)
        play.beat(&one)
        #expect(one.owned.count == 3)
    }

    @Test func `a new coordinator retries a share state initialization left in flight`() throws {
        play.keeper.isSilent = true
        var one = ShareConsumer(id: "one")
        play.beat(&one)
        let next = play.successor()
        next.beat(&one)
        next.beat(&one)
        #expect(one.owned.count == 3)
    }

    @Test func `share state is not initialized until the initializing record is committed`() throws
    {
        play.holdsCommits = true
        var one = ShareConsumer(id: "one")
        play.beat(&one)
        #expect(play.keeper.states.isEmpty)
        play.commitLog()
        #expect(play.keeper.states["s"]?.count == 3)
    }

    @Test func `leftover share state of a deleted group is replaced for a new group with its ID`()
        throws
    {
        play.keeper.states["s"] = [try key("t", 1): .init(epoch: 9, start: 4)]
        var one = ShareConsumer(id: "one")
        play.beat(&one)
        play.beat(&one)
        play.beat(&one)
        #expect(one.owned.count == 3)
        #expect(play.keeper.states["s"]?[try key("t", 1)]?.start == -1)
    }

    @Test func `AlterShareGroupOffsets sets the start offsets of an empty share group`() throws {
        let altered = alter([("t", 1, 7), ("t", 3, 7), ("none", 0, 7)])
        #expect(
            play.codes(altered) == [.none, .unknownTopicOrPartition, .unknownTopicOrPartition])
        #expect(play.keeper.states["s"] == [try key("t", 1): .init(epoch: 1, start: 7)])
        #expect(play.shard.describeShare("s")?.state == "Empty")
        var one = play.shareConsumer("one")
        #expect(one.owned.count == 3)
        #expect(play.keeper.states["s"]?[try key("t", 1)]?.start == 7)
        #expect(play.error(alter([("t", 0, 7)])) == .nonEmptyGroup)
        play.beat(&one) { $0.epoch = -1 }
        #expect(play.codes(alter([("t", 1, 2)])) == [.none])
        #expect(play.keeper.states["s"]?[try key("t", 1)] == .init(epoch: 5, start: 2))
        #expect(play.error(alter([("t", 0, 7)], of: "")) == .invalidGroupId)
        _ = play.commit("g")
        #expect(play.error(alter([("t", 0, 7)], of: "g")) == .groupIdNotFound)
    }

    @Test func `DeleteShareGroupOffsets deletes a topic's share state and can be retried`() throws {
        #expect(play.error(forget(["t"])) == .groupIdNotFound)
        var one = play.shareConsumer("one", topics: ["t", "u"])
        #expect(play.error(forget(["t"])) == .nonEmptyGroup)
        play.beat(&one) { $0.epoch = -1 }
        play.keeper.failure = .coordinatorNotAvailable
        #expect(play.codes(forget(["t"])) == [.coordinatorNotAvailable])
        // A retry completes the deletion.
        play.keeper.failure = nil
        #expect(play.codes(forget(["none", "t"])) == [.unknownTopicOrPartition, .none])
        #expect(play.codes(forget(["t"])) == [.unknownTopicOrPartition])
        #expect(play.keeper.states["s"]?.count == 2)
        #expect(play.shard.initializedPartitions(of: "s")?.count == 2)
    }

    @Test func `a share group is deleted only after its share state has been deleted`() throws {
        var one = play.shareConsumer("one")
        #expect(play.error(play.delete("s")) == .nonEmptyGroup)
        play.beat(&one) { $0.epoch = -1 }
        play.keeper.failure = .coordinatorNotAvailable
        #expect(play.error(play.delete("s")) == .coordinatorNotAvailable)
        #expect(play.shard.describeShare("s") != nil)
        play.keeper.failure = nil
        #expect(play.error(play.delete("s")) == ErrorCode.none)
        #expect(play.keeper.states["s"]?.isEmpty == true)
        #expect(play.shard.listing.isEmpty)
        #expect(play.successor().shard.listing.isEmpty)
        #expect(play.error(play.delete("s")) == .groupIdNotFound)
    }

    @Test(arguments: [false, true])
    func `deleting a share group fails if a member joins during the deletion`(isReversed: Bool)
        throws
    {
        var one = play.shareConsumer("one")
        play.beat(&one) { $0.epoch = -1 }
        play.keeper.isSilent = true
        let deletion = play.delete("s")
        one.epoch = 0
        play.beat(&one)
        play.wakeKeeper(isReversed: isReversed)
        #expect(play.error(deletion) == .nonEmptyGroup)
        for _ in 0..<2 { play.beat(&one) }
        #expect(one.owned.count == 3)
        #expect(play.keeper.states["s"]?.count == 3)
    }

    @Test(arguments: [false, true])
    func `an altered start offset is kept when a member joins during the change`(isReversed: Bool)
        throws
    {
        play.keeper.isSilent = true
        let altered = alter([("t", 1, 7)])
        var one = ShareConsumer(id: "one")
        play.beat(&one)
        play.wakeKeeper(isReversed: isReversed)
        #expect(play.codes(altered) == [.none])
        for _ in 0..<2 { play.beat(&one) }
        #expect(one.owned.count == 3)
        #expect(play.keeper.states["s"]?.mapValues(\.start)[try key("t", 1)] == 7)
    }

    @Test func `admin changes are rejected while a share state request is in flight`() throws {
        play.keeper.isSilent = true
        var one = ShareConsumer(id: "one")
        play.beat(&one)
        play.beat(&one) { $0.epoch = -1 }
        #expect(play.error(alter([("t", 1, 7)])) == .coordinatorLoadInProgress)
        #expect(play.error(forget(["t"])) == .coordinatorLoadInProgress)
        #expect(play.error(play.delete("s")) == .coordinatorLoadInProgress)
        play.wakeKeeper(isReversed: false)
        #expect(play.codes(alter([("t", 1, 7)])) == [.none])
        one.epoch = 0
        for _ in 0..<2 { play.beat(&one) }
        #expect(one.owned.count == 3)
        #expect(play.keeper.states["s"]?.mapValues(\.start)[try key("t", 1)] == 7)
    }

    @Test(arguments: [false, true])
    func `share state is kept when an initialization and its retry arrive in either order`(
        isReversed: Bool
    ) throws {
        play.keeper.isSilent = true
        var one = ShareConsumer(id: "one")
        play.beat(&one)
        play.pass(.seconds(31))
        var two = ShareConsumer(id: "two")
        play.beat(&two)
        #expect(play.keeper.waiting.count == 2)
        play.wakeKeeper(isReversed: isReversed)
        for _ in 0..<2 {
            play.beat(&one)
            play.beat(&two)
        }
        #expect(one.owned.count + two.owned.count == 3)
        #expect(play.keeper.states["s"]?.count == 3)
    }

    @Test func `no share state request is sent when the log append fails`() throws {
        var one = play.shareConsumer("one")
        play.beat(&one) { $0.epoch = -1 }
        play.failure = .notCoordinator
        #expect(play.error(alter([("t", 0, 7)])) == .notCoordinator)
        #expect(play.error(play.delete("s")) == .notCoordinator)
        #expect(play.keeper.states["s"]?[try key("t", 0)]?.start == -1)
        play.failure = nil
        #expect(play.codes(alter([("t", 0, 7)])) == [.none])
    }
}
