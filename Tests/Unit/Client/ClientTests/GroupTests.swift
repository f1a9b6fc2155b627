import Bytes
import ClientCore
import InternalRecords
import Model
import TestSupport
import Testing
import Wire
import WireMessages

@Suite("Classic group membership")
struct GroupTests {
    static let t0 = TopicPartition("t", 0)
    static let t1 = TopicPartition("t", 1)

    @Test func `the group leader assigns partitions and fetches from the committed offsets`() throws
    {
        var harness = ClientTestHarness.group()
        try harness.core.subscribe(.topics(["t"]), now: harness.now)
        try harness.run()
        try harness.respondToFindCoordinator()
        let first = try harness.respondToJoinGroup(.memberIdRequired)
        #expect(first.memberID == "")
        #expect(first.sessionTimeoutMs == 45_000)
        #expect(first.rebalanceTimeoutMs == 300_000)
        #expect(first.protocols.map(\.name) == ["cooperative-sticky"])
        let second = try harness.respondToJoinGroup(others: [.init(id: "other")])
        #expect(second.memberID == "me")
        let shares = try harness.respondToSyncGroup()
        #expect(shares == ["me": [Self.t0], "other": [Self.t1]])
        #expect(harness.rebalances == [.assigned([Self.t0])])
        try harness.respondToOffsetFetch(5)
        let fetch: FetchRequest = try #require(harness.pendingRequests.first).request()
        #expect(fetch.topics[0].partitions.map(\.fetchOffset) == [5])
        #expect(harness.core.assignment == [Self.t0])
    }

    @Test func `a member applies auto.offset.reset to partitions without a committed offset`()
        throws
    {
        var harness = ClientTestHarness.group()
        try harness.core.subscribe(.topics(["t"]), now: harness.now)
        try harness.run()
        try harness.respondToFindCoordinator()
        try harness.respondToJoinGroup()
        try harness.respondToSyncGroup()
        try harness.respondToOffsetFetch(-1)
        let request: ListOffsetsRequest = try #require(harness.pendingRequests.first).request()
        #expect(request.topics[0].partitions.map(\.timestamp) == [-2, -2])
    }

    @Test func `a by-duration offset reset looks up the current time minus the duration`() throws {
        var harness = ClientTestHarness.group(consumer: {
            $0.offsetReset = .byDuration(.seconds(60))
        })
        harness.core.wallTime = Timestamp(1_000_000)
        try harness.core.subscribe(.topics(["t"]), now: harness.now)
        try harness.run()
        try harness.respondToFindCoordinator()
        try harness.respondToJoinGroup()
        try harness.respondToSyncGroup()
        try harness.respondToOffsetFetch(-1)
        let request: ListOffsetsRequest = try #require(harness.pendingRequests.first).request()
        #expect(request.topics[0].partitions.map(\.timestamp) == [940_000, 940_000])
    }

