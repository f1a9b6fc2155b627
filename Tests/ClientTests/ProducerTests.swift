import Bytes
import Client
import Model
import Records
import TestSupport
import Testing
import Wire
import WireMessages

@Suite("Producer")
struct ProducerTests {
    static let t0 = TopicPartition("t", 0)

    func play(
        leaders: [BrokerID] = [1], _ change: (inout ProducerConfiguration) -> Void = { _ in }
    ) -> Play {
        var configuration = ProducerConfiguration()
        configuration.linger = .milliseconds(5)
        change(&configuration)
        var cluster = Play.Cluster()
        cluster.topics["t"] = leaders
        return Play(cluster, producer: configuration)
    }

    @Test func `records sent within the linger time form one batch`() throws {
        var play = play()
        for token in 1...3 { _ = try play.send("t", 0, token: UInt64(token)) }
        try play.run()
        #expect(play.asked.isEmpty)
        try play.pass(.milliseconds(5))
        #expect(play.asked.count == 1)
        let batches = try play.batches(play.asked[0])
        #expect(batches.map(\.batch.recordCount) == [3])
        #expect(batches[0].batch.isCRCValid())
        #expect(batches[0].batch.producerID == 7_000)
        #expect(batches[0].batch.baseSequence == 0)
        try play.answerProduce(baseOffset: 40)
        #expect(play.deliveries.map(\.tokens) == [[1, 2, 3]])
        #expect(play.deliveries[0].outcome == .written(baseOffset: 40, appendTime: .none))
    }

    @Test func `a full batch is sent without lingering`() throws {
        var play = play { $0.batchBytes = 1_100 }
        _ = try play.send("t", 0)
        try play.pass(.milliseconds(10))
        try play.answerProduce()
        for _ in 0..<10 { _ = try play.send("t", 0, value: String(repeating: "x", count: 300)) }
        try play.run()
        #expect(play.asked.count == 3)
        #expect(try play.batches(play.asked[0])[0].batch.sizeInBytes <= 1_100)
    }

    @Test func `a produce request carries one batch for each partition that the broker leads`()
        throws
    {
        var play = play(leaders: [1, 2, 1])
        for partition in Int32(0)..<3 { _ = try play.send("t", partition) }
        try play.pass(.milliseconds(5))
        #expect(play.asked.count == 2)
        let byNode = try Dictionary(
            uniqueKeysWithValues: play.asked.map {
                ($0.node, try play.batches($0).map(\.partition))
            })
        #expect(byNode == [1: [0, 2], 2: [1]])
    }

    @Test func `the producer keeps at most five requests in flight per broker`() throws {
        var play = play { $0.batchBytes = 100 }
        _ = try play.send("t", 0)
        try play.pass(.milliseconds(5))
        try play.answerProduce()
        for _ in 0..<20 { _ = try play.send("t", 0, value: String(repeating: "x", count: 60)) }
        try play.run()
        #expect(play.asked.count == 5)
        let sequences = try play.asked.map { try play.batches($0)[0].batch.baseSequence }
        #expect(sequences == [1, 2, 3, 4, 5])
        try play.answerProduce()
        #expect(play.asked.count == 5)
    }

    @Test func `failed batches are retried in order with the same sequence numbers`() throws {
        var play = play { $0.batchBytes = 100 }
        _ = try play.send("t", 0, token: 1)
        try play.pass(.milliseconds(5))
        try play.answerProduce()
        for token in UInt64(2)...4 {
            _ = try play.send("t", 0, value: String(repeating: "x", count: 60), token: token)
        }
        try play.run()
        #expect(play.asked.count == 3)
        try play.answerProduce(.notEnoughReplicas)
        try play.answerProduce(.outOfOrderSequenceNumber)
        try play.answerProduce(.outOfOrderSequenceNumber)
        #expect(play.asked.isEmpty)
        try play.pass(.milliseconds(150))
        let sequences = try play.asked.map { try play.batches($0)[0].batch.baseSequence }
        #expect(sequences == [1, 2, 3])
        for offset in Int64(1)...3 { try play.answerProduce(baseOffset: offset) }
        #expect(play.deliveries.map(\.tokens) == [[1], [2], [3], [4]])
        let epochs = play.deliveries.map(\.outcome)
        #expect(epochs.last == .written(baseOffset: 3, appendTime: .none))
    }

