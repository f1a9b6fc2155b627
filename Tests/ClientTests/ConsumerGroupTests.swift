import Bytes
import Client
import Model
import TestSupport
import Testing
import Wire
import WireMessages

@Suite("Consumer group protocol (KIP-848)")
struct ConsumerGroupTests {
    static let t0 = TopicPartition("t", 0)
    static let t1 = TopicPartition("t", 1)

    func play(_ change: (inout GroupConfiguration) -> Void = { _ in }) throws -> Play {
        var play = Play.group {
            $0.groupProtocol = .consumer
            change(&$0)
        }
        try play.core.subscribe(.topics(["t"]), now: play.now)
        try play.run()
        try play.answerCoordinator()
        return play
    }

    @Test func `the first heartbeat contains all fields and later heartbeats only changes`() throws
    {
        var play = try play { $0.remoteAssignor = "range" }
        let join = try play.answerMember(epoch: 4, assigned: [0, 1])
        #expect(join.memberEpoch == 0)
        #expect(UUID(join.memberID.text) != nil)
        #expect(join.subscribedTopicNames == ["t"])
        #expect(join.serverAssignor == "range")
        #expect(join.rebalanceTimeoutMs == 300_000)
        #expect(join.topicPartitions == [])
        #expect(play.rebalances == [.assigned([Self.t0, Self.t1])])
        // The member acknowledges the assignment immediately.
        let receipt = try play.answerMember(epoch: 4)
        #expect(receipt.memberEpoch == 4)
        #expect(receipt.subscribedTopicNames == nil)
        #expect(receipt.topicPartitions?.map(\.partitions) == [[0, 1]])
        try play.answerCommitted(5)
        try play.pass(.milliseconds(5_100))
        #expect(try play.answerMember(epoch: 4).topicPartitions == nil)
        #expect(play.core.position(of: Self.t1) == 5)
    }

    @Test func `a member revokes one partition and reports it while keeping the others`() throws {
        var play = try play()
        try play.answerMember(epoch: 1, assigned: [0, 1])
        try play.answerMember(epoch: 1)
        try play.answerCommitted(5)
        try play.answerFetch([Play.batch(at: 5, ["a"])], only: 1)
        #expect(try play.poll().count == 1)
        try play.pass(.milliseconds(5_100))
        try play.answerMember(epoch: 1, assigned: [0])
        // The member does not report the revocation while the application processes a record of t-1.
        try play.pass(.milliseconds(5_100))
        #expect(try play.answerMember(epoch: 1).topicPartitions == nil)
        _ = try play.poll()
        #expect(try play.answerCommit() == ["t-1=6@1"])
        let given = try play.answerMember(epoch: 2)
        #expect(given.topicPartitions?.map(\.partitions) == [[0]])
        #expect(play.rebalances.suffix(1) == [.revoked([Self.t1])])
        #expect(play.core.assignment == [Self.t0])
    }

    @Test func `a revoked partition returns no buffered or in-flight records`()
        throws
    {
        var play = try play()
        try play.answerMember(epoch: 1, assigned: [0, 1])
        try play.answerMember(epoch: 1)
        try play.answerCommitted(5)
        try play.answerFetch([Play.batch(at: 5, ["a"])], only: 0)
        #expect(try play.poll().count == 1)
        // While the application processes that record, a record of t-1 is buffered and another fetch is in flight.
        try play.answerFetch([Play.batch(at: 5, ["b"])], only: 1)
        try play.pass(.milliseconds(5_100))
        try play.answerMember(epoch: 1, assigned: [])
        try play.answerFetch([Play.batch(at: 6, ["c"])], only: 1)
        #expect(try play.poll().isEmpty)
        #expect(try play.answerCommit() == ["t-0=6@1"])
    }

    @Test func `a member sends a full heartbeat after a heartbeat response is lost`()
        throws
    {
        var play = try play()
        try play.answerMember(epoch: 1, assigned: [0])
        try play.answerMember(epoch: 1)
        try play.answerCommitted(5)
        try play.pass(.milliseconds(5_100))
        // The coordinator assigns the other partition but crashes before it responds.
        _ = try play.question(ConsumerGroupHeartbeatRequest.self)
        play.cluster.unreachable = [1]
        play.breakConnections(to: 1)
        try play.pass(.milliseconds(300))
        try play.answerCoordinator(2)
        try play.pass(.milliseconds(300))
        let again = try play.answerMember(epoch: 1, assigned: [0, 1])
        #expect(again.memberEpoch == 1)
        #expect(again.subscribedTopicNames == ["t"])
        #expect(again.rebalanceTimeoutMs == 300_000)
        #expect(again.topicPartitions?.map(\.partitions) == [[0]])
        #expect(play.core.assignment == [Self.t0, Self.t1])
        let receipt = try play.answerMember(epoch: 1)
        #expect(receipt.subscribedTopicNames == nil)
        #expect(receipt.topicPartitions?.map(\.partitions) == [[0, 1]])
    }

