import Bytes
import Client
import Model
import TestSupport
import Testing
import Wire
import WireMessages

@Suite("Share consumer")
struct ShareConsumerTests {
    // MARK: Membership

    @Test func `a share consumer sends its subscription only on joining and when it changes`()
        throws
    {
        var play = Play.share(topics: ["t": [1], "u": [1]]) { $0.rack = "a" }
        try play.core.subscribeShared(["t"], now: play.now)
        try play.run()
        try play.answerCoordinator()
        let join = try play.answerShareMember(epoch: 3, assigned: [0])
        #expect(UUID(join.memberID.text) != nil)
        #expect((join.memberEpoch, join.rackID, join.subscribedTopicNames) == (0, "a", ["t"]))
        try play.pass(.milliseconds(5_100))
        let plain = try play.answerShareMember(epoch: 3)
        #expect((plain.memberEpoch, plain.rackID) == (3, nil))
        #expect(plain.subscribedTopicNames == nil)
        try play.core.subscribeShared(["u", "t"], now: play.now)
        try play.run()
        #expect(try play.answerShareMember(epoch: 4).subscribedTopicNames == ["t", "u"])
    }

    @Test func `a share consumer resends its subscription after a lost heartbeat response`()
        throws
    {
        var play = Play.share()
        try play.core.subscribeShared(["t"], now: play.now)
        try play.run()
        try play.answerCoordinator()
        try play.answerShareMember(epoch: 1, assigned: [])
        try play.pass(.milliseconds(5_100))
        _ = try play.question(ShareGroupHeartbeatRequest.self)
        play.cluster.unreachable = [1]
        play.breakConnections(to: 1)
        try play.pass(.milliseconds(300))
        try play.answerCoordinator(2)
        try play.pass(.milliseconds(300))
        #expect(try play.answerShareMember(epoch: 1).subscribedTopicNames == ["t"])
    }

    @Test(arguments: [ErrorCode.unknownMemberId, .fencedMemberEpoch])
    func `a fenced or unknown share group member rejoins at epoch 0`(_ code: ErrorCode) throws {
        var play = Play.share()
        try play.borrow()
        try play.pass(.milliseconds(5_100))
        try play.answerShareMember(code)
        let again = try play.answerShareMember(epoch: 5, assigned: [0])
        #expect((again.memberEpoch, again.subscribedTopicNames) == (0, ["t"]))
    }