    @Test func `a batch is resent after a disconnect and a duplicate counts as success`() throws {
        var play = play()
        _ = try play.send("t", 0, token: 9)
        try play.pass(.milliseconds(5))
        #expect(play.asked.count == 1)
        play.breakConnections(to: 1)
        try play.pass(.seconds(1))
        #expect(play.asked.count == 1)
        #expect(try play.batches(play.asked[0])[0].batch.baseSequence == 0)
        try play.answerProduce(.duplicateSequenceNumber)
        #expect(play.deliveries.map(\.outcome) == [.written(baseOffset: .none, appendTime: .none)])
    }

    @Test func `the producer bumps its epoch when the broker has lost its sequence state`() throws {
        var play = play { $0.batchBytes = 100 }
        _ = try play.send("t", 0)
        try play.pass(.milliseconds(5))
        try play.answerProduce()
        for token in UInt64(1)...2 {
            _ = try play.send("t", 0, value: String(repeating: "x", count: 60), token: token)
        }
        try play.run()
        try play.answerProduce(.outOfOrderSequenceNumber)
        // The second batch is still in flight, so the epoch must not be bumped yet.
        try play.pass(.milliseconds(300))
        #expect(play.asked.count == 1)
        try play.answerProduce(.outOfOrderSequenceNumber)
        try play.pass(.milliseconds(300))
        let batches = try play.asked.map { try play.batches($0)[0].batch }
        #expect(batches.map(\.producerEpoch) == [1, 1])
        #expect(batches.map(\.baseSequence) == [0, 1])
        #expect(batches.allSatisfy { $0.isCRCValid() })
    }

