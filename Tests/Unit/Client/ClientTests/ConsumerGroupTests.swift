import Bytes
import ClientCore
import Model
import TestSupport
import Testing
import Wire
import WireMessages

@Suite("Consumer group protocol (KIP-848)")
struct ConsumerGroupTests {
    static let t0 = TopicPartition("t", 0)
    static let t1 = TopicPartition("t", 1)

    func makeHarness(_ change: (inout GroupConfiguration) -> Void = { _ in }) throws
        -> ClientTestHarness
    {
        var harness = ClientTestHarness.group {
            $0.groupProtocol = .consumer
            change(&$0)
        }
        try harness.core.subscribe(.topics(["t"]), now: harness.now)
        try harness.run()
        try harness.respondToFindCoordinator()
        return harness
    }

    @Test
    func `a member's first heartbeat has all fields and later heartbeats have only changed fields`()
        throws
    {
        var harness = try makeHarness { $0.remoteAssignor = "range" }
        let join = try harness.respondToConsumerGroupHeartbeat(epoch: 4, assigned: [0, 1])
        #expect(join.memberEpoch == 0)
        #expect(UUID(join.memberID.text) != nil)
        #expect(join.subscribedTopicNames == ["t"])
        #expect(join.serverAssignor == "range")
        #expect(join.rebalanceTimeoutMs == 300_000)
        #expect(join.topicPartitions == [])
        #expect(harness.rebalances == [.assigned([Self.t0, Self.t1])])
        // The member acknowledges the assignment immediately.
        let receipt = try harness.respondToConsumerGroupHeartbeat(epoch: 4)
        #expect(receipt.memberEpoch == 4)
        #expect(receipt.subscribedTopicNames == nil)
        #expect(receipt.topicPartitions?.map(\.partitions) == [[0, 1]])
        try harness.respondToOffsetFetch(5)
        try harness.advanceTime(by: .milliseconds(5_100))
        #expect(try harness.respondToConsumerGroupHeartbeat(epoch: 4).topicPartitions == nil)
        #expect(harness.core.position(of: Self.t1) == 5)
    }

    @Test
    func `a member acknowledges a revoked partition in a heartbeat and keeps its other partitions`()
        throws
    {
        var harness = try makeHarness()
        try harness.respondToConsumerGroupHeartbeat(epoch: 1, assigned: [0, 1])
        try harness.respondToConsumerGroupHeartbeat(epoch: 1)
        try harness.respondToOffsetFetch(5)
        try harness.respondToFetch([ClientTestHarness.batch(at: 5, ["a"])], only: 1)
        #expect(try harness.poll().count == 1)
        try harness.advanceTime(by: .milliseconds(5_100))
        try harness.respondToConsumerGroupHeartbeat(epoch: 1, assigned: [0])
        // The member does not report the revocation while the application processes a record of t-1.
        try harness.advanceTime(by: .milliseconds(5_100))
        #expect(try harness.respondToConsumerGroupHeartbeat(epoch: 1).topicPartitions == nil)
        _ = try harness.poll()
        #expect(try harness.respondToOffsetCommit() == ["t-1=6@1"])
        let given = try harness.respondToConsumerGroupHeartbeat(epoch: 2)
        #expect(given.topicPartitions?.map(\.partitions) == [[0]])
        #expect(harness.rebalances.suffix(1) == [.revoked([Self.t1])])
        #expect(harness.core.assignment == [Self.t0])
    }

    @Test func `poll returns no buffered or in-flight records for a revoked partition`()
        throws
    {
        var harness = try makeHarness()
        try harness.respondToConsumerGroupHeartbeat(epoch: 1, assigned: [0, 1])
        try harness.respondToConsumerGroupHeartbeat(epoch: 1)
        try harness.respondToOffsetFetch(5)
        try harness.respondToFetch([ClientTestHarness.batch(at: 5, ["a"])], only: 0)
        #expect(try harness.poll().count == 1)
        // While the application processes that record, a record of t-1 is buffered and another fetch is in flight.
        try harness.respondToFetch([ClientTestHarness.batch(at: 5, ["b"])], only: 1)
        try harness.advanceTime(by: .milliseconds(5_100))
        try harness.respondToConsumerGroupHeartbeat(epoch: 1, assigned: [])
        try harness.respondToFetch([ClientTestHarness.batch(at: 6, ["c"])], only: 1)
        #expect(try harness.poll().isEmpty)
        #expect(try harness.respondToOffsetCommit() == ["t-0=6@1"])
    }

