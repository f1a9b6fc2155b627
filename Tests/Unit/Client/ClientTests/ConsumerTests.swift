import Bytes
import ClientCore
import Model
import Records
import TestSupport
import Testing
import Wire
import WireMessages

@Suite("Consumer")
struct ConsumerTests {
    static let t0 = TopicPartition("t", 0)
    static let t1 = TopicPartition("t", 1)

    func makeHarness(
        leaders: [BrokerID] = [1], _ change: (inout ConsumerConfiguration) -> Void = { _ in }
    ) -> ClientTestHarness {
        var configuration = ConsumerConfiguration()
        change(&configuration)
        var cluster = ClientTestHarness.Cluster()
        cluster.topics["t"] = leaders
        return ClientTestHarness(cluster, consumer: configuration)
    }

    func values(_ chunks: [FetchedChunk]) throws -> [String] {
        var found: [String] = []
        for chunk in chunks {
            try chunk.forEachRecord { record in
                found.append("\(record.offset.rawValue)=\(record.value?.utf8 ?? "-")")
            }
        }
        return found
    }

    @Test func `the consumer looks up its start offset and fetches from there`() throws {
        var harness = makeHarness()
        harness.core.assign([(Self.t0, .reset(.earliest))])
        try harness.run()
        let request: ListOffsetsRequest = try harness.pendingRequests[0].request()
        #expect(request.topics[0].partitions[0].timestamp == -2)
        try harness.respondToListOffsets(10)
        let fetch: FetchRequest = try harness.pendingRequests[0].request()
        #expect(fetch.topics[0].partitions[0].fetchOffset == 10)
        try harness.respondToFetch([ClientTestHarness.batch(at: 10, ["a", "b"])])
        #expect(harness.notifications == ["records"])
        #expect(harness.core.position(of: Self.t0) == 10)
        #expect(try values(harness.core.take()) == ["10=a", "11=b"])
        #expect(harness.core.position(of: Self.t0) == 12)
        let next: FetchRequest = try harness.pendingRequests[0].request()
        #expect(next.topics[0].partitions[0].fetchOffset == 12)
        #expect(next.topics[0].partitions[0].lastFetchedEpoch == 4)
    }