    /// Brokers do not keep the sequence numbers of all batches that they have written.
    @Test func `a sequence error fails a batch that an earlier attempt may have written`() throws {
        var play = play()
        _ = try play.send("t", 0, token: 9)
        try play.pass(.milliseconds(5))
        play.breakConnections(to: 1)
        try play.pass(.seconds(1))
        try play.answerProduce(.outOfOrderSequenceNumber)
        #expect(
            play.deliveries.map(\.outcome) == [
                .failed(
                    .refused(
                        .outOfOrderSequenceNumber,
                        message: "An earlier attempt may have written the batch."))
            ])
        // Later records are still written.
        _ = try play.send("t", 0, token: 10)
        try play.pass(.milliseconds(5))
        try play.answerProduce(baseOffset: 7)
        #expect(play.deliveries.last?.outcome == .written(baseOffset: 7, appendTime: .none))
    }

    @Test func `the producer retries without backoff at the leader named in the error response`()
        throws
    {
        var play = play()
        _ = try play.send("t", 0)
        try play.pass(.milliseconds(5))
        let questions = play.metadataCount
        play.cluster.topics["t"] = [2]
        play.cluster.epochs[Self.t0] = 1
        let before = play.now
        try play.answerProduce(.notLeaderOrFollower, leader: (2, 1))
        #expect(play.now == before)
        #expect(play.asked.map(\.node) == [2])
        #expect(play.metadataCount <= questions + 1)
        try play.answerProduce()
        #expect(play.deliveries.count == 1)
    }

    @Test func `batches in flight to a hung former leader are resent to the new leader`() throws {
        var play = play { $0.batchBytes = 100 }
        _ = try play.send("t", 0, token: 1)
        try play.pass(.milliseconds(5))
        try play.answerProduce()
        for token in UInt64(2)...3 {
            _ = try play.send("t", 0, value: String(repeating: "x", count: 60), token: token)
        }
        try play.run()
        let hanging = play.asked
        play.asked = []
        #expect(hanging.map(\.node) == [1, 1])
        play.cluster.topics["t"] = [2]
        play.cluster.epochs[Self.t0] = 1
        try play.pass(.milliseconds(1_500))
        #expect(play.asked.map(\.node) == [2, 2])
        #expect(try play.asked.map { try play.batches($0)[0].batch.baseSequence } == [1, 2])
        for offset in Int64(1)...2 { try play.answerProduce(baseOffset: offset) }
        #expect(play.deliveries.map(\.tokens) == [[1], [2], [3]])
        // The old leader recovers. Its responses refer to completed batches and are ignored.
        play.asked = hanging
        try play.answerProduce(.notLeaderOrFollower)
        try play.answerProduce(.notLeaderOrFollower)
        try play.pass(.seconds(1))
        #expect(play.asked.isEmpty)
        #expect(play.deliveries.count == 3)
    }

    @Test func `the producer refreshes metadata with backoff until the partition has a leader`()
        throws
    {
        var play = play(leaders: [.none])
        _ = try play.send("t", 0, token: 5)
        try play.pass(.seconds(2))
        #expect(play.asked.isEmpty)
        #expect(play.metadataCount > 5)
        #expect(play.metadataCount < 40)
        play.cluster.topics["t"] = [3]
        try play.pass(.seconds(1))
        #expect(play.asked.map(\.node) == [3])
    }

    @Test func `a delivery timeout fails the record and reports the last error`() throws {
        var play = play { $0.deliveryTimeout = .seconds(10) }
        _ = try play.send("t", 0, token: 5)
        try play.pass(.milliseconds(5))
        for _ in 0..<200 where play.deliveries.isEmpty {
            if !play.asked.isEmpty { try play.answerProduce(.notEnoughReplicas) }
            try play.pass(.milliseconds(100))
        }
        #expect(
            play.deliveries.map(\.outcome) == [
                .failed(
                    .timedOut(
                        operation: "delivery to t-0", limit: .seconds(10),
                        cause: "NOT_ENOUGH_REPLICAS"))
            ])
    }

    @Test func `a non-retriable produce error fails the record immediately`() throws {
        var play = play()
        _ = try play.send("t", 0)
        try play.pass(.milliseconds(5))
        try play.answerProduce(.messageTooLarge)
        #expect(
            play.deliveries.map(\.outcome) == [.failed(.refused(.messageTooLarge, message: nil))])
    }

    @Test func `a full buffer rejects records and signals when it has space again`() throws {
        var play = play { $0.bufferBytes = 500 }
        let value = String(repeating: "x", count: 300)
        #expect(try play.send("t", 0, value: value) == .taken)
        #expect(try play.send("t", 0, value: value) == .bufferFull)
        try play.pass(.milliseconds(5))
        try play.answerProduce()
        #expect(play.notes == ["bufferAvailable"])
        #expect(try play.send("t", 0, value: value) == .taken)
    }

    @Test func `the producer rejects a record larger than max.request.size`() throws {
        var play = play { $0.requestBytesMax = 1_000 }
        #expect(throws: ClientError.self) {
            try play.send("t", 0, value: String(repeating: "x", count: 1_000))
        }
    }

    @Test func `the producer rejects a record for a nonexistent partition`() throws {
        var play = play()
        _ = try play.send("t", 5)
        try play.pass(.milliseconds(50))
        #expect(
            play.deliveries.map(\.outcome) == [
                .failed(.unknownPartition(TopicPartition("t", 5), partitionCount: 1))
            ])
        #expect(throws: ClientError.unknownPartition(TopicPartition("t", 6), partitionCount: 1)) {
            try play.send("t", 6)
        }
    }

    @Test func `a record for an unknown topic fails after max.block.ms`() throws {
        var play = play { $0.blockMax = .seconds(3) }
        _ = try play.send("nowhere", nil)
        try play.pass(.seconds(2))
        #expect(play.deliveries.isEmpty)
        try play.pass(.seconds(2))
        #expect(
            play.deliveries.map(\.outcome) == [
                .failed(
                    .timedOut(
                        operation: "fetching metadata for topic nowhere", limit: .seconds(3),
                        cause: "UNKNOWN_TOPIC_OR_PARTITION"))
            ])
    }

    @Test func `flush skips the linger time and completes when earlier records are acknowledged`()
        throws
    {
        var play = play { $0.linger = .seconds(100) }
        _ = try play.send("t", 0)
        try play.pass(.seconds(1))
        #expect(play.asked.isEmpty)
        play.core.flush()
        try play.run()
        #expect(play.asked.count == 1)
        #expect(play.notes.isEmpty)
        _ = try play.send("t", 0)
        try play.answerProduce()
        #expect(play.notes == ["flushed"])
    }

    @Test func `with acks 0 a record completes when it is sent and no response is expected`() throws
    {
        var play = play { $0.acks = .none }
        _ = try play.send("t", 0, token: 3)
        try play.pass(.milliseconds(5))
        #expect(try play.asked[0].request(ProduceRequest.self).acks == 0)
        #expect(play.deliveries.map(\.tokens) == [[3]])
        #expect(try play.batches(play.asked[0])[0].batch.hasProducerID == false)
        try play.pass(.seconds(100))
        #expect(play.open.count > 0, "the connection must not time out")
    }

    @Test func `the producer falls back to topic names for brokers without topic IDs`() throws {
        var play = play()
        play.cluster.versions = [.produce: 3...9, .metadata: 4...9]
        _ = try play.send("t", 0)
        try play.pass(.milliseconds(5))
        #expect(play.asked[0].header.requestApiVersion == 9)
        try play.answerProduce()
        #expect(play.deliveries.count == 1)
    }

    @Test func `an oversized batch is split in order and keeps its sequence numbers`()
        throws
    {
        var play = play()
        for token in UInt64(1)...5 { _ = try play.send("t", 0, value: "\(token)", token: token) }
        try play.pass(.milliseconds(5))
        try play.answerProduce(.messageTooLarge)
        try play.answerProduce(baseOffset: 10)
        try play.answerProduce(.messageTooLarge)
        let batches = try play.asked.map { try play.batches($0)[0].batch }
        #expect(batches.map(\.baseSequence) == [2, 3])
        #expect(batches.map(\.recordCount) == [1, 2])
        #expect(batches.allSatisfy { $0.isCRCValid() })
        try play.answerProduce(baseOffset: 12)
        try play.answerProduce(baseOffset: 13)
        #expect(play.deliveries.map(\.tokens) == [[1, 2], [3], [4, 5]])
        #expect(play.deliveries.last?.outcome == .written(baseOffset: 13, appendTime: .none))
    }

    @Test func `batches that follow a split batch are resent after both halves`() throws {
        var play = play { $0.batchBytes = 220 }
        _ = try play.send("t", 0)
        try play.pass(.milliseconds(5))
        try play.answerProduce()
        for token in UInt64(1)...4 {
            _ = try play.send("t", 0, value: String(repeating: "x", count: 50), token: token)
        }
        try play.pass(.milliseconds(5))
        #expect(try play.asked.map { try play.batches($0)[0].batch.recordCount } == [2, 2])
        try play.answerProduce(.messageTooLarge)
        try play.answerProduce(.outOfOrderSequenceNumber)
        try play.pass(.milliseconds(300))
        let sequences = try play.asked.map { try play.batches($0)[0].batch.baseSequence }
        #expect(sequences == [1, 2, 3])
    }

    @Test func `the producer adapts when a topic is recreated with fewer partitions`() throws {
        var play = play(leaders: [1, 1, 1, 1])
        _ = try play.send("t", 3, token: 1)
        try play.pass(.milliseconds(5))
        play.cluster.topics["t"] = [1, 1]
        try play.answerProduce(.unknownTopicOrPartition)
        try play.pass(.milliseconds(500))
        #expect(play.deliveries.isEmpty, "the metadata may come from a lagging broker")
        #expect(play.metadataCount < 10)
        try play.pass(.seconds(1))
        let gone = ClientError.unknownPartition(TopicPartition("t", 3), partitionCount: 2)
        #expect(play.deliveries.map(\.outcome) == [.failed(gone)])
        for key in 0..<20 { _ = try play.send("t", nil, key: "\(key)") }
        for _ in 0..<20 { _ = try play.send("t", nil) }
        try play.pass(.milliseconds(5))
        #expect(try play.batches(play.asked[0]).map(\.partition).sorted() == [0, 1])
        #expect(throws: gone) { try play.send("t", 3) }
    }

    @Test func `the producer requests metadata again for a topic that was unauthorized`() throws {
        var play = play()
        play.cluster.refusals["u"] = .topicAuthorizationFailed
        _ = try play.send("u", 0)
        try play.pass(.milliseconds(50))
        let refused = ClientError.refused(.topicAuthorizationFailed, message: nil)
        #expect(play.deliveries.map(\.outcome) == [.failed(refused)])
        play.cluster.topics["u"] = [1]
        _ = try play.send("u", 0)
        try play.pass(.milliseconds(200))
        #expect(play.asked.count == 1)
    }

    @Test func `a fatal InitProducerId error fails waiting records and later records retry it`()
        throws
    {
        var play = play()
        play.cluster.producerRefusal = .clusterAuthorizationFailed
        _ = try play.send("t", 0)
        try play.pass(.milliseconds(5))
        let refused = ClientError.refused(
            .clusterAuthorizationFailed,
            message: "InitProducerId failed: CLUSTER_AUTHORIZATION_FAILED")
        #expect(play.deliveries.map(\.outcome) == [.failed(refused)])
        play.cluster.producerRefusal = .none
        _ = try play.send("t", 0)
        try play.pass(.milliseconds(200))
        #expect(play.asked.count == 1)
    }

    @Test func `a record fails at its delivery timeout even while its request is in flight`() throws
    {
        var play = play { $0.deliveryTimeout = .seconds(3) }
        _ = try play.send("t", 0, token: 5)
        try play.pass(.seconds(2))
        #expect(play.deliveries.isEmpty)
        try play.pass(.seconds(1))
        #expect(
            play.deliveries.map(\.outcome) == [
                .failed(
                    .timedOut(
                        operation: "delivery to t-0", limit: .seconds(3),
                        cause: "no response arrived, so the batch may have been written"))
            ])
        try play.answerProduce()
        #expect(play.deliveries.count == 1)
    }

    @Test func `the producer sends no request during the broker's throttle time`() throws {
        var configuration = Play.configuration
        configuration.requestTimeout = .seconds(1)
        var cluster = Play.Cluster()
        cluster.topics["t"] = [1]
        var play = Play(cluster, configuration: configuration, producer: ProducerConfiguration())
        for _ in 0..<2 {
            _ = try play.send("t", 0)
            try play.pass(.milliseconds(5))
        }
        try play.answerProduce(pause: 10_000)
        _ = try play.send("t", 0)
        // The broker does not read the in-flight request either, so its timeout is extended.
        try play.pass(.milliseconds(9_900))
        #expect(play.asked.count == 1)
        #expect(play.open.values.filter { $0 == 1 }.count == 1)
        try play.pass(.milliseconds(100))
        #expect(play.asked.count == 2)
    }

    @Test func `closing the producer fails all pending records`() throws {
        var play = play()
        _ = try play.send("t", 0, token: 1)
        _ = try play.send("u", nil, token: 2)
        try play.pass(.milliseconds(5))
        play.core.close(now: play.now)
        try play.run()
        #expect(play.deliveries.map(\.outcome) == [.failed(.closed), .failed(.closed)])
        #expect(throws: ClientError.closed) { try play.send("t", 0) }
        #expect(play.core.nextDeadline(now: play.now) == .distantFuture)
    }
}