    @Test(arguments: [
        ErrorCode.coordinatorNotAvailable, .notCoordinator, .coordinatorLoadInProgress,
    ])
    func `a member sends a full heartbeat after a retriable coordinator error`(
        _ code: ErrorCode
    ) throws {
        var play = try play()
        try play.answerMember(epoch: 1, assigned: [0])
        try play.answerCommitted(5)
        try play.answerMember(code)
        // The member backs off even though it has a change to report.
        #expect(!play.isAsking(.consumerGroupHeartbeat))
        try play.pass(.milliseconds(300))
        if play.isAsking(.findCoordinator) { try play.answerCoordinator() }
        try play.pass(.milliseconds(300))
        let again = try play.answerMember(epoch: 1, assigned: [0])
        #expect(again.subscribedTopicNames == ["t"])
        #expect(again.topicPartitions?.map(\.partitions) == [[0]])
        try play.pass(.milliseconds(5_100))
        #expect(try play.answerMember(epoch: 1).subscribedTopicNames == nil)
    }

    @Test func `a fenced member rejoins with the same member ID at epoch 0`() throws {
        var play = try play()
        let joined = try play.answerMember(epoch: 7, assigned: [0])
        try play.answerMember(epoch: 7)
        try play.answerCommitted(5)
        try play.pass(.milliseconds(5_100))
        try play.answerMember(.fencedMemberEpoch)
        #expect(play.rebalances.suffix(1) == [.lost([Self.t0])])
        let again = try play.answerMember(epoch: 9, assigned: [])
        #expect(again.memberID == joined.memberID)
        #expect(again.memberEpoch == 0)
        #expect(again.subscribedTopicNames == ["t"])
    }

    @Test func `a commit with a stale member epoch is retried with the new epoch`() throws {
        var play = try play()
        try play.answerMember(epoch: 1, assigned: [0])
        play.core.commit([Self.t0: CommittedOffset(6)], wish: 3, within: .seconds(9), now: play.now)
        try play.run()
        try play.answerMember(epoch: 2)
        try play.answerCommitted(5)
        try play.answerCommit(.staleMemberEpoch)
        try play.answerMember(epoch: 3)
        try play.pass(.milliseconds(200))
        #expect(try play.answerCommit() == ["t-0=6@3"])
        #expect(play.commits[3] == .some(nil))
    }

    @Test func `a member leaves with epoch -1, or with epoch -2 if it is static`() throws {
        for (instance, epoch) in [(nil, -1), ("i", -2)] as [(Identifier?, Int32)] {
            var play = try play { $0.instanceID = instance }
            try play.answerMember(epoch: 1, assigned: [])
            play.core.leave(now: play.now)
            try play.run()
            let goodbye = try play.answerMember(epoch: epoch)
            #expect(goodbye.memberEpoch == epoch)
            #expect(goodbye.instanceID == instance)
            #expect(play.notes.contains("left"))
        }
    }

    @Test func `a pattern subscription is sent to the coordinator for matching`() throws {
        var play = Play.group(topics: ["t": [1, 1]]) { $0.groupProtocol = .consumer }
        try play.core.subscribe(.pattern("t.*"), now: play.now)
        try play.run()
        try play.answerCoordinator()
        let join = try play.answerMember(epoch: 1, assigned: [1])
        #expect(join.subscribedTopicRegex == "t.*")
        #expect(play.core.assignment == [Self.t1])
    }

    @Test func `a member defers an assignment with an unknown topic ID and rate-limits refreshes`()
        throws
    {
        var play = try play()
        try play.answerMember(epoch: 1, assigned: [0], topic: "new")
        #expect(play.core.assignment == [])
        let before = play.metadataCount
        try play.pass(.milliseconds(4_500))
        #expect(play.metadataCount - before <= 6, "metadata refreshes must be rate-limited")
        // The assignment changes before the topic ID is resolved.
        try play.pass(.milliseconds(600))
        try play.answerMember(epoch: 2, assigned: [1])
        #expect(play.core.assignment == [Self.t1])
    }

    @Test func `a subscription change triggers an immediate heartbeat`() throws {
        var play = try play()
        try play.answerMember(epoch: 1, assigned: [])
        try play.core.subscribe(.topics(["t", "u"]), now: play.now)
        try play.run()
        #expect(try play.answerMember(epoch: 2).subscribedTopicNames == ["t", "u"])
    }

    @Test func `poll throws when the static instance ID is still in use`() throws {
        var play = try play { $0.instanceID = "i" }
        try play.answerMember(.unreleasedInstanceId)
        #expect(throws: ClientError.refused(.unreleasedInstanceId, message: nil)) {
            try play.core.take()
        }
    }
}
