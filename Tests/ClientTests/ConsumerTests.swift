import Bytes
import Client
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

    func play(
        leaders: [BrokerID] = [1], _ change: (inout ConsumerConfiguration) -> Void = { _ in }
    ) -> Play {
        var configuration = ConsumerConfiguration()
        change(&configuration)
        var cluster = Play.Cluster()
        cluster.topics["t"] = leaders
        return Play(cluster, consumer: configuration)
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
        var play = play()
        play.core.assign([(Self.t0, .reset(.earliest))])
        try play.run()
        let question: ListOffsetsRequest = try play.asked[0].request()
        #expect(question.topics[0].partitions[0].timestamp == -2)
        try play.answerOffsets(10)
        let fetch: FetchRequest = try play.asked[0].request()
        #expect(fetch.topics[0].partitions[0].fetchOffset == 10)
        try play.answerFetch([Play.batch(at: 10, ["a", "b"])])
        #expect(play.notes == ["records"])
        #expect(play.core.position(of: Self.t0) == 10)
        #expect(try values(play.core.take()) == ["10=a", "11=b"])
        #expect(play.core.position(of: Self.t0) == 12)
        let next: FetchRequest = try play.asked[0].request()
        #expect(next.topics[0].partitions[0].fetchOffset == 12)
        #expect(next.topics[0].partitions[0].lastFetchedEpoch == 4)
    }

    @Test func `a consumer without a group finds new partitions at the next metadata refresh`()
        throws
    {
        var play = play { $0.offsetReset = .earliest }
        try play.core.follow(.pattern("t|new"))
        try play.run()
        try play.answerOffsets(10)
        try play.answerFetch([Play.batch(at: 10, ["a"])])
        #expect(try values(play.core.take()) == ["10=a"])
        play.cluster.topics["t"] = [1, 2]
        play.cluster.topics["other"] = [2]
        try play.pass(Play.configuration.metadataMaxAge)
        let question: ListOffsetsRequest = try #require(
            try play.asked.first { $0.node == 2 }?.request())
        #expect(question.topics.map(\.name) == ["t"])
        #expect(question.topics[0].partitions.map(\.partitionIndex) == [1])
        #expect(question.topics[0].partitions[0].timestamp == -2)
        // The consumer keeps its position even if the topic is briefly missing from the metadata.
        #expect(play.core.position(of: Self.t0) == 11)
        play.cluster.topics["t"] = nil
        try play.pass(Play.configuration.metadataMaxAge)
        #expect(play.core.position(of: Self.t0) == 11)
    }

    @Test
    func `the consumer fetches from the preferred replica until its offset is out of range`()
        throws
    {
        var play = play { $0.rack = "b" }
        play.core.assign([(Self.t0, .offset(10))])
        try play.run()
        let first: FetchRequest = try play.asked[0].request()
        #expect(first.rackID == "b")
        try play.answerFetch([Play.batch(at: 10, ["a"])])
        _ = try play.core.take()
        try play.run()
        try play.answerFetch([], preferred: 2)
        #expect(play.asked.map(\.node) == [2])
        // The fetch omits the last fetched epoch, so that a lagging follower does not report divergence.
        let near: FetchRequest = try play.asked[0].request()
        #expect(near.topics[0].partitions[0].fetchOffset == 11)
        #expect(near.topics[0].partitions[0].lastFetchedEpoch == -1)
        try play.answerFetch([Play.batch(at: 11, ["b"])])
        #expect(try values(play.core.take()) == ["11=b"])
        try play.run()
        #expect(play.asked.map(\.node) == [2])
        try play.answerFetch([], error: .offsetOutOfRange)
        #expect(play.asked.map(\.node) == [1])
        let back: FetchRequest = try play.asked[0].request()
        #expect(back.topics[0].partitions[0].fetchOffset == 12)
        #expect(back.topics[0].partitions[0].lastFetchedEpoch == 4)
    }

    @Test func `the consumer refreshes metadata when the preferred read replica is unknown`() throws
    {
        var play = play { $0.rack = "b" }
        play.core.assign([(Self.t0, .offset(10))])
        try play.run()
        // Node 9 joined after the last metadata refresh.
        play.cluster.nodes.append(9)
        let count = play.metadataCount
        try play.answerFetch([], preferred: 9)
        #expect(play.metadataCount == count + 1)
        try play.pass(.seconds(1))
        #expect(play.asked.map(\.node) == [1])
        try play.answerFetch([], preferred: 9)
        #expect(play.asked.map(\.node) == [9])
    }

    @Test func `the consumer skips control batches and records before its position`() throws {
        var play = play()
        play.core.assign([(Self.t0, .offset(11))])
        try play.run()
        let marker = RecordBatchBuilder.endTransaction(
            .init(isCommit: true, coordinatorEpoch: 0), producerID: 5, producerEpoch: 0,
            timestamp: 1)
        var view = try RecordBatchView(marker)
        view.stamp(baseOffset: 13)
        try play.answerFetch([Play.batch(at: 10, ["a", "b", "c"]), marker])
        #expect(try values(play.core.take()) == ["11=b", "12=c"])
        #expect(play.core.position(of: Self.t0) == 14)
    }

    @Test func `a read_committed consumer skips the records of aborted transactions`() throws {
        var play = play { $0.isolationLevel = .readCommitted }
        play.core.assign([(Self.t0, .offset(0))])
        try play.run()
        var abort = try RecordBatchView(
            RecordBatchBuilder.endTransaction(
                .init(isCommit: false, coordinatorEpoch: 0), producerID: 7, producerEpoch: 0,
                timestamp: 1))
        abort.stamp(baseOffset: 3)
        try play.answerFetch(
            [
                Play.batch(at: 0, ["kept"]), Play.batch(at: 1, ["dropped"], producer: 7),
                Play.batch(at: 2, ["other"], producer: 8), abort.bytes,
                Play.batch(at: 4, ["again"], producer: 7),
            ], aborted: [(7, 1)])
        #expect(try values(play.core.take()) == ["0=kept", "2=other", "4=again"])
        #expect(play.core.position(of: Self.t0) == 5)
    }

    @Test func `the consumer ignores a truncated batch at the end of a fetch response`() throws {
        var play = play()
        play.core.assign([(Self.t0, .offset(0))])
        try play.run()
        let second = Play.batch(at: 1, ["b"])
        try play.answerFetch([Play.batch(at: 0, ["a"]), second[0..<second.count - 3]])
        #expect(try values(play.core.take()) == ["0=a"])
        #expect(play.core.position(of: Self.t0) == 1)
    }

    @Test func `the consumer returns records before a corrupt batch, then throws and refetches`()
        throws
    {
        var play = play()
        play.core.assign([(Self.t0, .offset(0))])
        try play.run()
        let bytes = Play.batch(at: 1, ["abcdef"])
        bytes.overwrite(UInt8(ascii: "X"), at: bytes.count - 3)
        try play.answerFetch([Play.batch(at: 0, ["a"]), bytes])
        #expect(try values(play.core.take()) == ["0=a"])
        for _ in 0..<3 {
            let error = #expect(throws: ClientError.self) { try play.core.take() }
            #expect(error?.description.contains("offset 1 of t-0 is corrupt") == true)
            try play.pass(.seconds(2))
            try play.answerFetch([bytes])
        }
        try play.pass(.seconds(2))
        try play.answerFetch([Play.batch(at: 1, ["b"])])
        #expect(try values(play.core.take()) == ["1=b"])
    }

    @Test(arguments: [ErrorCode.corruptMessage, .unknownServerError])
    func `a transient fetch error is reported only if it persists`(code: ErrorCode) throws {
        var play = play()
        play.core.assign([(Self.t0, .offset(7))])
        try play.run()
        for _ in 0..<5 {
            try play.answerFetch([], error: code)
            #expect(try play.core.take().isEmpty)
            try play.pass(.milliseconds(1_200))
        }
        for _ in 0..<8 {
            try play.answerFetch([], error: code)
            try play.pass(.milliseconds(1_200))
        }
        let words = "t-0 at offset 7 cannot be read: \(code.name)"
        for _ in 0..<2 {
            #expect(throws: ClientError.refused(code, message: words)) { try play.core.take() }
            try play.answerFetch([], error: code)
            try play.pass(.milliseconds(1_200))
        }
        try play.answerFetch([Play.batch(at: 7, ["a"])])
        #expect(try values(play.core.take()) == ["7=a"])
    }

    @Test func `the consumer reports each authorization failure and resumes once authorized`()
        throws
    {
        var play = play()
        play.core.assign([(Self.t0, .offset(0))])
        try play.run()
        for _ in 0..<2 {
            try play.answerFetch([], error: .topicAuthorizationFailed)
            #expect(throws: ClientError.self) { try play.core.take() }
            #expect(try play.core.take().isEmpty)
            try play.pass(.seconds(1))
        }
        try play.answerFetch([Play.batch(at: 0, ["a"])])
        #expect(try values(play.core.take()) == ["0=a"])
    }

    @Test func `the consumer returns records again after a rewind`() throws {
        var play = play()
        play.core.assign([(Self.t0, .offset(0))])
        try play.run()
        try play.answerFetch([Play.batch(at: 0, ["a", "b", "c"])])
        #expect(try values(play.core.take()).count == 3)
        try play.run()
        play.core.giveBack(from: [Self.t0: 1, Self.t1: 0])
        #expect(play.core.position(of: Self.t0) == 1)
        try play.answerFetch([Play.batch(at: 3, ["d"])])
        #expect(try play.core.take().isEmpty)
        try play.answerFetch([Play.batch(at: 0, ["a", "b", "c"])])
        #expect(try values(play.core.take()) == ["1=b", "2=c"])
    }

    @Test func `the consumer sends no fetch during the broker's throttle time`() throws {
        var play = play()
        play.core.assign([(Self.t0, .offset(0))])
        try play.run()
        try play.answerFetch([Play.batch(at: 0, ["a"])], pause: 5_000)
        try play.pass(.milliseconds(4_900))
        #expect(play.asked.isEmpty)
        try play.pass(.milliseconds(100))
        #expect(play.asked.count == 1)
    }

    @Test func `the consumer stops fetching while its buffer is full`() throws {
        var play = play {
            $0.maxBytes = 150
            $0.partitionMaxBytes = 150
        }
        play.core.assign([(Self.t0, .offset(0))])
        try play.run()
        try play.answerFetch([Play.batch(at: 0, [String(repeating: "x", count: 100)])])
        try play.pass(.seconds(5))
        #expect(play.asked.isEmpty)
        _ = try play.core.take()
        try play.run()
        #expect(play.asked.count == 1)
    }

    @Test func `a paused partition is not fetched until it is resumed`() throws {
        var play = play(leaders: [1, 2])
        play.core.assign([(Self.t0, .offset(0)), (Self.t1, .offset(0))])
        let isPaused = play.core.setPaused(Self.t0, true)
        #expect(isPaused)
        try play.run()
        #expect(play.asked.map(\.node) == [2])
        let isResumed = play.core.setPaused(Self.t0, false)
        #expect(isResumed)
        try play.run()
        #expect(play.asked.map(\.node) == [2, 1])
        let isStrangerPaused = play.core.setPaused(TopicPartition("x", 0), true)
        #expect(!isStrangerPaused)
    }

    @Test func `a seek discards the response of an earlier fetch`() throws {
        var play = play()
        play.core.assign([(Self.t0, .offset(0))])
        try play.run()
        let isMoved = play.core.seek(Self.t0, to: .offset(50))
        #expect(isMoved)
        try play.answerFetch([Play.batch(at: 0, ["old"])])
        #expect(try play.core.take().isEmpty)
        let fetch: FetchRequest = try play.asked[0].request()
        #expect(fetch.topics[0].partitions[0].fetchOffset == 50)
    }

    @Test func `a new assignment discards records fetched for the previous assignment`() throws {
        var play = play()
        play.core.assign([(Self.t0, .offset(50))])
        try play.run()
        try play.answerFetch([Play.batch(at: 50, ["old"])])
        play.core.assign([(Self.t0, .offset(0))])
        try play.answerFetch([Play.batch(at: 51, ["old"])])
        #expect(try play.core.take().isEmpty)
        let fetch: FetchRequest = try play.asked[0].request()
        #expect(fetch.topics[0].partitions[0].fetchOffset == 0)
    }

    @Test func `an out-of-range offset is reset according to auto.offset.reset`() throws {
        var play = play { $0.offsetReset = .earliest }
        play.core.assign([(Self.t0, .offset(99))])
        try play.run()
        try play.answerFetch([], error: .offsetOutOfRange)
        try play.answerOffsets(7)
        #expect(play.core.position(of: Self.t0) == 7)
    }

    @Test func `an out-of-range offset throws when auto.offset.reset is none`() throws {
        var play = play { $0.offsetReset = .none }
        play.core.assign([(Self.t0, .offset(99))])
        try play.run()
        try play.answerFetch([], error: .offsetOutOfRange)
        #expect(throws: ClientError.offsetOutOfRange(Self.t0, offset: 99)) {
            try play.core.take()
        }
        #expect(try play.core.take().isEmpty)
    }

    @Test func `the consumer rewinds to the divergence point after an unclean election`() throws {
        var play = play { $0.offsetReset = .earliest }
        play.core.assign([(Self.t0, .offset(0))])
        try play.run()
        try play.answerFetch([Play.batch(at: 0, ["a", "b", "c"])])
        _ = try play.core.take()
        try play.run()
        try play.answerFetch([], divergingAt: 1)
        #expect(play.core.position(of: Self.t0) == 1)
    }

    @Test func `the consumer refetches buffered records when the log diverges after its position`()
        throws
    {
        var play = play { $0.offsetReset = .earliest }
        play.core.assign([(Self.t0, .offset(0))])
        try play.run()
        try play.answerFetch([Play.batch(at: 0, ["a", "b", "c"])])
        try play.answerFetch([], divergingAt: 2)
        #expect(play.core.position(of: Self.t0) == 0)
        try play.answerFetch([Play.batch(at: 0, ["a", "b"])])
        #expect(try values(play.core.take()) == ["0=a", "1=b"])
    }

    @Test func `the consumer fetches from the new leader after a leader change`() throws {
        var play = play()
        play.core.assign([(Self.t0, .offset(3))])
        try play.run()
        play.cluster.topics["t"] = [2]
        play.cluster.epochs[Self.t0] = 9
        try play.answerFetch([], error: .notLeaderOrFollower)
        try play.pass(.milliseconds(200))
        #expect(play.asked.map(\.node) == [2])
        let fetch: FetchRequest = try play.asked[0].request()
        #expect(fetch.topics[0].partitions[0].currentLeaderEpoch == 9)
    }

    @Test func `each concurrent fetch contains only the partitions that its broker leads`() throws {
        let leaders: [BrokerID] = [1, 2, 3, 1, 2, 3]
        var play = play(leaders: leaders)
        play.core.assign(leaders.indices.map { (TopicPartition("t", Int32($0)), .offset(5)) })
        try play.run()
        #expect(play.asked.map(\.node).sorted() == [1, 2, 3])
        for asked in play.asked {
            let fetch: FetchRequest = try asked.request()
            let wanted = fetch.topics.flatMap(\.partitions).map(\.partition).sorted()
            #expect(wanted.count == 2)
            #expect(wanted.allSatisfy { leaders[Int($0)] == asked.node })
        }
    }

    @Test func `an incremental fetch lists only the partitions that changed`() throws {
        var play = play(leaders: [1, 1])
        play.core.assign([(Self.t0, .offset(5)), (Self.t1, .offset(6))])
        try play.run()
        let full: FetchRequest = try play.asked[0].request()
        #expect(full.sessionID == 0 && full.sessionEpoch == 0)
        #expect(full.topics[0].partitions.map(\.partition).sorted() == [0, 1])
        try play.answerFetch([Play.batch(at: 5, ["a"])], only: 0, session: 77)
        let second: FetchRequest = try play.asked[0].request()
        #expect(second.sessionID == 77 && second.sessionEpoch == 1)
        #expect(second.topics.flatMap(\.partitions).map(\.partition) == [0])
        #expect(second.topics[0].partitions[0].fetchOffset == 6)
        _ = play.core.setPaused(Self.t1, true)
        try play.answerFetch([Play.batch(at: 6, ["b"])], only: 0, session: 77)
        let third: FetchRequest = try play.asked[0].request()
        #expect(third.sessionEpoch == 2)
        #expect(third.forgottenTopicsData.flatMap(\.partitions) == [1])
    }

    @Test func `the consumer starts a new fetch session after FETCH_SESSION_ID_NOT_FOUND`() throws {
        var play = play()
        play.core.assign([(Self.t0, .offset(5))])
        try play.run()
        try play.answerFetch([], session: 77)
        var refusal = FetchResponse()
        refusal.errorCode = .fetchSessionIdNotFound
        play.answer(play.asked.removeFirst(), with: refusal)
        try play.run()
        let again: FetchRequest = try play.asked[0].request()
        #expect(again.sessionID == 0 && again.sessionEpoch == 0)
        #expect(again.topics[0].partitions[0].fetchOffset == 5)
    }

    @Test func `the consumer resumes fetching after a broken connection`() throws {
        var play = play()
        play.core.assign([(Self.t0, .offset(3))])
        try play.run()
        play.breakConnections(to: 1)
        try play.pass(.seconds(1))
        #expect(play.asked.count == 1)
    }
}