    @Test func `poll throws instead of waiting when a subscribed topic name is invalid`() throws {
        var harness = ClientTestHarness.group()
        harness.cluster.topicErrors["a b"] = .invalidTopicException
        try harness.core.subscribe(.topics(["t", "a b"]), now: harness.now)
        try harness.run()
        try harness.respondToFindCoordinator()
        #expect(
            throws: ClientError.rejected(
                .invalidTopicException, message: "topic 'a b': INVALID_TOPIC_EXCEPTION")
        ) {
            try harness.core.take()
        }
    }

    @Test func `a member reports a topic authorization failure but stays in the group`() throws {
        var harness = ClientTestHarness.group()
        try harness.becomeStable()
        harness.cluster.topics["t"] = nil
        harness.cluster.topicErrors["t"] = .topicAuthorizationFailed
        try harness.respondToFetch([], error: .notLeaderOrFollower)
        let rejection = ClientError.rejected(
            .topicAuthorizationFailed, message: "topic 't': TOPIC_AUTHORIZATION_FAILED")
        for _ in 0..<2 {
            #expect(throws: rejection) { try harness.core.take() }
            try harness.advanceTime(by: .milliseconds(500))
        }
        #expect(harness.core.assignment == [Self.t0, Self.t1])
        #expect(!harness.hasPendingRequest(.leaveGroup))
        harness.cluster.topics["t"] = [1, 1]
        try harness.advanceTime(by: .seconds(1))
        _ = try? harness.core.take()
        try harness.advanceTime(by: .seconds(1))
        #expect(try harness.core.take().isEmpty)
    }

    @Test func `an offset commit excludes records that the application has not yet consumed`()
        throws
    {
        var harness = ClientTestHarness.group()
        try harness.becomeStable()
        try harness.respondToFetch([ClientTestHarness.batch(at: 5, ["a", "b", "c"])], only: 0)
        #expect(try harness.poll().count == 1)
        harness.core.commit(
            nil, before: [Self.t0: 6], operationID: 1, within: .seconds(9), now: harness.now)
        try harness.run()
        #expect(try harness.respondToOffsetCommit() == ["t-0=6@1", "t-1=5@1"])
        harness.core.rewind(from: [Self.t0: 7])
        harness.core.leave(now: harness.now)
        try harness.run()
        #expect(try harness.respondToOffsetCommit() == ["t-0=7@1"])
    }

    @Test func `a classic member sends a heartbeat at every heartbeat interval`() throws {
        var harness = ClientTestHarness.group()
        try harness.becomeStable()
        try harness.advanceTime(by: .milliseconds(2_900))
        #expect(!harness.hasPendingRequest(.heartbeat))
        try harness.advanceTime(by: .milliseconds(200))
        let (item, request) = try harness.takeRequest(HeartbeatRequest.self)
        #expect(request.memberID == "me")
        #expect(request.generationID == 1)
        try harness.reply(item, HeartbeatResponse())
        try harness.advanceTime(by: .milliseconds(3_100))
        #expect(harness.hasPendingRequest(.heartbeat))
    }

    @Test func `a cooperative member keeps its partitions in a rebalance except those that move`()
        throws
    {
        var harness = ClientTestHarness.group()
        try harness.becomeStable()
        try harness.respondToFetch([ClientTestHarness.batch(at: 5, ["a"])], only: 1)
        #expect(try harness.poll().count == 1)
        try harness.advanceTime(by: .seconds(3))
        try harness.respondToHeartbeat(.rebalanceInProgress)
        let join = try harness.respondToJoinGroup(generation: 2, leader: "other")
        let reported = try ClientTestHarness.decodeSubscription(join)
        #expect(reported.ownedPartitions.flatMap(\.partitions) == [0, 1])
        #expect(reported.generationID == 1)
        try harness.respondToSyncGroup([Self.t0])
        // The application is still processing a record of t-1, so nothing is revoked yet.
        #expect(harness.core.assignment == [Self.t0, Self.t1])
        #expect(!harness.hasPendingRequest(.joinGroup))
        _ = try harness.poll()
        #expect(try harness.respondToOffsetCommit() == ["t-1=6@2"])
        #expect(harness.core.assignment == [Self.t0])
        #expect(harness.rebalances.suffix(1) == [.revoked([Self.t1])])
        // The member rejoins immediately, so that t-1 can be assigned to its new owner.
        let again = try harness.respondToJoinGroup(generation: 3, leader: "other")
        #expect(
            try ClientTestHarness.decodeSubscription(again).ownedPartitions.flatMap(\.partitions)
                == [0])
    }

    @Test func `a member with an eager assignor revokes all partitions before it rejoins`() throws {
        var harness = ClientTestHarness.group { $0.assignors = [.range, .cooperativeSticky] }
        try harness.becomeStable()
        try harness.advanceTime(by: .seconds(3))
        try harness.respondToHeartbeat(.rebalanceInProgress)
        #expect(harness.core.assignment == [])
        #expect(harness.rebalances.suffix(1) == [.revoked([Self.t0, Self.t1])])
        try harness.respondToJoinGroup(generation: 2)
        try harness.respondToSyncGroup()
        #expect(harness.rebalances.suffix(1) == [.assigned([Self.t0, Self.t1])])
    }

    @Test func `a member waits for the rebalance listener before it releases a partition`() throws {
        var harness = ClientTestHarness.group { $0.commitsAutomatically = false }
        harness.core.setHasRebalanceListener(true)
        try harness.becomeStable()
        // Fetching starts only after the listener has handled the assignment.
        #expect(!harness.hasPendingRequest(.fetch))
        harness.core.rebalanceListenerFinished()
        try harness.run()
        #expect(harness.hasPendingRequest(.fetch))
        try harness.advanceTime(by: .seconds(3))
        try harness.respondToHeartbeat(.rebalanceInProgress)
        try harness.respondToJoinGroup(generation: 2, leader: "other")
        try harness.respondToSyncGroup([Self.t0])
        #expect(harness.rebalances.suffix(1) == [.revoked([Self.t1])])
        #expect(harness.core.assignment == [Self.t0, Self.t1])
        harness.core.commit(
            [Self.t1: CommittedOffset(9)], operationID: 1, within: .seconds(9), now: harness.now)
        harness.core.rebalanceListenerFinished()
        try harness.run()
        // The partition stays assigned until the listener's commit has completed.
        #expect(harness.core.assignment == [Self.t0, Self.t1])
        #expect(try harness.respondToOffsetCommit() == ["t-1=9@2"])
        #expect(harness.core.assignment == [Self.t0])
    }

    @Test func `a member removed from the group reports its partitions as lost and rejoins`() throws
    {
        var harness = ClientTestHarness.group()
        try harness.becomeStable()
        for operationID: UInt64 in [7, 8] {
            harness.core.commit(
                [Self.t0: CommittedOffset(6)], operationID: operationID, within: .seconds(9),
                now: harness.now)
        }
        try harness.run()
        try harness.respondToOffsetCommit(.unknownMemberId)
        #expect(harness.rebalances.suffix(1) == [.lost([Self.t0, Self.t1])])
        #expect(harness.commits[7] == .some(.rejected(.unknownMemberId, message: nil)))
        // The queued commit fails too, because the partition may have a new owner.
        #expect(harness.commits[8] == .some(.rejected(.illegalGeneration, message: nil)))
        #expect(harness.core.assignment == [])
        #expect(try harness.respondToJoinGroup(.memberIdRequired, memberID: "new").memberID == "")
        try harness.respondToJoinGroup(generation: 9, memberID: "new", leader: "new")
        try harness.respondToSyncGroup()
        try harness.respondToOffsetFetch(50)
        #expect(harness.core.position(of: Self.t0) == 50)
    }

    @Test func `a member leaves after max.poll.interval.ms and rejoins at the next poll`() throws {
        var harness = ClientTestHarness.group { $0.maxPollInterval = .seconds(10) }
        try harness.becomeStable()
        for _ in 0..<3 {
            try harness.advanceTime(by: .milliseconds(3_100))
            try harness.respondToHeartbeat()
        }
        try harness.advanceTime(by: .milliseconds(1_000))
        let leave = try harness.respondToLeaveGroup()
        #expect(leave.members.map(\.memberID) == ["me"])
        #expect(harness.rebalances.suffix(1) == [.lost([Self.t0, Self.t1])])
        try harness.advanceTime(by: .seconds(20))
        #expect(!harness.hasPendingRequest(.joinGroup) && !harness.hasPendingRequest(.heartbeat))
        _ = try harness.poll()
        try harness.respondToJoinGroup(memberID: "new", leader: "new")
    }

    @Test func `time spent inside a poll does not count toward max.poll.interval.ms`() throws {
        var harness = ClientTestHarness.group { $0.maxPollInterval = .seconds(10) }
        try harness.becomeStable()
        harness.core.pollStarted(now: harness.now)
        for _ in 0..<6 {
            try harness.advanceTime(by: .milliseconds(3_100))
            try harness.respondToHeartbeat()
        }
        #expect(!harness.hasPendingRequest(.leaveGroup))
    }

    @Test func `a closing member commits, revokes its partitions and leaves the group`() throws {
        var harness = ClientTestHarness.group()
        try harness.becomeStable()
        try harness.respondToFetch([ClientTestHarness.batch(at: 5, ["a", "b"])], only: 0)
        _ = try harness.poll()
        harness.core.leave(now: harness.now)
        try harness.run()
        #expect(!harness.hasPendingRequest(.leaveGroup))
        // Closing marks the returned records as processed, even without another poll.
        #expect(try harness.respondToOffsetCommit().sorted() == ["t-0=7@1"])
        #expect(try harness.respondToLeaveGroup().members.map(\.memberID) == ["me"])
        #expect(harness.notifications.contains("left"))
        #expect(harness.core.assignment == [])
    }

    @Test func `a static member sends no LeaveGroup when it closes`() throws {
        var harness = ClientTestHarness.group { $0.instanceID = "i-1" }
        try harness.core.subscribe(.topics(["t"]), now: harness.now)
        try harness.run()
        try harness.respondToFindCoordinator()
        #expect(try harness.respondToJoinGroup().groupInstanceID == "i-1")
        try harness.respondToSyncGroup()
        try harness.respondToOffsetFetch(5)
        harness.core.leave(now: harness.now)
        try harness.run()
        #expect(!harness.hasPendingRequest(.leaveGroup))
        #expect(harness.notifications.contains("left"))
    }

    @Test func `a member sends LeaveGroup on a new connection while its JoinGroup is pending`()
        throws
    {
        var harness = ClientTestHarness.group()
        try harness.core.subscribe(.topics(["t"]), now: harness.now)
        try harness.run()
        try harness.respondToFindCoordinator()
        try harness.respondToJoinGroup(.memberIdRequired)
        let join = try harness.takeRequest(JoinGroupRequest.self)
        harness.core.leave(now: harness.now)
        try harness.run()
        let (leave, _) = try harness.takeRequest(LeaveGroupRequest.self)
        #expect(leave.connection != join.item.connection)
        try harness.reply(leave, LeaveGroupResponse())
        #expect(harness.notifications.contains("left"))
    }

    @Test func `a member heartbeats to the new coordinator after NOT_COORDINATOR`() throws {
        var harness = ClientTestHarness.group()
        try harness.becomeStable()
        try harness.advanceTime(by: .seconds(3))
        try harness.respondToHeartbeat(.notCoordinator)
        try harness.advanceTime(by: .milliseconds(150))
        try harness.respondToFindCoordinator(2)
        try harness.advanceTime(by: .milliseconds(200))
        let (item, request) = try harness.takeRequest(HeartbeatRequest.self)
        #expect(item.node == 2)
        #expect(request.memberID == "me")
        try harness.reply(item, HeartbeatResponse())
        #expect(harness.core.assignment == [Self.t0, Self.t1])
    }

    @Test(arguments: [ErrorCode.coordinatorNotAvailable, .none])
    func `FindCoordinator goes to another node after a failed lookup`(_ reported: ErrorCode) throws
    {
        var harness = ClientTestHarness.group()
        try harness.core.subscribe(.topics(["t"]), now: harness.now)
        try harness.run()
        let queriedNode = try #require(
            harness.pendingRequests.first { $0.header.apiKey == .findCoordinator }?.node)
        // The node is partitioned from the cluster. It returns no coordinator, or wrongly returns itself.
        try harness.respondToFindCoordinator(queriedNode, reported)
        if reported == .none { try harness.respondToJoinGroup(.notCoordinator) }
        try harness.advanceTime(by: .milliseconds(200))
        let next = try #require(
            harness.pendingRequests.first { $0.header.apiKey == .findCoordinator }?.node)
        #expect(next != queriedNode)
    }

    @Test func `FindCoordinator is retried on the same node when there is no other`() throws {
        var harness = ClientTestHarness.group()
        harness.cluster.nodes = [1]
        try harness.core.subscribe(.topics(["t"]), now: harness.now)
        try harness.run()
        try harness.respondToFindCoordinator(1, .coordinatorNotAvailable)
        try harness.advanceTime(by: .milliseconds(200))
        #expect(harness.hasPendingRequest(.findCoordinator))
    }

    @Test func `a member rediscovers the coordinator when a heartbeat response is overdue`() throws
    {
        var harness = ClientTestHarness.group()
        try harness.becomeStable()
        try harness.advanceTime(by: .milliseconds(3_100))
        let silent = try harness.takeRequest(HeartbeatRequest.self)
        #expect(silent.item.node == 1)
        try harness.advanceTime(by: .milliseconds(1_100))
        try harness.respondToFindCoordinator(3)
        try harness.advanceTime(by: .milliseconds(200))
        #expect(try harness.takeRequest(HeartbeatRequest.self).item.node == 3)
    }

    @Test func `a member rediscovers the coordinator when the connection breaks`() throws {
        var harness = ClientTestHarness.group()
        try harness.becomeStable()
        harness.cluster.unreachable = [1]
        harness.breakConnections(to: 1)
        try harness.advanceTime(by: .milliseconds(300))
        try harness.respondToFindCoordinator(2)
        try harness.advanceTime(by: .seconds(3))
        #expect(try harness.takeRequest(HeartbeatRequest.self).item.node == 2)
    }

    @Test func `a commit is retried at the new coordinator after NOT_COORDINATOR`() throws {
        var harness = ClientTestHarness.group()
        try harness.becomeStable()
        // Stop fetching, so that no pending fetch blocks the FindCoordinator request.
        for partition in [Self.t0, Self.t1] { _ = harness.core.setPaused(partition, true) }
        try harness.respondToFetch([])
        harness.core.commit(
            [Self.t0: CommittedOffset(8)], operationID: 1, within: .seconds(9), now: harness.now)
        try harness.run()
        try harness.respondToOffsetCommit(.notCoordinator)
        try harness.advanceTime(by: .milliseconds(150))
        try harness.respondToFindCoordinator(2)
        try harness.advanceTime(by: .milliseconds(500))
        #expect(harness.commits.isEmpty)
        #expect(try harness.respondToOffsetCommit() == ["t-0=8@1"])
        #expect(harness.commits[1] == .some(nil))
    }

    @Test func `a commit times out when the coordinator does not respond`() throws {
        var harness = ClientTestHarness.group()
        try harness.becomeStable()
        harness.core.commit(
            [Self.t0: CommittedOffset(8)], operationID: 1, within: .seconds(2), now: harness.now)
        try harness.advanceTime(by: .milliseconds(2_100))
        guard case .timedOut? = harness.commits[1] ?? nil else {
            Issue.record("\(harness.commits)")
            return
        }
    }

    @Test func `auto-commit commits only processed offsets and skips unchanged ones`() throws {
        var harness = ClientTestHarness.group()
        try harness.becomeStable()
        try harness.respondToFetch([ClientTestHarness.batch(at: 5, ["a"])], only: 0)
        _ = try harness.poll()
        try harness.advanceTime(by: .milliseconds(3_100))
        try harness.respondToHeartbeat()
        try harness.advanceTime(by: .milliseconds(2_000))
        // The application has not polled again, so it may still be processing the record.
        #expect(!harness.hasPendingRequest(.offsetCommit))
        _ = try harness.poll()
        try harness.advanceTime(by: .milliseconds(5_000))
        #expect(try harness.respondToOffsetCommit() == ["t-0=6@1"])
        try harness.advanceTime(by: .milliseconds(5_000))
        #expect(!harness.hasPendingRequest(.offsetCommit))
    }

    @Test func `the consumer fetches the group's committed offsets on request`() throws {
        var harness = ClientTestHarness.group()
        harness.core.committed([Self.t1], operationID: 4, within: .seconds(5), now: harness.now)
        try harness.run()
        try harness.respondToFindCoordinator()
        try harness.respondToOffsetFetch(77)
        #expect(harness.committed[4] == [Self.t1: CommittedOffset(77)])
    }

    @Test func `a consumer with a manual assignment commits with generation -1`() throws {
        var harness = ClientTestHarness.group()
        harness.core.assign([(Self.t0, .offset(3))])
        harness.core.commit(
            [Self.t0: CommittedOffset(3)], operationID: 4, within: .seconds(5), now: harness.now)
        try harness.run()
        try harness.respondToFindCoordinator()
        #expect(try harness.respondToOffsetCommit() == ["t-0=3@-1"])
        #expect(harness.commits[4] == .some(nil))
    }

    @Test func `poll throws a fatal JoinGroup error and the member stops joining`() throws {
        var harness = ClientTestHarness.group()
        try harness.core.subscribe(.topics(["t"]), now: harness.now)
        try harness.run()
        try harness.respondToFindCoordinator()
        try harness.respondToJoinGroup(.inconsistentGroupProtocol)
        let rejection = ClientError.rejected(.inconsistentGroupProtocol, message: nil)
        #expect(throws: rejection) { try harness.core.take() }
        try harness.advanceTime(by: .seconds(30))
        #expect(!harness.hasPendingRequest(.joinGroup))
    }

    @Test func `a pattern subscription includes matching topics that are created later`() throws {
        var harness = ClientTestHarness.group(topics: ["t": [1], "tail": [1], "other": [1]])
        try harness.core.subscribe(.pattern("t.*"), now: harness.now)
        try harness.run()
        try harness.respondToFindCoordinator()
        let join = try harness.respondToJoinGroup()
        #expect(try ClientTestHarness.decodeSubscription(join).topics == ["t", "tail"])
        try harness.respondToSyncGroup()
        harness.cluster.topics["two"] = [1]
        harness.core.pollStarted(now: harness.now)
        while !harness.hasPendingRequest(.joinGroup) {
            try harness.advanceTime(by: .seconds(2))
            harness.pendingRequests.removeAll {
                $0.header.apiKey == .fetch || $0.header.apiKey == .listOffsets
            }
            if harness.hasPendingRequest(.heartbeat) { try harness.respondToHeartbeat() }
            if harness.hasPendingRequest(.findCoordinator) {
                try harness.respondToFindCoordinator()
            }
            if harness.hasPendingRequest(.offsetFetch) { try harness.respondToOffsetFetch(0) }
            try #require(harness.now < Instant.zero + .minutes(20))
        }
        let (_, again) = try harness.takeRequest(JoinGroupRequest.self)
        #expect(try ClientTestHarness.decodeSubscription(again).topics == ["t", "tail", "two"])
    }

    @Test func `subscribe throws for an invalid pattern or a missing group ID`() throws {
        var harness = ClientTestHarness.group()
        #expect(throws: ClientError.invalidPattern("(")) {
            try harness.core.subscribe(.pattern("("), now: .zero)
        }
        var cluster = ClientTestHarness.Cluster()
        cluster.topics["t"] = [1]
        var alone = ClientTestHarness(cluster, consumer: ConsumerConfiguration())
        #expect(throws: ClientError.missingGroupID) {
            try alone.core.subscribe(.topics(["t"]), now: .zero)
        }
    }

    @Test func `a commit fails when 1000 commits are already pending`() throws {
        var harness = ClientTestHarness.group()
        for operationID in 0..<1_001 {
            harness.core.commit(
                [Self.t0: CommittedOffset(1)], operationID: UInt64(operationID),
                within: .seconds(5), now: .zero)
        }
        try harness.run()
        #expect(harness.commits == [1_000: .limitExceeded(limit: 1_000, of: "commits")])
    }
}
