import Bytes
import ClientCore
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
        var harness = ClientTestHarness.share(topics: ["t": [1], "u": [1]]) { $0.rack = "a" }
        try harness.core.subscribeShareGroup(["t"], now: harness.now)
        try harness.run()
        try harness.respondToFindCoordinator()
        let join = try harness.respondToShareGroupHeartbeat(epoch: 3, assigned: [0])
        #expect(UUID(join.memberID.text) != nil)
        #expect((join.memberEpoch, join.rackID, join.subscribedTopicNames) == (0, "a", ["t"]))
        try harness.advanceTime(by: .milliseconds(5_100))
        let plain = try harness.respondToShareGroupHeartbeat(epoch: 3)
        #expect((plain.memberEpoch, plain.rackID) == (3, nil))
        #expect(plain.subscribedTopicNames == nil)
        try harness.core.subscribeShareGroup(["u", "t"], now: harness.now)
        try harness.run()
        #expect(
            try harness.respondToShareGroupHeartbeat(epoch: 4).subscribedTopicNames == ["t", "u"])
    }

    @Test func `a share consumer resends its subscription after a lost heartbeat response`()
        throws
    {
        var harness = ClientTestHarness.share()
        try harness.core.subscribeShareGroup(["t"], now: harness.now)
        try harness.run()
        try harness.respondToFindCoordinator()
        try harness.respondToShareGroupHeartbeat(epoch: 1, assigned: [])
        try harness.advanceTime(by: .milliseconds(5_100))
        _ = try harness.takeRequest(ShareGroupHeartbeatRequest.self)
        harness.cluster.unreachable = [1]
        harness.breakConnections(to: 1)
        try harness.advanceTime(by: .milliseconds(300))
        try harness.respondToFindCoordinator(2)
        try harness.advanceTime(by: .milliseconds(300))
        #expect(try harness.respondToShareGroupHeartbeat(epoch: 1).subscribedTopicNames == ["t"])
    }

    @Test(arguments: [ErrorCode.unknownMemberId, .fencedMemberEpoch, .groupIdNotFound])
    func `a fenced or unknown share group member rejoins at epoch 0`(_ code: ErrorCode) throws {
        var harness = ClientTestHarness.share()
        try harness.joinAndPoll()
        try harness.advanceTime(by: .milliseconds(5_100))
        try harness.respondToShareGroupHeartbeat(code)
        let again = try harness.respondToShareGroupHeartbeat(epoch: 5, assigned: [0])
        #expect((again.memberEpoch, again.subscribedTopicNames) == (0, ["t"]))
    }

    @Test(arguments: [ErrorCode.groupMaxSizeReached, .groupIdNotFound])
    func `poll throws a fatal share group error and the member stops heartbeating`(
        _ code: ErrorCode
    ) throws {
        var harness = ClientTestHarness.share()
        try harness.core.subscribeShareGroup(["t"], now: harness.now)
        try harness.run()
        try harness.respondToFindCoordinator()
        try harness.respondToShareGroupHeartbeat(code)
        #expect(harness.notifications == ["records"])
        #expect(throws: ClientError.rejected(code, message: nil)) {
            try harness.core.takeShareRecords()
        }
        try harness.advanceTime(by: .seconds(60))
        #expect(!harness.hasPendingRequest(.shareGroupHeartbeat))
    }

    @Test func `a share consumer reports a topic authorization failure but stays in the group`()
        throws
    {
        var harness = ClientTestHarness.share()
        harness.cluster.topicErrors["a b"] = .topicAuthorizationFailed
        try harness.core.subscribeShareGroup(["t", "a b"], now: harness.now)
        try harness.run()
        try harness.respondToFindCoordinator()
        try harness.respondToShareGroupHeartbeat(epoch: 1)
        #expect(
            throws: ClientError.rejected(
                .topicAuthorizationFailed, message: "topic 'a b': TOPIC_AUTHORIZATION_FAILED")
        ) {
            try harness.core.takeShareRecords()
        }
        try harness.advanceTime(by: .milliseconds(5_100))
        #expect(harness.hasPendingRequest(.shareGroupHeartbeat))
    }

    @Test
    func `a share consumer reports that share groups are disabled if its heartbeat is unsupported`()
        throws
    {
        for isSilent in [false, true] {
            var harness = ClientTestHarness.share()
            if isSilent { harness.cluster.versions[.shareGroupHeartbeat] = 9...9 }
            try harness.core.subscribeShareGroup(["t"], now: harness.now)
            try harness.run()
            try harness.respondToFindCoordinator()
            if !isSilent { try harness.respondToShareGroupHeartbeat(.unsupportedVersion) }
            let error = #expect(throws: ClientError.self) { try harness.core.takeShareRecords() }
            #expect(error?.description.contains("share.version is 0") == true)
        }
    }

    @Test
    func `a share consumer leaves after max.poll.interval.ms and rejoins at the next poll`()
        throws
    {
        var harness = ClientTestHarness.share { $0.maxPollInterval = .seconds(8) }
        try harness.joinAndPoll()
        try harness.respondToShareFetch([ClientTestHarness.batch(at: 0, ["a"])], [(0, 0, 1)])
        _ = try harness.takeShareRecords()
        try harness.advanceTime(by: .milliseconds(5_100))
        try harness.respondToShareGroupHeartbeat()
        try harness.advanceTime(by: .seconds(4))
        #expect(try harness.respondToShareGroupHeartbeat(epoch: -1).memberEpoch == -1)
        try harness.startSharePoll()
        #expect(try harness.respondToShareGroupHeartbeat(assigned: [0]).memberEpoch == 0)
    }

    // MARK: Acquiring records

    @Test func `a share consumer fetches only during a poll`() throws {
        var harness = ClientTestHarness.share()
        try harness.core.subscribeShareGroup(["t"], now: harness.now)
        try harness.run()
        try harness.respondToFindCoordinator()
        try harness.respondToShareGroupHeartbeat(assigned: [0, 1])
        #expect(!harness.hasPendingRequest(.shareFetch))
        try harness.startSharePoll()
        let first = try harness.respondToShareFetch(
            [ClientTestHarness.batch(at: 5, ["a", "b", "c"])], [(5, 5, 1), (7, 7, 3)], of: 1)
        #expect((first.shareSessionEpoch, first.maxRecords) == (0, 500))
        #expect(first.topics.map { $0.partitions.map(\.partitionIndex) } == [[0, 1]])
        #expect(try harness.takeShareRecords() == ["5=a", "7=c*3"])
        #expect(!harness.hasPendingRequest(.shareFetch))
        try harness.startSharePoll()
        let next = try harness.respondToShareFetch(of: 1)
        #expect(next.shareSessionEpoch == 1)
        // The previous poll's records are accepted. The partition is listed only to carry the acknowledgements.
        #expect(next.acknowledgementSummary == ["1:5-5=1", "1:7-7=1"])
        #expect(harness.outcomes == ["t-1:5-5=accept", "t-1:7-7=accept"])
    }

    @Test func `a share poll returns at most max.poll.records records`() throws {
        var harness = ClientTestHarness.share { $0.maxPollRecords = 2 }
        try harness.joinAndPoll()
        try harness.respondToShareFetch(
            [ClientTestHarness.batch(at: 0, ["a", "b", "c"])], [(0, 2, 1)])
        #expect(try harness.takeShareRecords() == ["0=a", "1=b"])
        try harness.startSharePoll()
        #expect(try harness.takeShareRecords() == ["2=c"])
        // The remaining record was already buffered, so the acknowledgements are sent without a fetch.
        #expect(try harness.respondToShareAcknowledge().acknowledgementSummary == ["0:0-1=1"])
        #expect(harness.outcomes == ["t-0:0-1=accept"])
    }

    @Test func `a share consumer acknowledges acquired offsets that have no records as gaps`()
        throws
    {
        var harness = ClientTestHarness.share()
        try harness.joinAndPoll()
        // Compaction removed offsets 1 and 2 and the offsets after the last batch.
        try harness.respondToShareFetch(
            [ClientTestHarness.batch(at: 0, ["a"]), ClientTestHarness.batch(at: 3, ["d"])],
            [(0, 6, 1)])
        #expect(try harness.takeShareRecords() == ["0=a", "3=d"])
        try harness.startSharePoll()
        #expect(
            try harness.respondToShareFetch([], [(7, 1 << 40, 1)]).acknowledgementSummary == [
                "0:0-0=1", "0:1-2=0", "0:3-3=1", "0:4-6=0",
            ])
        // A range with only gaps does not complete the poll and is acknowledged immediately.
        #expect(try harness.respondToShareFetch().acknowledgementSummary == ["0:7-1099511627776=0"])
    }

    @Test func `a share consumer rejects a corrupt batch and reports the error`() throws {
        var harness = ClientTestHarness.share()
        try harness.joinAndPoll()
        var bytes = ClientTestHarness.batch(at: 1, ["b", "c"]).array
        bytes[bytes.count - 1] ^= 1
        try harness.respondToShareFetch(
            [
                ClientTestHarness.batch(at: 0, ["a"]), SharedBytes(bytes),
                ClientTestHarness.batch(at: 3, ["d"]),
            ], [(0, 3, 1)])
        #expect(try harness.takeShareRecords() == ["0=a", "3=d"])
        #expect(throws: ClientError.self) { try harness.core.takeShareRecords() }
        try harness.startSharePoll()
        #expect(
            try harness.respondToShareFetch().acknowledgementSummary == [
                "0:0-0=1", "0:1-2=3", "0:3-3=1",
            ])
    }

    @Test func `a share consumer ignores overlapping and invalid acquired ranges`() throws {
        var harness = ClientTestHarness.share()
        try harness.joinAndPoll()
        try harness.respondToShareFetch(
            [ClientTestHarness.batch(at: 0, ["a", "b"])],
            [(1, 1, 1), (0, 1, 1), (9, 3, 1), (5, .max, 1), (-7, -3, 1)])
        #expect(try harness.takeShareRecords() == ["0=a", "1=b"])
    }

    // MARK: Acknowledging

    @Test func `a share consumer in explicit mode sends each record's acknowledgement type`() throws
    {
        var harness = ClientTestHarness.share { $0.acknowledgementMode = .explicit }
        try harness.joinAndPoll()
        try harness.respondToShareFetch(
            [ClientTestHarness.batch(at: 0, ["a", "b", "c", "d", "e"])], [(0, 4, 1)])
        #expect(try harness.takeShareRecords().count == 5)
        for (offset, type) in [
            (0, AcknowledgeType.accept), (1, .accept), (2, .release), (3, .reject),
        ] {
            try harness.acknowledge(Offset(Int64(offset)), type)
        }
        #expect(throws: ClientError.unacknowledged(1)) { try harness.startSharePoll() }
        #expect(throws: ClientError.recordNotAcquired(TopicPartition("t", 0), offset: 2)) {
            try harness.acknowledge(2, .accept)
        }
        #expect(throws: ClientError.recordNotAcquired(TopicPartition("t", 1), offset: 4)) {
            try harness.acknowledge(4, .accept, partition: 1)
        }
        try harness.acknowledge(4, .accept)
        harness.core.commitAcknowledgements(operationID: 9, within: .seconds(5), now: harness.now)
        try harness.run()
        #expect(harness.shareCommits[9] == nil)
        let sent = try harness.respondToShareAcknowledge()
        #expect((sent.shareSessionEpoch, sent.isRenewAck) == (1, false))
        #expect(sent.acknowledgementSummary == ["0:0-1=1", "0:2-2=2", "0:3-3=3", "0:4-4=1"])
        #expect(harness.shareCommits[9]?.map(\.failure) == [nil])
        #expect(
            harness.outcomes == [
                "t-0:0-1=accept", "t-0:2-2=release", "t-0:3-3=reject", "t-0:4-4=accept",
            ])
    }

    @Test
    func
        `a share consumer's next poll returns a record again after its acquisition lock is renewed`()
        throws
    {
        var harness = ClientTestHarness.share { $0.acknowledgementMode = .explicit }
        try harness.joinAndPoll()
        try harness.respondToShareFetch([ClientTestHarness.batch(at: 0, ["a", "b"])], [(0, 1, 1)])
        _ = try harness.takeShareRecords()
        try harness.acknowledge(0, .renew)
        try harness.acknowledge(1, .accept)
        try harness.startSharePoll()
        let sent = try harness.respondToShareAcknowledge()
        #expect((sent.isRenewAck, sent.acknowledgementSummary) == (true, ["0:0-0=4", "0:1-1=1"]))
        #expect(try harness.takeShareRecords() == ["0=a"])
        try harness.acknowledge(0, .accept)
        try harness.startSharePoll()
        #expect(try harness.respondToShareFetch().acknowledgementSummary == ["0:0-0=1"])
    }

    @Test func `a retriable acknowledgement error is retried until the commit times out`() throws {
        var harness = ClientTestHarness.share()
        try harness.joinAndPoll()
        try harness.respondToShareFetch([ClientTestHarness.batch(at: 0, ["a"])], [(0, 0, 1)])
        _ = try harness.takeShareRecords()
        harness.core.commitAcknowledgements(operationID: 1, within: .seconds(1), now: harness.now)
        try harness.run()
        try harness.respondToShareAcknowledge(.requestTimedOut)
        #expect(!harness.hasPendingRequest(.shareAcknowledge))
        try harness.advanceTime(by: .milliseconds(200))
        try harness.respondToShareAcknowledge(.requestTimedOut)
        try harness.advanceTime(by: .milliseconds(900))
        #expect(
            try harness.respondToShareAcknowledge(.requestTimedOut).acknowledgementSummary == [
                "0:0-0=1"
            ])
        #expect(harness.outcomes == ["t-0:0-0=accept REQUEST_TIMED_OUT"])
        #expect(harness.shareCommits[1]?.count == 1)
    }

    // MARK: Failures and reassignment

    @Test func `a broken connection fails pending acknowledgements and starts a new share session`()
        throws
    {
        var harness = ClientTestHarness.share()
        try harness.joinAndPoll()
        try harness.respondToShareFetch([ClientTestHarness.batch(at: 0, ["a"])], [(0, 0, 1)])
        #expect(try harness.takeShareRecords() == ["0=a"])
        try harness.startSharePoll()
        _ = try harness.takeRequest(ShareFetchRequest.self)
        harness.breakConnections(to: 1)
        try harness.advanceTime(by: .milliseconds(300))
        #expect(harness.outcomes == ["t-0:0-0=accept disconnected"])
        let reopened = try harness.respondToShareFetch(
            [ClientTestHarness.batch(at: 0, ["a"])], [(0, 0, 2)])
        #expect((reopened.shareSessionEpoch, reopened.acknowledgementSummary) == (0, []))
        #expect(try harness.takeShareRecords() == ["0=a*2"])
    }

    @Test(arguments: [ErrorCode.shareSessionNotFound, .invalidShareSessionEpoch])
    func `a share consumer opens a new session when the leader rejects the old one`(
        _ code: ErrorCode
    ) throws {
        var harness = ClientTestHarness.share { $0.acknowledgementMode = .explicit }
        try harness.joinAndPoll()
        try harness.respondToShareFetch([ClientTestHarness.batch(at: 0, ["a", "b"])], [(0, 1, 1)])
        _ = try harness.takeShareRecords()
        try harness.acknowledge(0, .accept)
        harness.core.commitAcknowledgements(operationID: 1, within: .seconds(5), now: harness.now)
        try harness.run()
        try harness.respondToShareAcknowledge(error: code)
        #expect(harness.outcomes == ["t-0:0-0=accept \(code)"])
        // The lock on the other record was lost with the session too.
        try harness.acknowledge(1, .accept)
        try harness.startSharePoll()
        try harness.advanceTime(by: .milliseconds(300))
        #expect(harness.outcomes.last == "t-0:1-1=accept INVALID_SHARE_SESSION_EPOCH")
        #expect(try harness.respondToShareFetch().shareSessionEpoch == 0)
    }

    @Test
    func `a share consumer switches immediately to the new leader given in an error response`()
        throws
    {
        var harness = ClientTestHarness.share(topics: ["t": [1, 2]])
        try harness.joinAndPoll()
        harness.cluster.topics["t"] = [3, 2]
        harness.cluster.epochs[TopicPartition("t", 0)] = 7
        try harness.respondToShareFetch([], [], .notLeaderOrFollower, leader: (3, 7))
        #expect(
            harness.pendingRequests.filter { $0.header.apiKey == .shareFetch }.map(\.node) == [3])
        // The consumer closes the unused session with the old leader.
        #expect(try harness.respondToShareAcknowledge().shareSessionEpoch == -1)
    }

    @Test func `a revoked partition is removed from the share session`() throws {
        var harness = ClientTestHarness.share()
        try harness.joinAndPoll([0, 1])
        try harness.advanceTime(by: .milliseconds(5_100))
        try harness.respondToShareGroupHeartbeat(assigned: [1])
        try harness.respondToShareFetch()
        let next = try harness.respondToShareFetch(of: 1)
        #expect(next.topics.isEmpty)
        #expect(next.forgottenTopicsData.map(\.partitions) == [[0]])
    }

    // MARK: Closing

    @Test func `a closing share consumer closes its sessions before it leaves the group`() throws {
        var harness = ClientTestHarness.share { $0.acknowledgementMode = .explicit }
        try harness.joinAndPoll()
        try harness.respondToShareFetch([ClientTestHarness.batch(at: 0, ["a", "b"])], [(0, 1, 1)])
        _ = try harness.takeShareRecords()
        try harness.acknowledge(0, .accept)
        harness.core.leaveShareGroup(now: harness.now)
        try harness.run()
        #expect(!harness.hasPendingRequest(.shareGroupHeartbeat))
        let last = try harness.respondToShareAcknowledge()
        #expect((last.shareSessionEpoch, last.acknowledgementSummary) == (-1, ["0:0-0=1"]))
        #expect(!harness.notifications.contains("left"))
        #expect(try harness.respondToShareGroupHeartbeat(epoch: -1).memberEpoch == -1)
        #expect(harness.notifications.last == "left")
        #expect(harness.outcomes == ["t-0:0-0=accept"])
    }

    @Test func `a closing share consumer does not wait for an unreachable leader`() throws {
        var harness = ClientTestHarness.share()
        try harness.joinAndPoll()
        harness.cluster.unreachable = [1, 2, 3]
        harness.core.leaveShareGroup(now: harness.now)
        harness.breakConnections(to: 1)
        try harness.advanceTime(by: .seconds(2))
        #expect(harness.notifications.last == "left")
    }
}