    @Test func `a member sends a full heartbeat after a heartbeat response is lost`()
        throws
    {
        var harness = try makeHarness()
        try harness.respondToConsumerGroupHeartbeat(epoch: 1, assigned: [0])
        try harness.respondToConsumerGroupHeartbeat(epoch: 1)
        try harness.respondToOffsetFetch(5)
        try harness.advanceTime(by: .milliseconds(5_100))
        // The coordinator assigns the other partition but crashes before it responds.
        _ = try harness.takeRequest(ConsumerGroupHeartbeatRequest.self)
        harness.cluster.unreachable = [1]
        harness.breakConnections(to: 1)
        try harness.advanceTime(by: .milliseconds(300))
        try harness.respondToFindCoordinator(2)
        try harness.advanceTime(by: .milliseconds(300))
        let again = try harness.respondToConsumerGroupHeartbeat(epoch: 1, assigned: [0, 1])
        #expect(again.memberEpoch == 1)
        #expect(again.subscribedTopicNames == ["t"])
        #expect(again.rebalanceTimeoutMs == 300_000)
        #expect(again.topicPartitions?.map(\.partitions) == [[0]])
        #expect(harness.core.assignment == [Self.t0, Self.t1])
        let receipt = try harness.respondToConsumerGroupHeartbeat(epoch: 1)
        #expect(receipt.subscribedTopicNames == nil)
        #expect(receipt.topicPartitions?.map(\.partitions) == [[0, 1]])
    }

    @Test(arguments: [
        ErrorCode.coordinatorNotAvailable, .notCoordinator, .coordinatorLoadInProgress,
    ])
    func `a member sends a full heartbeat after a retriable coordinator error`(
        _ code: ErrorCode
    ) throws {
        var harness = try makeHarness()
        try harness.respondToConsumerGroupHeartbeat(epoch: 1, assigned: [0])
        try harness.respondToOffsetFetch(5)
        try harness.respondToConsumerGroupHeartbeat(code)
        // The member backs off even though it has a change to report.
        #expect(!harness.hasPendingRequest(.consumerGroupHeartbeat))
        try harness.advanceTime(by: .milliseconds(300))
        if harness.hasPendingRequest(.findCoordinator) { try harness.respondToFindCoordinator() }
        try harness.advanceTime(by: .milliseconds(300))
        let again = try harness.respondToConsumerGroupHeartbeat(epoch: 1, assigned: [0])
        #expect(again.subscribedTopicNames == ["t"])
        #expect(again.topicPartitions?.map(\.partitions) == [[0]])
        try harness.advanceTime(by: .milliseconds(5_100))
        #expect(try harness.respondToConsumerGroupHeartbeat(epoch: 1).subscribedTopicNames == nil)
    }

    @Test(arguments: [ErrorCode.fencedMemberEpoch, .unknownMemberId, .groupIdNotFound])
    func `a removed member rejoins with the same member ID at epoch 0`(_ code: ErrorCode) throws {
        var harness = try makeHarness()
        let joined = try harness.respondToConsumerGroupHeartbeat(epoch: 7, assigned: [0])
        try harness.respondToConsumerGroupHeartbeat(epoch: 7)
        try harness.respondToOffsetFetch(5)
        try harness.advanceTime(by: .milliseconds(5_100))
        try harness.respondToConsumerGroupHeartbeat(code)
        #expect(harness.rebalances.suffix(1) == [.lost([Self.t0])])
        let again = try harness.respondToConsumerGroupHeartbeat(epoch: 9, assigned: [])
        #expect(again.memberID == joined.memberID)
        #expect(again.memberEpoch == 0)
        #expect(again.subscribedTopicNames == ["t"])
    }