    @Test func `poll throws a fatal share group error and the member stops heartbeating`() throws {
        var play = Play.share()
        try play.core.subscribeShared(["t"], now: play.now)
        try play.run()
        try play.answerCoordinator()
        try play.answerShareMember(.groupMaxSizeReached)
        #expect(play.notes == ["records"])
        #expect(throws: ClientError.refused(.groupMaxSizeReached, message: nil)) {
            try play.core.takeShared()
        }
        try play.pass(.seconds(60))
        #expect(!play.isAsking(.shareGroupHeartbeat))
    }

    @Test func `a share consumer reports a topic authorization failure but stays in the group`()
        throws
    {
        var play = Play.share()
        play.cluster.refusals["a b"] = .topicAuthorizationFailed
        try play.core.subscribeShared(["t", "a b"], now: play.now)
        try play.run()
        try play.answerCoordinator()
        try play.answerShareMember(epoch: 1)
        #expect(
            throws: ClientError.refused(
                .topicAuthorizationFailed, message: "topic 'a b': TOPIC_AUTHORIZATION_FAILED")
        ) {
            try play.core.takeShared()
        }
        try play.pass(.milliseconds(5_100))
        #expect(play.isAsking(.shareGroupHeartbeat))
    }

    @Test func `an unsupported share heartbeat is reported as share groups being disabled`() throws
    {
        for isSilent in [false, true] {
            var play = Play.share()
            if isSilent { play.cluster.versions[.shareGroupHeartbeat] = 9...9 }
            try play.core.subscribeShared(["t"], now: play.now)
            try play.run()
            try play.answerCoordinator()
            if !isSilent { try play.answerShareMember(.unsupportedVersion) }
            let error = #expect(throws: ClientError.self) { try play.core.takeShared() }
            #expect(error?.description.contains("share.version is 0") == true)
        }
    }

    @Test
    func `a share consumer leaves after max.poll.interval.ms and rejoins at the next poll`()
        throws
    {
        var play = Play.share { $0.maxPollInterval = .seconds(8) }
        try play.borrow()
        try play.lend([Play.batch(at: 0, ["a"])], [(0, 0, 1)])
        _ = try play.takeShared()
        try play.pass(.milliseconds(5_100))
        try play.answerShareMember()
        try play.pass(.seconds(4))
        #expect(try play.answerShareMember(epoch: -1).memberEpoch == -1)
        try play.pollShared()
        #expect(try play.answerShareMember(assigned: [0]).memberEpoch == 0)
    }

    // MARK: Acquiring records

    @Test func `a share consumer fetches only during a poll`() throws {
        var play = Play.share()
        try play.core.subscribeShared(["t"], now: play.now)
        try play.run()
        try play.answerCoordinator()
        try play.answerShareMember(assigned: [0, 1])
        #expect(!play.isAsking(.shareFetch))
        try play.pollShared()
        let first = try play.lend(
            [Play.batch(at: 5, ["a", "b", "c"])], [(5, 5, 1), (7, 7, 3)], of: 1)
        #expect((first.shareSessionEpoch, first.maxRecords) == (0, 500))
        #expect(first.topics.map { $0.partitions.map(\.partitionIndex) } == [[0, 1]])
        #expect(try play.takeShared() == ["5=a", "7=c*3"])
        #expect(!play.isAsking(.shareFetch))
        try play.pollShared()
        let next = try play.lend(of: 1)
        #expect(next.shareSessionEpoch == 1)
        // The previous poll's records are accepted. The partition is listed only to carry the acknowledgements.
        #expect(next.said == ["1:5-5=1", "1:7-7=1"])
        #expect(play.outcomes == ["t-1:5-5=accept", "t-1:7-7=accept"])
    }

    @Test func `a share poll returns at most max.poll.records records`() throws {
        var play = Play.share { $0.maxPollRecords = 2 }
        try play.borrow()
        try play.lend([Play.batch(at: 0, ["a", "b", "c"])], [(0, 2, 1)])
        #expect(try play.takeShared() == ["0=a", "1=b"])
        try play.pollShared()
        #expect(try play.takeShared() == ["2=c"])
        // The remaining record was already buffered, so the acknowledgements are sent without a fetch.
        #expect(try play.answerAcknowledge().said == ["0:0-1=1"])
        #expect(play.outcomes == ["t-0:0-1=accept"])
    }

    @Test func `acquired offsets without records are acknowledged as gaps`() throws {
        var play = Play.share()
        try play.borrow()
        // Compaction removed offsets 1 and 2 and the offsets after the last batch.
        try play.lend([Play.batch(at: 0, ["a"]), Play.batch(at: 3, ["d"])], [(0, 6, 1)])
        #expect(try play.takeShared() == ["0=a", "3=d"])
        try play.pollShared()
        #expect(
            try play.lend([], [(7, 1 << 40, 1)]).said == [
                "0:0-0=1", "0:1-2=0", "0:3-3=1", "0:4-6=0",
            ])
        // A range with only gaps does not complete the poll and is acknowledged immediately.
        #expect(try play.lend().said == ["0:7-1099511627776=0"])
    }

    @Test func `a share consumer rejects a corrupt batch and reports the error`() throws {
        var play = Play.share()
        try play.borrow()
        var bytes = Play.batch(at: 1, ["b", "c"]).array
        bytes[bytes.count - 1] ^= 1
        try play.lend(
            [Play.batch(at: 0, ["a"]), SharedBytes(bytes), Play.batch(at: 3, ["d"])], [(0, 3, 1)])
        #expect(try play.takeShared() == ["0=a", "3=d"])
        #expect(throws: ClientError.self) { try play.core.takeShared() }
        try play.pollShared()
        #expect(try play.lend().said == ["0:0-0=1", "0:1-2=3", "0:3-3=1"])
    }

    @Test func `a share consumer ignores overlapping and invalid acquired ranges`() throws {
        var play = Play.share()
        try play.borrow()
        try play.lend(
            [Play.batch(at: 0, ["a", "b"])],
            [(1, 1, 1), (0, 1, 1), (9, 3, 1), (5, .max, 1), (-7, -3, 1)])
        #expect(try play.takeShared() == ["0=a", "1=b"])
    }

    // MARK: Acknowledging

    @Test func `explicit mode sends each record's acknowledgement type`() throws {
        var play = Play.share { $0.acknowledgementMode = .explicit }
        try play.borrow()
        try play.lend([Play.batch(at: 0, ["a", "b", "c", "d", "e"])], [(0, 4, 1)])
        #expect(try play.takeShared().count == 5)
        for (offset, type) in [
            (0, AcknowledgeType.accept), (1, .accept), (2, .release), (3, .reject),
        ] {
            try play.acknowledge(Offset(Int64(offset)), type)
        }
        #expect(throws: ClientError.unacknowledged(1)) { try play.pollShared() }
        #expect(throws: ClientError.notHeld(TopicPartition("t", 0), offset: 2)) {
            try play.acknowledge(2, .accept)
        }
        #expect(throws: ClientError.notHeld(TopicPartition("t", 1), offset: 4)) {
            try play.acknowledge(4, .accept, partition: 1)
        }
        try play.acknowledge(4, .accept)
        play.core.commitShared(wish: 9, within: .seconds(5), now: play.now)
        try play.run()
        #expect(play.shareCommits[9] == nil)
        let sent = try play.answerAcknowledge()
        #expect((sent.shareSessionEpoch, sent.isRenewAck) == (1, false))
        #expect(sent.said == ["0:0-1=1", "0:2-2=2", "0:3-3=3", "0:4-4=1"])
        #expect(play.shareCommits[9]?.map(\.failure) == [nil])
        #expect(
            play.outcomes == [
                "t-0:0-1=accept", "t-0:2-2=release", "t-0:3-3=reject", "t-0:4-4=accept",
            ])
    }

    @Test func `a record with a renewed lock is returned again by the next poll`() throws {
        var play = Play.share { $0.acknowledgementMode = .explicit }
        try play.borrow()
        try play.lend([Play.batch(at: 0, ["a", "b"])], [(0, 1, 1)])
        _ = try play.takeShared()
        try play.acknowledge(0, .renew)
        try play.acknowledge(1, .accept)
        try play.pollShared()
        let sent = try play.answerAcknowledge()
        #expect((sent.isRenewAck, sent.said) == (true, ["0:0-0=4", "0:1-1=1"]))
        #expect(try play.takeShared() == ["0=a"])
        try play.acknowledge(0, .accept)
        try play.pollShared()
        #expect(try play.lend().said == ["0:0-0=1"])
    }

    @Test func `a retriable acknowledgement error is retried until the commit times out`() throws {
        var play = Play.share()
        try play.borrow()
        try play.lend([Play.batch(at: 0, ["a"])], [(0, 0, 1)])
        _ = try play.takeShared()
        play.core.commitShared(wish: 1, within: .seconds(1), now: play.now)
        try play.run()
        try play.answerAcknowledge(.requestTimedOut)
        #expect(!play.isAsking(.shareAcknowledge))
        try play.pass(.milliseconds(200))
        try play.answerAcknowledge(.requestTimedOut)
        try play.pass(.milliseconds(900))
        #expect(try play.answerAcknowledge(.requestTimedOut).said == ["0:0-0=1"])
        #expect(play.outcomes == ["t-0:0-0=accept REQUEST_TIMED_OUT"])
        #expect(play.shareCommits[1]?.count == 1)
    }

    // MARK: Failures and reassignment

    @Test func `a broken connection fails pending acknowledgements and starts a new session`()
        throws
    {
        var play = Play.share()
        try play.borrow()
        try play.lend([Play.batch(at: 0, ["a"])], [(0, 0, 1)])
        #expect(try play.takeShared() == ["0=a"])
        try play.pollShared()
        _ = try play.question(ShareFetchRequest.self)
        play.breakConnections(to: 1)
        try play.pass(.milliseconds(300))
        #expect(play.outcomes == ["t-0:0-0=accept disconnected"])
        let anew = try play.lend([Play.batch(at: 0, ["a"])], [(0, 0, 2)])
        #expect((anew.shareSessionEpoch, anew.said) == (0, []))
        #expect(try play.takeShared() == ["0=a*2"])
    }

    @Test(arguments: [ErrorCode.shareSessionNotFound, .invalidShareSessionEpoch])
    func `a share consumer opens a new session when the leader rejects the old one`(
        _ code: ErrorCode
    ) throws {
        var play = Play.share { $0.acknowledgementMode = .explicit }
        try play.borrow()
        try play.lend([Play.batch(at: 0, ["a", "b"])], [(0, 1, 1)])
        _ = try play.takeShared()
        try play.acknowledge(0, .accept)
        play.core.commitShared(wish: 1, within: .seconds(5), now: play.now)
        try play.run()
        try play.answerAcknowledge(error: code)
        #expect(play.outcomes == ["t-0:0-0=accept \(code)"])
        // The lock on the other record was lost with the session too.
        try play.acknowledge(1, .accept)
        try play.pollShared()
        try play.pass(.milliseconds(300))
        #expect(play.outcomes.last == "t-0:1-1=accept INVALID_SHARE_SESSION_EPOCH")
        #expect(try play.lend().shareSessionEpoch == 0)
    }

    @Test func `a share consumer switches immediately to the leader named in an error response`()
        throws
    {
        var play = Play.share(topics: ["t": [1, 2]])
        try play.borrow()
        play.cluster.topics["t"] = [3, 2]
        play.cluster.epochs[TopicPartition("t", 0)] = 7
        try play.lend([], [], .notLeaderOrFollower, leader: (3, 7))
        #expect(play.asked.filter { $0.header.apiKey == .shareFetch }.map(\.node) == [3])
        // The consumer closes the unused session with the old leader.
        #expect(try play.answerAcknowledge().shareSessionEpoch == -1)
    }

    @Test func `a revoked partition is removed from the share session`() throws {
        var play = Play.share()
        try play.borrow([0, 1])
        try play.pass(.milliseconds(5_100))
        try play.answerShareMember(assigned: [1])
        try play.lend()
        let next = try play.lend(of: 1)
        #expect(next.topics.isEmpty)
        #expect(next.forgottenTopicsData.map(\.partitions) == [[0]])
    }

    // MARK: Closing

    @Test func `a closing share consumer closes its sessions before it leaves the group`() throws {
        var play = Play.share { $0.acknowledgementMode = .explicit }
        try play.borrow()
        try play.lend([Play.batch(at: 0, ["a", "b"])], [(0, 1, 1)])
        _ = try play.takeShared()
        try play.acknowledge(0, .accept)
        play.core.leaveShared(now: play.now)
        try play.run()
        #expect(!play.isAsking(.shareGroupHeartbeat))
        let last = try play.answerAcknowledge()
        #expect((last.shareSessionEpoch, last.said) == (-1, ["0:0-0=1"]))
        #expect(!play.notes.contains("left"))
        #expect(try play.answerShareMember(epoch: -1).memberEpoch == -1)
        #expect(play.notes.last == "left")
        #expect(play.outcomes == ["t-0:0-0=accept"])
    }

    @Test func `a closing share consumer does not wait for an unreachable leader`() throws {
        var play = Play.share()
        try play.borrow()
        play.cluster.unreachable = [1, 2, 3]
        play.core.leaveShared(now: play.now)
        play.breakConnections(to: 1)
        try play.pass(.seconds(2))
        #expect(play.notes.last == "left")
    }
}