    @Test func `a consumer without a group finds new partitions at the next metadata refresh`()
        throws
    {
        var harness = makeHarness { $0.offsetReset = .earliest }
        try harness.core.subscribeWithoutGroup(.pattern("t|new"))
        try harness.run()
        try harness.respondToListOffsets(10)
        try harness.respondToFetch([ClientTestHarness.batch(at: 10, ["a"])])
        #expect(try values(harness.core.take()) == ["10=a"])
        harness.cluster.topics["t"] = [1, 2]
        harness.cluster.topics["other"] = [2]
        try harness.advanceTime(by: ClientTestHarness.configuration.metadataMaxAge)
        let request: ListOffsetsRequest = try #require(
            try harness.pendingRequests.first { $0.node == 2 }?.request())
        #expect(request.topics.map(\.name) == ["t"])
        #expect(request.topics[0].partitions.map(\.partitionIndex) == [1])
        #expect(request.topics[0].partitions[0].timestamp == -2)
        // The consumer keeps its position even if the topic is briefly missing from the metadata.
        #expect(harness.core.position(of: Self.t0) == 11)
        harness.cluster.topics["t"] = nil
        try harness.advanceTime(by: ClientTestHarness.configuration.metadataMaxAge)
        #expect(harness.core.position(of: Self.t0) == 11)
    }

    @Test
    func `the consumer uses the preferred read replica until it returns OFFSET_OUT_OF_RANGE`()
        throws
    {
        var harness = makeHarness { $0.rack = "b" }
        harness.core.assign([(Self.t0, .offset(10))])
        try harness.run()
        let first: FetchRequest = try harness.pendingRequests[0].request()
        #expect(first.rackID == "b")
        try harness.respondToFetch([ClientTestHarness.batch(at: 10, ["a"])])
        _ = try harness.core.take()
        try harness.run()
        try harness.respondToFetch([], preferred: 2)
        #expect(harness.pendingRequests.map(\.node) == [2])
        // The fetch omits the last fetched epoch, so that a lagging follower does not report divergence.
        let near: FetchRequest = try harness.pendingRequests[0].request()
        #expect(near.topics[0].partitions[0].fetchOffset == 11)
        #expect(near.topics[0].partitions[0].lastFetchedEpoch == -1)
        try harness.respondToFetch([ClientTestHarness.batch(at: 11, ["b"])])
        #expect(try values(harness.core.take()) == ["11=b"])
        try harness.run()
        #expect(harness.pendingRequests.map(\.node) == [2])
        try harness.respondToFetch([], error: .offsetOutOfRange)
        #expect(harness.pendingRequests.map(\.node) == [1])
        let back: FetchRequest = try harness.pendingRequests[0].request()
        #expect(back.topics[0].partitions[0].fetchOffset == 12)
        #expect(back.topics[0].partitions[0].lastFetchedEpoch == 4)
    }

    @Test func `the consumer refreshes metadata when the preferred read replica is unknown`() throws
    {
        var harness = makeHarness { $0.rack = "b" }
        harness.core.assign([(Self.t0, .offset(10))])
        try harness.run()
        // Node 9 joined after the last metadata refresh.
        harness.cluster.nodes.append(9)
        let count = harness.metadataCount
        try harness.respondToFetch([], preferred: 9)
        #expect(harness.metadataCount == count + 1)
        try harness.advanceTime(by: .seconds(1))
        #expect(harness.pendingRequests.map(\.node) == [1])
        try harness.respondToFetch([], preferred: 9)
        #expect(harness.pendingRequests.map(\.node) == [9])
    }

    @Test func `the consumer skips control batches and records before its position`() throws {
        var harness = makeHarness()
        harness.core.assign([(Self.t0, .offset(11))])
        try harness.run()
        let marker = RecordBatchBuilder.endTransaction(
            .init(isCommit: true, coordinatorEpoch: 0), producerID: 5, producerEpoch: 0,
            timestamp: 1)
        var view = try RecordBatchView(marker)
        view.stamp(baseOffset: 13)
        try harness.respondToFetch([ClientTestHarness.batch(at: 10, ["a", "b", "c"]), marker])
        #expect(try values(harness.core.take()) == ["11=b", "12=c"])
        #expect(harness.core.position(of: Self.t0) == 14)
    }

    @Test func `a read_committed consumer skips the records of aborted transactions`() throws {
        var harness = makeHarness { $0.isolationLevel = .readCommitted }
        harness.core.assign([(Self.t0, .offset(0))])
        try harness.run()
        var abort = try RecordBatchView(
            RecordBatchBuilder.endTransaction(
                .init(isCommit: false, coordinatorEpoch: 0), producerID: 7, producerEpoch: 0,
                timestamp: 1))
        abort.stamp(baseOffset: 3)
        try harness.respondToFetch(
            [
                ClientTestHarness.batch(at: 0, ["kept"]),
                ClientTestHarness.batch(at: 1, ["dropped"], producer: 7),
                ClientTestHarness.batch(at: 2, ["other"], producer: 8), abort.bytes,
                ClientTestHarness.batch(at: 4, ["again"], producer: 7),
            ], aborted: [(7, 1)])
        #expect(try values(harness.core.take()) == ["0=kept", "2=other", "4=again"])
        #expect(harness.core.position(of: Self.t0) == 5)
    }

    @Test func `the consumer ignores a truncated batch at the end of a fetch response`() throws {
        var harness = makeHarness()
        harness.core.assign([(Self.t0, .offset(0))])
        try harness.run()
        let second = ClientTestHarness.batch(at: 1, ["b"])
        try harness.respondToFetch([
            ClientTestHarness.batch(at: 0, ["a"]), second[0..<second.count - 3],
        ])
        #expect(try values(harness.core.take()) == ["0=a"])
        #expect(harness.core.position(of: Self.t0) == 1)
    }

    @Test func `the consumer returns records before a corrupt batch, then throws and refetches`()
        throws
    {
        var harness = makeHarness()
        harness.core.assign([(Self.t0, .offset(0))])
        try harness.run()
        let bytes = ClientTestHarness.batch(at: 1, ["abcdef"])
        bytes.overwrite(UInt8(ascii: "X"), at: bytes.count - 3)
        try harness.respondToFetch([ClientTestHarness.batch(at: 0, ["a"]), bytes])
        #expect(try values(harness.core.take()) == ["0=a"])
        for _ in 0..<3 {
            let error = #expect(throws: ClientError.self) { try harness.core.take() }
            #expect(error?.description.contains("offset 1 of t-0 is corrupt") == true)
            try harness.advanceTime(by: .seconds(2))
            try harness.respondToFetch([bytes])
        }
        try harness.advanceTime(by: .seconds(2))
        try harness.respondToFetch([ClientTestHarness.batch(at: 1, ["b"])])
        #expect(try values(harness.core.take()) == ["1=b"])
    }

    @Test(arguments: [ErrorCode.corruptMessage, .unknownServerError])
    func `the consumer reports a retriable fetch error only if the error persists`(code: ErrorCode)
        throws
    {
        var harness = makeHarness()
        harness.core.assign([(Self.t0, .offset(7))])
        try harness.run()
        for _ in 0..<5 {
            try harness.respondToFetch([], error: code)
            #expect(try harness.core.take().isEmpty)
            try harness.advanceTime(by: .milliseconds(1_200))
        }
        for _ in 0..<8 {
            try harness.respondToFetch([], error: code)
            try harness.advanceTime(by: .milliseconds(1_200))
        }
        let message = "t-0 at offset 7 cannot be read: \(code.name)"
        for _ in 0..<2 {
            #expect(throws: ClientError.rejected(code, message: message)) {
                try harness.core.take()
            }
            try harness.respondToFetch([], error: code)
            try harness.advanceTime(by: .milliseconds(1_200))
        }
        try harness.respondToFetch([ClientTestHarness.batch(at: 7, ["a"])])
        #expect(try values(harness.core.take()) == ["7=a"])
    }

    @Test func `the consumer reports each authorization failure and resumes once authorized`()
        throws
    {
        var harness = makeHarness()
        harness.core.assign([(Self.t0, .offset(0))])
        try harness.run()
        for _ in 0..<2 {
            try harness.respondToFetch([], error: .topicAuthorizationFailed)
            #expect(throws: ClientError.self) { try harness.core.take() }
            #expect(try harness.core.take().isEmpty)
            try harness.advanceTime(by: .seconds(1))
        }
        try harness.respondToFetch([ClientTestHarness.batch(at: 0, ["a"])])
        #expect(try values(harness.core.take()) == ["0=a"])
    }

    @Test func `the consumer redelivers records after its position is rewound`() throws {
        var harness = makeHarness()
        harness.core.assign([(Self.t0, .offset(0))])
        try harness.run()
        try harness.respondToFetch([ClientTestHarness.batch(at: 0, ["a", "b", "c"])])
        #expect(try values(harness.core.take()).count == 3)
        try harness.run()
        harness.core.rewind(from: [Self.t0: 1, Self.t1: 0])
        #expect(harness.core.position(of: Self.t0) == 1)
        try harness.respondToFetch([ClientTestHarness.batch(at: 3, ["d"])])
        #expect(try harness.core.take().isEmpty)
        try harness.respondToFetch([ClientTestHarness.batch(at: 0, ["a", "b", "c"])])
        #expect(try values(harness.core.take()) == ["1=b", "2=c"])
    }

    @Test func `the consumer sends no fetch during the broker's throttle time`() throws {
        var harness = makeHarness()
        harness.core.assign([(Self.t0, .offset(0))])
        try harness.run()
        try harness.respondToFetch([ClientTestHarness.batch(at: 0, ["a"])], throttleTimeMs: 5_000)
        try harness.advanceTime(by: .milliseconds(4_900))
        #expect(harness.pendingRequests.isEmpty)
        try harness.advanceTime(by: .milliseconds(100))
        #expect(harness.pendingRequests.count == 1)
    }

    @Test func `the consumer stops fetching while its buffer is full`() throws {
        var harness = makeHarness {
            $0.maxBytes = 150
            $0.partitionMaxBytes = 150
        }
        harness.core.assign([(Self.t0, .offset(0))])
        try harness.run()
        try harness.respondToFetch([
            ClientTestHarness.batch(at: 0, [String(repeating: "x", count: 100)])
        ])
        try harness.advanceTime(by: .seconds(5))
        #expect(harness.pendingRequests.isEmpty)
        _ = try harness.core.take()
        try harness.run()
        #expect(harness.pendingRequests.count == 1)
    }

    @Test func `a paused partition is not fetched until it is resumed`() throws {
        var harness = makeHarness(leaders: [1, 2])
        harness.core.assign([(Self.t0, .offset(0)), (Self.t1, .offset(0))])
        let isPaused = harness.core.setPaused(Self.t0, true)
        #expect(isPaused)
        try harness.run()
        #expect(harness.pendingRequests.map(\.node) == [2])
        let isResumed = harness.core.setPaused(Self.t0, false)
        #expect(isResumed)
        try harness.run()
        #expect(harness.pendingRequests.map(\.node) == [2, 1])
        let isStrangerPaused = harness.core.setPaused(TopicPartition("x", 0), true)
        #expect(!isStrangerPaused)
    }

    @Test func `a seek discards the response of an earlier fetch`() throws {
        var harness = makeHarness()
        harness.core.assign([(Self.t0, .offset(0))])
        try harness.run()
        let isMoved = harness.core.seek(Self.t0, to: .offset(50))
        #expect(isMoved)
        try harness.respondToFetch([ClientTestHarness.batch(at: 0, ["old"])])
        #expect(try harness.core.take().isEmpty)
        let fetch: FetchRequest = try harness.pendingRequests[0].request()
        #expect(fetch.topics[0].partitions[0].fetchOffset == 50)
    }

    @Test func `a new assignment discards records fetched for the previous assignment`() throws {
        var harness = makeHarness()
        harness.core.assign([(Self.t0, .offset(50))])
        try harness.run()
        try harness.respondToFetch([ClientTestHarness.batch(at: 50, ["old"])])
        harness.core.assign([(Self.t0, .offset(0))])
        try harness.respondToFetch([ClientTestHarness.batch(at: 51, ["old"])])
        #expect(try harness.core.take().isEmpty)
        let fetch: FetchRequest = try harness.pendingRequests[0].request()
        #expect(fetch.topics[0].partitions[0].fetchOffset == 0)
    }

    @Test func `an out-of-range offset is reset according to auto.offset.reset`() throws {
        var harness = makeHarness { $0.offsetReset = .earliest }
        harness.core.assign([(Self.t0, .offset(99))])
        try harness.run()
        try harness.respondToFetch([], error: .offsetOutOfRange)
        try harness.respondToListOffsets(7)
        #expect(harness.core.position(of: Self.t0) == 7)
    }

    @Test func `an out-of-range offset throws when auto.offset.reset is none`() throws {
        var harness = makeHarness { $0.offsetReset = .none }
        harness.core.assign([(Self.t0, .offset(99))])
        try harness.run()
        try harness.respondToFetch([], error: .offsetOutOfRange)
        #expect(throws: ClientError.offsetOutOfRange(Self.t0, offset: 99)) {
            try harness.core.take()
        }
        #expect(try harness.core.take().isEmpty)
    }

    @Test func `the consumer rewinds to the divergence point after an unclean election`() throws {
        var harness = makeHarness { $0.offsetReset = .earliest }
        harness.core.assign([(Self.t0, .offset(0))])
        try harness.run()
        try harness.respondToFetch([ClientTestHarness.batch(at: 0, ["a", "b", "c"])])
        _ = try harness.core.take()
        try harness.run()
        try harness.respondToFetch([], divergingAt: 1)
        #expect(harness.core.position(of: Self.t0) == 1)
    }

    @Test func `the consumer refetches buffered records when the log diverges after its position`()
        throws
    {
        var harness = makeHarness { $0.offsetReset = .earliest }
        harness.core.assign([(Self.t0, .offset(0))])
        try harness.run()
        try harness.respondToFetch([ClientTestHarness.batch(at: 0, ["a", "b", "c"])])
        try harness.respondToFetch([], divergingAt: 2)
        #expect(harness.core.position(of: Self.t0) == 0)
        try harness.respondToFetch([ClientTestHarness.batch(at: 0, ["a", "b"])])
        #expect(try values(harness.core.take()) == ["0=a", "1=b"])
    }

    @Test func `the consumer fetches from the new leader after a leader change`() throws {
        var harness = makeHarness()
        harness.core.assign([(Self.t0, .offset(3))])
        try harness.run()
        harness.cluster.topics["t"] = [2]
        harness.cluster.epochs[Self.t0] = 9
        try harness.respondToFetch([], error: .notLeaderOrFollower)
        try harness.advanceTime(by: .milliseconds(200))
        #expect(harness.pendingRequests.map(\.node) == [2])
        let fetch: FetchRequest = try harness.pendingRequests[0].request()
        #expect(fetch.topics[0].partitions[0].currentLeaderEpoch == 9)
    }

    @Test func `each concurrent fetch contains only the partitions that its broker leads`() throws {
        let leaders: [BrokerID] = [1, 2, 3, 1, 2, 3]
        var harness = makeHarness(leaders: leaders)
        harness.core.assign(leaders.indices.map { (TopicPartition("t", Int32($0)), .offset(5)) })
        try harness.run()
        #expect(harness.pendingRequests.map(\.node).sorted() == [1, 2, 3])
        for pending in harness.pendingRequests {
            let fetch: FetchRequest = try pending.request()
            let wanted = fetch.topics.flatMap(\.partitions).map(\.partition).sorted()
            #expect(wanted.count == 2)
            #expect(wanted.allSatisfy { leaders[Int($0)] == pending.node })
        }
    }

    @Test func `an incremental fetch lists only the partitions that changed`() throws {
        var harness = makeHarness(leaders: [1, 1])
        harness.core.assign([(Self.t0, .offset(5)), (Self.t1, .offset(6))])
        try harness.run()
        let full: FetchRequest = try harness.pendingRequests[0].request()
        #expect(full.sessionID == 0 && full.sessionEpoch == 0)
        #expect(full.topics[0].partitions.map(\.partition).sorted() == [0, 1])
        try harness.respondToFetch([ClientTestHarness.batch(at: 5, ["a"])], only: 0, session: 77)
        let second: FetchRequest = try harness.pendingRequests[0].request()
        #expect(second.sessionID == 77 && second.sessionEpoch == 1)
        #expect(second.topics.flatMap(\.partitions).map(\.partition) == [0])
        #expect(second.topics[0].partitions[0].fetchOffset == 6)
        _ = harness.core.setPaused(Self.t1, true)
        try harness.respondToFetch([ClientTestHarness.batch(at: 6, ["b"])], only: 0, session: 77)
        let third: FetchRequest = try harness.pendingRequests[0].request()
        #expect(third.sessionEpoch == 2)
        #expect(third.forgottenTopicsData.flatMap(\.partitions) == [1])
    }

    @Test func `the consumer starts a new fetch session after FETCH_SESSION_ID_NOT_FOUND`() throws {
        var harness = makeHarness()
        harness.core.assign([(Self.t0, .offset(5))])
        try harness.run()
        try harness.respondToFetch([], session: 77)
        var rejection = FetchResponse()
        rejection.errorCode = .fetchSessionIdNotFound
        harness.respond(to: harness.pendingRequests.removeFirst(), with: rejection)
        try harness.run()
        let again: FetchRequest = try harness.pendingRequests[0].request()
        #expect(again.sessionID == 0 && again.sessionEpoch == 0)
        #expect(again.topics[0].partitions[0].fetchOffset == 5)
    }

    @Test func `a partition that is assigned again at the same offset gets a full fetch`() throws {
        var harness = makeHarness()
        harness.core.assign([(Self.t0, .offset(5))])
        try harness.run()
        harness.core.assign([(Self.t0, .offset(5))])
        try harness.respondToFetch([], session: 77)
        let next: FetchRequest = try harness.pendingRequests[0].request()
        #expect(next.sessionEpoch == 0)
        #expect(next.topics.flatMap(\.partitions).map(\.fetchOffset) == [5])
    }

    @Test func `the consumer resumes fetching after a broken connection`() throws {
        var harness = makeHarness()
        harness.core.assign([(Self.t0, .offset(3))])
        try harness.run()
        harness.breakConnections(to: 1)
        try harness.advanceTime(by: .seconds(1))
        #expect(harness.pendingRequests.count == 1)
    }

    @Test(arguments: [false, true])
    func `the next Metadata request avoids a broker only if its response was outdated`(
        isOutdated: Bool
    ) throws {
        var harness = makeHarness(leaders: [1, 2])
        harness.cluster.epochs[Self.t0] = 3
        harness.core.assign([(Self.t0, .offset(0)), (Self.t1, .offset(0))])
        try harness.run()
        // The Fetch request to broker 2 stays pending, so broker 1 is the least loaded broker after each rejection.
        func rejectFetchAtBroker1() throws {
            harness.pendingRequests.sort { $0.node < $1.node }
            try #require(harness.pendingRequests.map(\.node) == [1, 2])
            try harness.respondToFetch([], error: .unknownLeaderEpoch)
        }
        harness.cluster.epochs[Self.t0] = isOutdated ? 2 : 3
        try rejectFetchAtBroker1()
        try harness.advanceTime(by: .milliseconds(300))
        harness.cluster.respondsToMetadata = false
        try rejectFetchAtBroker1()
        let requests = harness.pendingRequests.filter { $0.header.apiKey == .metadata }
        #expect(requests.map(\.node) == [isOutdated ? 2 : 1])
    }
}