    @Test func `a joining member stops heartbeating if the group is not a consumer group`() throws {
        var harness = try makeHarness()
        try harness.respondToConsumerGroupHeartbeat(.groupIdNotFound)
        try harness.advanceTime(by: .seconds(10))
        #expect(!harness.hasPendingRequest(.consumerGroupHeartbeat))
    }

    @Test func `a commit with a stale member epoch is retried with the new epoch`() throws {
        var harness = try makeHarness()
        try harness.respondToConsumerGroupHeartbeat(epoch: 1, assigned: [0])
        harness.core.commit(
            [Self.t0: CommittedOffset(6)], operationID: 3, within: .seconds(9), now: harness.now)
        try harness.run()
        try harness.respondToConsumerGroupHeartbeat(epoch: 2)
        try harness.respondToOffsetFetch(5)
        try harness.respondToOffsetCommit(.staleMemberEpoch)
        try harness.respondToConsumerGroupHeartbeat(epoch: 3)
        try harness.advanceTime(by: .milliseconds(200))
        #expect(try harness.respondToOffsetCommit() == ["t-0=6@3"])
        #expect(harness.commits[3] == .some(nil))
    }

    @Test func `a member leaves with epoch -1, or with epoch -2 if it is static`() throws {
        for (instance, epoch) in [(nil, -1), ("i", -2)] as [(Identifier?, Int32)] {
            var harness = try makeHarness { $0.instanceID = instance }
            try harness.respondToConsumerGroupHeartbeat(epoch: 1, assigned: [])
            harness.core.leave(now: harness.now)
            try harness.run()
            let leaveRequest = try harness.respondToConsumerGroupHeartbeat(epoch: epoch)
            #expect(leaveRequest.memberEpoch == epoch)
            #expect(leaveRequest.instanceID == instance)
            #expect(harness.notifications.contains("left"))
        }
    }

    @Test func `a pattern subscription is sent to the coordinator for matching`() throws {
        var harness = ClientTestHarness.group(topics: ["t": [1, 1]]) {
            $0.groupProtocol = .consumer
        }
        try harness.core.subscribe(.pattern("t.*"), now: harness.now)
        try harness.run()
        try harness.respondToFindCoordinator()
        let join = try harness.respondToConsumerGroupHeartbeat(epoch: 1, assigned: [1])
        #expect(join.subscribedTopicRegex == "t.*")
        #expect(harness.core.assignment == [Self.t1])
    }

    @Test func `a member waits for metadata, with backoff, when assigned an unknown topic ID`()
        throws
    {
        var harness = try makeHarness()
        try harness.respondToConsumerGroupHeartbeat(epoch: 1, assigned: [0], topic: "new")
        #expect(harness.core.assignment == [])
        let before = harness.metadataCount
        try harness.advanceTime(by: .milliseconds(4_500))
        #expect(harness.metadataCount - before <= 6, "metadata refreshes must be rate-limited")
        // The assignment changes before the topic ID is resolved.
        try harness.advanceTime(by: .milliseconds(600))
        try harness.respondToConsumerGroupHeartbeat(epoch: 2, assigned: [1])
        #expect(harness.core.assignment == [Self.t1])
    }

    @Test func `a subscription change triggers an immediate heartbeat`() throws {
        var harness = try makeHarness()
        try harness.respondToConsumerGroupHeartbeat(epoch: 1, assigned: [])
        try harness.core.subscribe(.topics(["t", "u"]), now: harness.now)
        try harness.run()
        #expect(
            try harness.respondToConsumerGroupHeartbeat(epoch: 2).subscribedTopicNames == [
                "t", "u",
            ])
    }

    @Test func `poll throws when the static instance ID is still in use`() throws {
        var harness = try makeHarness { $0.instanceID = "i" }
        try harness.respondToConsumerGroupHeartbeat(.unreleasedInstanceId)
        #expect(throws: ClientError.rejected(.unreleasedInstanceId, message: nil)) {
            try harness.core.take()
        }
    }
}
