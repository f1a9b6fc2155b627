import Bytes
import Client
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
        var play = Play.group()
        try play.core.subscribe(.topics(["t"]), now: play.now)
        try play.run()
        try play.answerCoordinator()
        let first = try play.answerJoin(.memberIdRequired)
        #expect(first.memberID == "")
        #expect(first.sessionTimeoutMs == 45_000)
        #expect(first.rebalanceTimeoutMs == 300_000)
        #expect(first.protocols.map(\.name) == ["cooperative-sticky"])
        let second = try play.answerJoin(others: [.init(id: "other")])
        #expect(second.memberID == "me")
        let shares = try play.answerSync()
        #expect(shares == ["me": [Self.t0], "other": [Self.t1]])
        #expect(play.rebalances == [.assigned([Self.t0])])
        try play.answerCommitted(5)
        let fetch: FetchRequest = try #require(play.asked.first).request()
        #expect(fetch.topics[0].partitions.map(\.fetchOffset) == [5])
        #expect(play.core.assignment == [Self.t0])
    }

    @Test func `a member applies auto.offset.reset to partitions without a committed offset`()
        throws
    {
        var play = Play.group()
        try play.core.subscribe(.topics(["t"]), now: play.now)
        try play.run()
        try play.answerCoordinator()
        try play.answerJoin()
        try play.answerSync()
        try play.answerCommitted(-1)
        let question: ListOffsetsRequest = try #require(play.asked.first).request()
        #expect(question.topics[0].partitions.map(\.timestamp) == [-2, -2])
    }

    @Test func `a by-duration offset reset looks up the current time minus the duration`() throws {
        var play = Play.group(consumer: { $0.offsetReset = .byDuration(.seconds(60)) })
        play.core.wallTime = Timestamp(1_000_000)
        try play.core.subscribe(.topics(["t"]), now: play.now)
        try play.run()
        try play.answerCoordinator()
        try play.answerJoin()
        try play.answerSync()
        try play.answerCommitted(-1)
        let question: ListOffsetsRequest = try #require(play.asked.first).request()
        #expect(question.topics[0].partitions.map(\.timestamp) == [940_000, 940_000])
    }

    @Test func `poll throws instead of waiting when a subscribed topic name is invalid`() throws {
        var play = Play.group()
        play.cluster.refusals["a b"] = .invalidTopicException
        try play.core.subscribe(.topics(["t", "a b"]), now: play.now)
        try play.run()
        try play.answerCoordinator()
        #expect(
            throws: ClientError.refused(
                .invalidTopicException, message: "topic 'a b': INVALID_TOPIC_EXCEPTION")
        ) {
            try play.core.take()
        }
    }

    @Test func `a member reports a topic authorization failure but stays in the group`() throws {
        var play = Play.group()
        try play.becomeStable()
        play.cluster.topics["t"] = nil
        play.cluster.refusals["t"] = .topicAuthorizationFailed
        try play.answerFetch([], error: .notLeaderOrFollower)
        let refusal = ClientError.refused(
            .topicAuthorizationFailed, message: "topic 't': TOPIC_AUTHORIZATION_FAILED")
        for _ in 0..<2 {
            #expect(throws: refusal) { try play.core.take() }
            try play.pass(.milliseconds(500))
        }
        #expect(play.core.assignment == [Self.t0, Self.t1])
        #expect(!play.isAsking(.leaveGroup))
        play.cluster.topics["t"] = [1, 1]
        try play.pass(.seconds(1))
        _ = try? play.core.take()
        try play.pass(.seconds(1))
        #expect(try play.core.take().isEmpty)
    }

    @Test func `a commit excludes records that the application has not seen`() throws {
        var play = Play.group()
        try play.becomeStable()
        try play.answerFetch([Play.batch(at: 5, ["a", "b", "c"])], only: 0)
        #expect(try play.poll().count == 1)
        play.core.commit(
            nil, before: [Self.t0: 6], wish: 1, within: .seconds(9), now: play.now)
        try play.run()
        #expect(try play.answerCommit() == ["t-0=6@1", "t-1=5@1"])
        play.core.giveBack(from: [Self.t0: 7])
        play.core.leave(now: play.now)
        try play.run()
        #expect(try play.answerCommit() == ["t-0=7@1"])
    }

    @Test func `a classic member sends a heartbeat at every heartbeat interval`() throws {
        var play = Play.group()
        try play.becomeStable()
        try play.pass(.milliseconds(2_900))
        #expect(!play.isAsking(.heartbeat))
        try play.pass(.milliseconds(200))
        let (item, request) = try play.question(HeartbeatRequest.self)
        #expect(request.memberID == "me")
        #expect(request.generationID == 1)
        try play.reply(item, HeartbeatResponse())
        try play.pass(.milliseconds(3_100))
        #expect(play.isAsking(.heartbeat))
    }

    @Test func `a cooperative member keeps its partitions in a rebalance except those that move`()
        throws
    {
        var play = Play.group()
        try play.becomeStable()
        try play.answerFetch([Play.batch(at: 5, ["a"])], only: 1)
        #expect(try play.poll().count == 1)
        try play.pass(.seconds(3))
        try play.answerHeartbeat(.rebalanceInProgress)
        let join = try play.answerJoin(generation: 2, leader: "other")
        let told = try Play.told(join)
        #expect(told.ownedPartitions.flatMap(\.partitions) == [0, 1])
        #expect(told.generationID == 1)
        try play.answerSync([Self.t0])
        // The application is still processing a record of t-1, so nothing is revoked yet.
        #expect(play.core.assignment == [Self.t0, Self.t1])
        #expect(!play.isAsking(.joinGroup))
        _ = try play.poll()
        #expect(try play.answerCommit() == ["t-1=6@2"])
        #expect(play.core.assignment == [Self.t0])
        #expect(play.rebalances.suffix(1) == [.revoked([Self.t1])])
        // The member rejoins immediately, so that t-1 can be assigned to its new owner.
        let again = try play.answerJoin(generation: 3, leader: "other")
        #expect(try Play.told(again).ownedPartitions.flatMap(\.partitions) == [0])
    }

    @Test func `a member with an eager assignor revokes all partitions before it rejoins`() throws {
        var play = Play.group { $0.assignors = [.range, .cooperativeSticky] }
        try play.becomeStable()
        try play.pass(.seconds(3))
        try play.answerHeartbeat(.rebalanceInProgress)
        #expect(play.core.assignment == [])
        #expect(play.rebalances.suffix(1) == [.revoked([Self.t0, Self.t1])])
        try play.answerJoin(generation: 2)
        try play.answerSync()
        #expect(play.rebalances.suffix(1) == [.assigned([Self.t0, Self.t1])])
    }

    @Test func `a member waits for the rebalance listener before it releases a partition`() throws {
        var play = Play.group { $0.commitsAutomatically = false }
        play.core.setListening(true)
        try play.becomeStable()
        // Fetching starts only after the listener has handled the assignment.
        #expect(!play.isAsking(.fetch))
        play.core.listenerIsDone()
        try play.run()
        #expect(play.isAsking(.fetch))
        try play.pass(.seconds(3))
        try play.answerHeartbeat(.rebalanceInProgress)
        try play.answerJoin(generation: 2, leader: "other")
        try play.answerSync([Self.t0])
        #expect(play.rebalances.suffix(1) == [.revoked([Self.t1])])
        #expect(play.core.assignment == [Self.t0, Self.t1])
        play.core.commit([Self.t1: CommittedOffset(9)], wish: 1, within: .seconds(9), now: play.now)
        play.core.listenerIsDone()
        try play.run()
        // The partition stays assigned until the listener's commit has completed.
        #expect(play.core.assignment == [Self.t0, Self.t1])
        #expect(try play.answerCommit() == ["t-1=9@2"])
        #expect(play.core.assignment == [Self.t0])
    }

    @Test func `a member removed from the group reports its partitions as lost and rejoins`() throws
    {
        var play = Play.group()
        try play.becomeStable()
        for wish: UInt64 in [7, 8] {
            play.core.commit(
                [Self.t0: CommittedOffset(6)], wish: wish, within: .seconds(9), now: play.now)
        }
        try play.run()
        try play.answerCommit(.unknownMemberId)
        #expect(play.rebalances.suffix(1) == [.lost([Self.t0, Self.t1])])
        #expect(play.commits[7] == .some(.refused(.unknownMemberId, message: nil)))
        // The queued commit fails too, because the partition may have a new owner.
        #expect(play.commits[8] == .some(.refused(.illegalGeneration, message: nil)))
        #expect(play.core.assignment == [])
        #expect(try play.answerJoin(.memberIdRequired, memberID: "new").memberID == "")
        try play.answerJoin(generation: 9, memberID: "new", leader: "new")
        try play.answerSync()
        try play.answerCommitted(50)
        #expect(play.core.position(of: Self.t0) == 50)
    }

    @Test func `a member leaves after max.poll.interval.ms and rejoins at the next poll`() throws {
        var play = Play.group { $0.maxPollInterval = .seconds(10) }
        try play.becomeStable()
        for _ in 0..<3 {
            try play.pass(.milliseconds(3_100))
            try play.answerHeartbeat()
        }
        try play.pass(.milliseconds(1_000))
        let leave = try play.answerLeave()
        #expect(leave.members.map(\.memberID) == ["me"])
        #expect(play.rebalances.suffix(1) == [.lost([Self.t0, Self.t1])])
        try play.pass(.seconds(20))
        #expect(!play.isAsking(.joinGroup) && !play.isAsking(.heartbeat))
        _ = try play.poll()
        try play.answerJoin(memberID: "new", leader: "new")
    }

    @Test func `time spent inside a poll does not count toward max.poll.interval.ms`() throws {
        var play = Play.group { $0.maxPollInterval = .seconds(10) }
        try play.becomeStable()
        play.core.pollBegan(now: play.now)
        for _ in 0..<6 {
            try play.pass(.milliseconds(3_100))
            try play.answerHeartbeat()
        }
        #expect(!play.isAsking(.leaveGroup))
    }

    @Test func `a closing member commits, revokes its partitions and leaves the group`() throws {
        var play = Play.group()
        try play.becomeStable()
        try play.answerFetch([Play.batch(at: 5, ["a", "b"])], only: 0)
        _ = try play.poll()
        play.core.leave(now: play.now)
        try play.run()
        #expect(!play.isAsking(.leaveGroup))
        // Closing marks the returned records as processed, even without another poll.
        #expect(try play.answerCommit().sorted() == ["t-0=7@1"])
        #expect(try play.answerLeave().members.map(\.memberID) == ["me"])
        #expect(play.notes.contains("left"))
        #expect(play.core.assignment == [])
    }

    @Test func `a static member sends no LeaveGroup when it closes`() throws {
        var play = Play.group { $0.instanceID = "i-1" }
        try play.core.subscribe(.topics(["t"]), now: play.now)
        try play.run()
        try play.answerCoordinator()
        #expect(try play.answerJoin().groupInstanceID == "i-1")
        try play.answerSync()
        try play.answerCommitted(5)
        play.core.leave(now: play.now)
        try play.run()
        #expect(!play.isAsking(.leaveGroup))
        #expect(play.notes.contains("left"))
    }

    @Test func `a member leaves on a new connection while its JoinGroup is pending`() throws {
        var play = Play.group()
        try play.core.subscribe(.topics(["t"]), now: play.now)
        try play.run()
        try play.answerCoordinator()
        try play.answerJoin(.memberIdRequired)
        let join = try play.question(JoinGroupRequest.self)
        play.core.leave(now: play.now)
        try play.run()
        let (leave, _) = try play.question(LeaveGroupRequest.self)
        #expect(leave.connection != join.item.connection)
        try play.reply(leave, LeaveGroupResponse())
        #expect(play.notes.contains("left"))
    }

    @Test func `a member heartbeats to the new coordinator after NOT_COORDINATOR`() throws {
        var play = Play.group()
        try play.becomeStable()
        try play.pass(.seconds(3))
        try play.answerHeartbeat(.notCoordinator)
        try play.pass(.milliseconds(150))
        try play.answerCoordinator(2)
        try play.pass(.milliseconds(200))
        let (item, request) = try play.question(HeartbeatRequest.self)
        #expect(item.node == 2)
        #expect(request.memberID == "me")
        try play.reply(item, HeartbeatResponse())
        #expect(play.core.assignment == [Self.t0, Self.t1])
    }

    @Test(arguments: [ErrorCode.coordinatorNotAvailable, .none])
    func `FindCoordinator goes to another node after a failed lookup`(_ told: ErrorCode) throws {
        var play = Play.group()
        try play.core.subscribe(.topics(["t"]), now: play.now)
        try play.run()
        let adviser = try #require(
            play.asked.first { $0.header.apiKey == .findCoordinator }?.node)
        // The node is partitioned from the cluster. It returns no coordinator, or wrongly returns itself.
        try play.answerCoordinator(adviser, told)
        if told == .none { try play.answerJoin(.notCoordinator) }
        try play.pass(.milliseconds(200))
        let next = try #require(play.asked.first { $0.header.apiKey == .findCoordinator }?.node)
        #expect(next != adviser)
    }

    @Test func `FindCoordinator is retried on the same node when there is no other`() throws {
        var play = Play.group()
        play.cluster.nodes = [1]
        try play.core.subscribe(.topics(["t"]), now: play.now)
        try play.run()
        try play.answerCoordinator(1, .coordinatorNotAvailable)
        try play.pass(.milliseconds(200))
        #expect(play.isAsking(.findCoordinator))
    }

    @Test func `a member rediscovers the coordinator when a heartbeat response is overdue`() throws
    {
        var play = Play.group()
        try play.becomeStable()
        try play.pass(.milliseconds(3_100))
        let silent = try play.question(HeartbeatRequest.self)
        #expect(silent.item.node == 1)
        try play.pass(.milliseconds(1_100))
        try play.answerCoordinator(3)
        try play.pass(.milliseconds(200))
        #expect(try play.question(HeartbeatRequest.self).item.node == 3)
    }

    @Test func `a member rediscovers the coordinator when the connection breaks`() throws {
        var play = Play.group()
        try play.becomeStable()
        play.cluster.unreachable = [1]
        play.breakConnections(to: 1)
        try play.pass(.milliseconds(300))
        try play.answerCoordinator(2)
        try play.pass(.seconds(3))
        #expect(try play.question(HeartbeatRequest.self).item.node == 2)
    }

    @Test func `a commit is retried at the new coordinator after NOT_COORDINATOR`() throws {
        var play = Play.group()
        try play.becomeStable()
        // Stop fetching, so that no pending fetch blocks the FindCoordinator request.
        for partition in [Self.t0, Self.t1] { _ = play.core.setPaused(partition, true) }
        try play.answerFetch([])
        play.core.commit([Self.t0: CommittedOffset(8)], wish: 1, within: .seconds(9), now: play.now)
        try play.run()
        try play.answerCommit(.notCoordinator)
        try play.pass(.milliseconds(150))
        try play.answerCoordinator(2)
        try play.pass(.milliseconds(500))
        #expect(play.commits.isEmpty)
        #expect(try play.answerCommit() == ["t-0=8@1"])
        #expect(play.commits[1] == .some(nil))
    }

    @Test func `a commit times out when the coordinator does not respond`() throws {
        var play = Play.group()
        try play.becomeStable()
        play.core.commit([Self.t0: CommittedOffset(8)], wish: 1, within: .seconds(2), now: play.now)
        try play.pass(.milliseconds(2_100))
        guard case .timedOut? = play.commits[1] ?? nil else {
            Issue.record("\(play.commits)")
            return
        }
    }

    @Test func `auto-commit commits only processed offsets and skips unchanged ones`() throws {
        var play = Play.group()
        try play.becomeStable()
        try play.answerFetch([Play.batch(at: 5, ["a"])], only: 0)
        _ = try play.poll()
        try play.pass(.milliseconds(3_100))
        try play.answerHeartbeat()
        try play.pass(.milliseconds(2_000))
        // The application has not polled again, so it may still be processing the record.
        #expect(!play.isAsking(.offsetCommit))
        _ = try play.poll()
        try play.pass(.milliseconds(5_000))
        #expect(try play.answerCommit() == ["t-0=6@1"])
        try play.pass(.milliseconds(5_000))
        #expect(!play.isAsking(.offsetCommit))
    }

    @Test func `the consumer fetches the group's committed offsets on request`() throws {
        var play = Play.group()
        play.core.committed([Self.t1], wish: 4, within: .seconds(5), now: play.now)
        try play.run()
        try play.answerCoordinator()
        try play.answerCommitted(77)
        #expect(play.committed[4] == [Self.t1: CommittedOffset(77)])
    }

    @Test func `a consumer with a manual assignment commits with generation -1`() throws {
        var play = Play.group()
        play.core.assign([(Self.t0, .offset(3))])
        play.core.commit([Self.t0: CommittedOffset(3)], wish: 4, within: .seconds(5), now: play.now)
        try play.run()
        try play.answerCoordinator()
        #expect(try play.answerCommit() == ["t-0=3@-1"])
        #expect(play.commits[4] == .some(nil))
    }

    @Test func `poll throws a fatal JoinGroup error and the member stops joining`() throws {
        var play = Play.group()
        try play.core.subscribe(.topics(["t"]), now: play.now)
        try play.run()
        try play.answerCoordinator()
        try play.answerJoin(.inconsistentGroupProtocol)
        let refusal = ClientError.refused(.inconsistentGroupProtocol, message: nil)
        #expect(throws: refusal) { try play.core.take() }
        try play.pass(.seconds(30))
        #expect(!play.isAsking(.joinGroup))
    }

    @Test func `a pattern subscription includes matching topics that are created later`() throws {
        var play = Play.group(topics: ["t": [1], "tail": [1], "other": [1]])
        try play.core.subscribe(.pattern("t.*"), now: play.now)
        try play.run()
        try play.answerCoordinator()
        let join = try play.answerJoin()
        #expect(try Play.told(join).topics == ["t", "tail"])
        try play.answerSync()
        play.cluster.topics["two"] = [1]
        play.core.pollBegan(now: play.now)
        while !play.isAsking(.joinGroup) {
            try play.pass(.seconds(2))
            play.asked.removeAll { $0.header.apiKey == .fetch || $0.header.apiKey == .listOffsets }
            if play.isAsking(.heartbeat) { try play.answerHeartbeat() }
            if play.isAsking(.findCoordinator) { try play.answerCoordinator() }
            if play.isAsking(.offsetFetch) { try play.answerCommitted(0) }
            try #require(play.now < Instant.zero + .minutes(20))
        }
        let (_, again) = try play.question(JoinGroupRequest.self)
        #expect(try Play.told(again).topics == ["t", "tail", "two"])
    }

    @Test func `subscribe throws for an invalid pattern or a missing group ID`() throws {
        var play = Play.group()
        #expect(throws: ClientError.invalidPattern("(")) {
            try play.core.subscribe(.pattern("("), now: .zero)
        }
        var cluster = Play.Cluster()
        cluster.topics["t"] = [1]
        var alone = Play(cluster, consumer: ConsumerConfiguration())
        #expect(throws: ClientError.noGroup) {
            try alone.core.subscribe(.topics(["t"]), now: .zero)
        }
    }

    @Test func `a commit fails when 1000 commits are already pending`() throws {
        var play = Play.group()
        for wish in 0..<1_001 {
            play.core.commit(
                [Self.t0: CommittedOffset(1)], wish: UInt64(wish), within: .seconds(5), now: .zero)
        }
        try play.run()
        #expect(play.commits == [1_000: .tooMany(limit: 1_000, of: "commits")])
    }
}