extension Play {
    static func batch(
        at offset: Int64, _ values: [String], producer: ProducerID? = nil
    ) -> SharedBytes {
        var options = RecordBatchBuilder.Options()
        if let producer {
            options.producerID = producer
            options.producerEpoch = 0
            options.isTransactional = true
        }
        options.baseOffset = Offset(offset)
        options.partitionLeaderEpoch = 4
        var builder = RecordBatchBuilder(options)
        for value in values {
            builder.append(timestamp: 5, key: nil, value: SharedBytes(utf8: value))
        }
        do { return try builder.finish() } catch { preconditionFailure("cannot encode the batch") }
    }

    mutating func answerOffsets(_ offset: Int64) throws {
        let item = asked.removeFirst()
        let request: ListOffsetsRequest = try item.request()
        var response = ListOffsetsResponse()
        response.topics = request.topics.map { wanted in
            var topic = ListOffsetsResponse.ListOffsetsTopicResponse()
            topic.name = wanted.name
            topic.partitions = wanted.partitions.map { partition in
                var result = ListOffsetsResponse.ListOffsetsPartitionResponse()
                result.partitionIndex = partition.partitionIndex
                result.offset = offset
                return result
            }
            return topic
        }
        answer(item, with: response)
        try run()
    }

    mutating func answerFetch(
        _ batches: [SharedBytes], error: ErrorCode = .none, divergingAt: Int64? = nil,
        aborted: [(producer: Int64, first: Int64)] = [], only: Int32? = nil, session: Int32 = 0,
        preferred: Int32 = -1, pause: Int32 = 0
    ) throws {
        let item = asked.removeFirst()
        let request: FetchRequest = try item.request()
        var response = FetchResponse()
        response.sessionID = session
        response.throttleTimeMs = pause
        response.responses = request.topics.map { wanted in
            var topic = FetchResponse.FetchableTopicResponse()
            topic.topic = wanted.topic
            topic.topicID = wanted.topicID
            let chosen = wanted.partitions.filter { only == nil || $0.partition == only }
            topic.partitions = chosen.map { partition in
                var result = FetchResponse.PartitionData()
                result.partitionIndex = partition.partition
                result.errorCode = error
                result.highWatermark = 100
                result.preferredReadReplica = preferred
                if let divergingAt {
                    result.divergingEpoch.epoch = 1
                    result.divergingEpoch.endOffset = divergingAt
                }
                result.abortedTransactions = aborted.map { entry in
                    var transaction = FetchResponse.AbortedTransaction()
                    transaction.producerID = entry.producer
                    transaction.firstOffset = entry.first
                    return transaction
                }
                var writer = ByteWriter()
                for batch in batches { writer.bytes(batch) }
                result.records = writer.finish()
                return result
            }
            return topic
        }
        answer(item, with: response)
        try run()
    }
}
