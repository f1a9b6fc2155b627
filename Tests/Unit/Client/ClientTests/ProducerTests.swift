import Bytes
import ClientCore
import Model
import Records
import TestSupport
import Testing
import Wire
import WireMessages

@Suite("Producer")
struct ProducerTests {
    static let t0 = TopicPartition("t", 0)

    func makeHarness(
        leaders: [BrokerID] = [1], _ change: (inout ProducerConfiguration) -> Void = { _ in }
    ) -> ClientTestHarness {
        var configuration = ProducerConfiguration()
        configuration.linger = .milliseconds(5)
        change(&configuration)
        var cluster = ClientTestHarness.Cluster()
        cluster.topics["t"] = leaders
        return ClientTestHarness(cluster, producer: configuration)
    }

    @Test func `records sent within the linger time form one batch`() throws {
        var harness = makeHarness()
        for token in 1...3 { _ = try harness.send("t", 0, token: UInt64(token)) }
        try harness.run()
        #expect(harness.pendingRequests.isEmpty)
        try harness.advanceTime(by: .milliseconds(5))
        #expect(harness.pendingRequests.count == 1)
        let batches = try harness.batches(harness.pendingRequests[0])
        #expect(batches.map(\.batch.recordCount) == [3])
        #expect(batches[0].batch.isCRCValid())
        #expect(batches[0].batch.producerID == 7_000)
        #expect(batches[0].batch.baseSequence == 0)
        try harness.respondToProduce(baseOffset: 40)
        #expect(harness.deliveries.map(\.tokens) == [[1, 2, 3]])
        #expect(harness.deliveries[0].outcome == .written(baseOffset: 40, appendTime: .none))
    }

    @Test func `a full batch is sent without lingering`() throws {
        var harness = makeHarness { $0.batchBytes = 1_100 }
        _ = try harness.send("t", 0)
        try harness.advanceTime(by: .milliseconds(10))
        try harness.respondToProduce()
        for _ in 0..<10 { _ = try harness.send("t", 0, value: String(repeating: "x", count: 300)) }
        try harness.run()
        #expect(harness.pendingRequests.count == 3)
        #expect(try harness.batches(harness.pendingRequests[0])[0].batch.sizeInBytes <= 1_100)
    }

    @Test func `a produce request carries one batch for each partition that the broker leads`()
        throws
    {
        var harness = makeHarness(leaders: [1, 2, 1])
        for partition in Int32(0)..<3 { _ = try harness.send("t", partition) }
        try harness.advanceTime(by: .milliseconds(5))
        #expect(harness.pendingRequests.count == 2)
        let byNode = try Dictionary(
            uniqueKeysWithValues: harness.pendingRequests.map {
                ($0.node, try harness.batches($0).map(\.partition))
            })
        #expect(byNode == [1: [0, 2], 2: [1]])
    }

    @Test func `the producer keeps at most five requests in flight per broker`() throws {
        var harness = makeHarness { $0.batchBytes = 100 }
        _ = try harness.send("t", 0)
        try harness.advanceTime(by: .milliseconds(5))
        try harness.respondToProduce()
        for _ in 0..<20 { _ = try harness.send("t", 0, value: String(repeating: "x", count: 60)) }
        try harness.run()
        #expect(harness.pendingRequests.count == 5)
        let sequences = try harness.pendingRequests.map {
            try harness.batches($0)[0].batch.baseSequence
        }
        #expect(sequences == [1, 2, 3, 4, 5])
        try harness.respondToProduce()
        #expect(harness.pendingRequests.count == 5)
    }

    @Test func `failed batches are retried in order with the same sequence numbers`() throws {
        var harness = makeHarness { $0.batchBytes = 100 }
        _ = try harness.send("t", 0, token: 1)
        try harness.advanceTime(by: .milliseconds(5))
        try harness.respondToProduce()
        for token in UInt64(2)...4 {
            _ = try harness.send("t", 0, value: String(repeating: "x", count: 60), token: token)
        }
        try harness.run()
        #expect(harness.pendingRequests.count == 3)
        try harness.respondToProduce(.notEnoughReplicas)
        try harness.respondToProduce(.outOfOrderSequenceNumber)
        try harness.respondToProduce(.outOfOrderSequenceNumber)
        #expect(harness.pendingRequests.isEmpty)
        try harness.advanceTime(by: .milliseconds(150))
        let sequences = try harness.pendingRequests.map {
            try harness.batches($0)[0].batch.baseSequence
        }
        #expect(sequences == [1, 2, 3])
        for offset in Int64(1)...3 { try harness.respondToProduce(baseOffset: offset) }
        #expect(harness.deliveries.map(\.tokens) == [[1], [2], [3], [4]])
        let epochs = harness.deliveries.map(\.outcome)
        #expect(epochs.last == .written(baseOffset: 3, appendTime: .none))
    }

    @Test func `a batch is resent after a disconnect and a duplicate counts as success`() throws {
        var harness = makeHarness()
        _ = try harness.send("t", 0, token: 9)
        try harness.advanceTime(by: .milliseconds(5))
        #expect(harness.pendingRequests.count == 1)
        harness.breakConnections(to: 1)
        try harness.advanceTime(by: .seconds(1))
        #expect(harness.pendingRequests.count == 1)
        #expect(try harness.batches(harness.pendingRequests[0])[0].batch.baseSequence == 0)
        try harness.respondToProduce(.duplicateSequenceNumber)
        #expect(
            harness.deliveries.map(\.outcome) == [.written(baseOffset: .none, appendTime: .none)])
    }

    @Test func `the producer bumps its epoch when the broker has lost its sequence state`() throws {
        var harness = makeHarness { $0.batchBytes = 100 }
        _ = try harness.send("t", 0)
        try harness.advanceTime(by: .milliseconds(5))
        try harness.respondToProduce()
        for token in UInt64(1)...2 {
            _ = try harness.send("t", 0, value: String(repeating: "x", count: 60), token: token)
        }
        try harness.run()
        try harness.respondToProduce(.outOfOrderSequenceNumber)
        // The second batch is still in flight, so the epoch must not be bumped yet.
        try harness.advanceTime(by: .milliseconds(300))
        #expect(harness.pendingRequests.count == 1)
        try harness.respondToProduce(.outOfOrderSequenceNumber)
        try harness.advanceTime(by: .milliseconds(300))
        let batches = try harness.pendingRequests.map { try harness.batches($0)[0].batch }
        #expect(batches.map(\.producerEpoch) == [1, 1])
        #expect(batches.map(\.baseSequence) == [0, 1])
        #expect(batches.allSatisfy { $0.isCRCValid() })
    }

    /// A broker remembers only a producer's latest batches, so a sequence error does not prove that a batch was not
    /// written.
    @Test
    func `OUT_OF_ORDER_SEQUENCE_NUMBER fails a retried batch that may already have been written`()
        throws
    {
        var harness = makeHarness()
        _ = try harness.send("t", 0, token: 9)
        try harness.advanceTime(by: .milliseconds(5))
        harness.breakConnections(to: 1)
        try harness.advanceTime(by: .seconds(1))
        try harness.respondToProduce(.outOfOrderSequenceNumber)
        #expect(
            harness.deliveries.map(\.outcome) == [
                .failed(
                    .rejected(
                        .outOfOrderSequenceNumber,
                        message: "An earlier attempt may have written the batch."))
            ])
        // Later records are still written.
        _ = try harness.send("t", 0, token: 10)
        try harness.advanceTime(by: .milliseconds(5))
        try harness.respondToProduce(baseOffset: 7)
        #expect(harness.deliveries.last?.outcome == .written(baseOffset: 7, appendTime: .none))
    }

    @Test
    func `the producer retries without backoff when an error response identifies the new leader`()
        throws
    {
        var harness = makeHarness()
        _ = try harness.send("t", 0)
        try harness.advanceTime(by: .milliseconds(5))
        let requestCount = harness.metadataCount
        harness.cluster.topics["t"] = [2]
        harness.cluster.epochs[Self.t0] = 1
        let before = harness.now
        try harness.respondToProduce(.notLeaderOrFollower, leader: (2, 1))
        #expect(harness.now == before)
        #expect(harness.pendingRequests.map(\.node) == [2])
        #expect(harness.metadataCount <= requestCount + 1)
        try harness.respondToProduce()
        #expect(harness.deliveries.count == 1)
    }

    @Test func `batches in flight to a hung former leader are resent to the new leader`() throws {
        var harness = makeHarness { $0.batchBytes = 100 }
        _ = try harness.send("t", 0, token: 1)
        try harness.advanceTime(by: .milliseconds(5))
        try harness.respondToProduce()
        for token in UInt64(2)...3 {
            _ = try harness.send("t", 0, value: String(repeating: "x", count: 60), token: token)
        }
        try harness.run()
        let hanging = harness.pendingRequests
        harness.pendingRequests = []
        #expect(hanging.map(\.node) == [1, 1])
        harness.cluster.topics["t"] = [2]
        harness.cluster.epochs[Self.t0] = 1
        try harness.advanceTime(by: .milliseconds(1_500))
        #expect(harness.pendingRequests.map(\.node) == [2, 2])
        #expect(
            try harness.pendingRequests.map { try harness.batches($0)[0].batch.baseSequence } == [
                1, 2,
            ])
        for offset in Int64(1)...2 { try harness.respondToProduce(baseOffset: offset) }
        #expect(harness.deliveries.map(\.tokens) == [[1], [2], [3]])
        // The old leader recovers. Its responses refer to completed batches and are ignored.
        harness.pendingRequests = hanging
        try harness.respondToProduce(.notLeaderOrFollower)
        try harness.respondToProduce(.notLeaderOrFollower)
        try harness.advanceTime(by: .seconds(1))
        #expect(harness.pendingRequests.isEmpty)
        #expect(harness.deliveries.count == 3)
    }

    @Test func `the producer refreshes metadata with backoff until the partition has a leader`()
        throws
    {
        var harness = makeHarness(leaders: [.none])
        _ = try harness.send("t", 0, token: 5)
        try harness.advanceTime(by: .seconds(2))
        #expect(harness.pendingRequests.isEmpty)
        #expect(harness.metadataCount > 5)
        #expect(harness.metadataCount < 40)
        harness.cluster.topics["t"] = [3]
        try harness.advanceTime(by: .seconds(1))
        #expect(harness.pendingRequests.map(\.node) == [3])
    }

    @Test func `a delivery timeout fails the record and reports the last error`() throws {
        var harness = makeHarness { $0.deliveryTimeout = .seconds(10) }
        _ = try harness.send("t", 0, token: 5)
        try harness.advanceTime(by: .milliseconds(5))
        for _ in 0..<200 where harness.deliveries.isEmpty {
            if !harness.pendingRequests.isEmpty { try harness.respondToProduce(.notEnoughReplicas) }
            try harness.advanceTime(by: .milliseconds(100))
        }
        #expect(
            harness.deliveries.map(\.outcome) == [
                .failed(
                    .timedOut(
                        operation: "delivery to t-0", limit: .seconds(10),
                        cause: "NOT_ENOUGH_REPLICAS"))
            ])
    }

    @Test func `a non-retriable produce error fails the record immediately`() throws {
        var harness = makeHarness()
        _ = try harness.send("t", 0)
        try harness.advanceTime(by: .milliseconds(5))
        try harness.respondToProduce(.messageTooLarge)
        #expect(
            harness.deliveries.map(\.outcome) == [
                .failed(.rejected(.messageTooLarge, message: nil))
            ])
    }

    @Test
    func
        `the producer rejects records while its buffer is full and signals when space is available`()
        throws
    {
        var harness = makeHarness { $0.bufferBytes = 500 }
        let value = String(repeating: "x", count: 300)
        #expect(try harness.send("t", 0, value: value) == .appended)
        #expect(try harness.send("t", 0, value: value) == .bufferFull)
        try harness.advanceTime(by: .milliseconds(5))
        try harness.respondToProduce()
        #expect(harness.notifications == ["bufferAvailable"])
        #expect(try harness.send("t", 0, value: value) == .appended)
    }

    @Test func `the producer rejects a record larger than max.request.size`() throws {
        var harness = makeHarness { $0.requestBytesMax = 1_000 }
        #expect(throws: ClientError.self) {
            try harness.send("t", 0, value: String(repeating: "x", count: 1_000))
        }
    }

    @Test func `the producer rejects a record for a nonexistent partition`() throws {
        var harness = makeHarness()
        _ = try harness.send("t", 5)
        try harness.advanceTime(by: .milliseconds(50))
        #expect(
            harness.deliveries.map(\.outcome) == [
                .failed(.unknownPartition(TopicPartition("t", 5), partitionCount: 1))
            ])
        #expect(throws: ClientError.unknownPartition(TopicPartition("t", 6), partitionCount: 1)) {
            try harness.send("t", 6)
        }
    }

    @Test func `a record for an unknown topic fails after max.block.ms`() throws {
        var harness = makeHarness { $0.blockMax = .seconds(3) }
        _ = try harness.send("nowhere", nil)
        try harness.advanceTime(by: .seconds(2))
        #expect(harness.deliveries.isEmpty)
        try harness.advanceTime(by: .seconds(2))
        #expect(
            harness.deliveries.map(\.outcome) == [
                .failed(
                    .timedOut(
                        operation: "fetching metadata for topic nowhere", limit: .seconds(3),
                        cause: "UNKNOWN_TOPIC_OR_PARTITION"))
            ])
    }

    @Test func `flush skips the linger time and completes when earlier records are acknowledged`()
        throws
    {
        var harness = makeHarness { $0.linger = .seconds(100) }
        _ = try harness.send("t", 0)
        try harness.advanceTime(by: .seconds(1))
        #expect(harness.pendingRequests.isEmpty)
        harness.core.flush()
        try harness.run()
        #expect(harness.pendingRequests.count == 1)
        #expect(harness.notifications.isEmpty)
        _ = try harness.send("t", 0)
        try harness.respondToProduce()
        #expect(harness.notifications == ["flushed"])
    }

    @Test func `with acks 0 a record completes when it is sent and no response is expected`() throws
    {
        var harness = makeHarness { $0.acks = .none }
        _ = try harness.send("t", 0, token: 3)
        try harness.advanceTime(by: .milliseconds(5))
        #expect(try harness.pendingRequests[0].request(ProduceRequest.self).acks == 0)
        #expect(harness.deliveries.map(\.tokens) == [[3]])
        #expect(try harness.batches(harness.pendingRequests[0])[0].batch.hasProducerID == false)
        try harness.advanceTime(by: .seconds(100))
        #expect(harness.open.count > 0, "the connection must not time out")
    }

    @Test func `the producer falls back to topic names for brokers without topic IDs`() throws {
        var harness = makeHarness()
        harness.cluster.versions = [.produce: 3...9, .metadata: 4...9]
        _ = try harness.send("t", 0)
        try harness.advanceTime(by: .milliseconds(5))
        #expect(harness.pendingRequests[0].header.requestApiVersion == 9)
        try harness.respondToProduce()
        #expect(harness.deliveries.count == 1)
    }

    @Test(arguments: [ErrorCode.messageTooLarge, .recordListTooLarge])
    func `an oversized batch is split in order and keeps its sequence numbers`(code: ErrorCode)
        throws
    {
        var harness = makeHarness()
        for token in UInt64(1)...5 { _ = try harness.send("t", 0, value: "\(token)", token: token) }
        try harness.advanceTime(by: .milliseconds(5))
        try harness.respondToProduce(code)
        try harness.respondToProduce(baseOffset: 10)
        try harness.respondToProduce(.messageTooLarge)
        let batches = try harness.pendingRequests.map { try harness.batches($0)[0].batch }
        #expect(batches.map(\.baseSequence) == [2, 3])
        #expect(batches.map(\.recordCount) == [1, 2])
        #expect(batches.allSatisfy { $0.isCRCValid() })
        try harness.respondToProduce(baseOffset: 12)
        try harness.respondToProduce(baseOffset: 13)
        #expect(harness.deliveries.map(\.tokens) == [[1, 2], [3], [4, 5]])
        #expect(harness.deliveries.last?.outcome == .written(baseOffset: 13, appendTime: .none))
    }

    @Test
    func
        `after the producer splits an oversized batch, it resends later batches after both halves`()
        throws
    {
        var harness = makeHarness { $0.batchBytes = 220 }
        _ = try harness.send("t", 0)
        try harness.advanceTime(by: .milliseconds(5))
        try harness.respondToProduce()
        for token in UInt64(1)...4 {
            _ = try harness.send("t", 0, value: String(repeating: "x", count: 50), token: token)
        }
        try harness.advanceTime(by: .milliseconds(5))
        #expect(
            try harness.pendingRequests.map { try harness.batches($0)[0].batch.recordCount } == [
                2, 2,
            ])
        try harness.respondToProduce(.messageTooLarge)
        try harness.respondToProduce(.outOfOrderSequenceNumber)
        try harness.advanceTime(by: .milliseconds(300))
        let sequences = try harness.pendingRequests.map {
            try harness.batches($0)[0].batch.baseSequence
        }
        #expect(sequences == [1, 2, 3])
    }

    @Test func `the producer handles a topic that is recreated with fewer partitions`() throws {
        var harness = makeHarness(leaders: [1, 1, 1, 1])
        _ = try harness.send("t", 3, token: 1)
        try harness.advanceTime(by: .milliseconds(5))
        harness.cluster.topics["t"] = [1, 1]
        try harness.respondToProduce(.unknownTopicOrPartition)
        try harness.advanceTime(by: .milliseconds(500))
        #expect(harness.deliveries.isEmpty, "the metadata may come from a lagging broker")
        #expect(harness.metadataCount < 10)
        try harness.advanceTime(by: .seconds(1))
        let unknownPartition = ClientError.unknownPartition(
            TopicPartition("t", 3), partitionCount: 2)
        #expect(harness.deliveries.map(\.outcome) == [.failed(unknownPartition)])
        for key in 0..<20 { _ = try harness.send("t", nil, key: "\(key)") }
        for _ in 0..<20 { _ = try harness.send("t", nil) }
        try harness.advanceTime(by: .milliseconds(5))
        #expect(
            try harness.batches(harness.pendingRequests[0]).map(\.partition).sorted() == [0, 1])
        #expect(throws: unknownPartition) { try harness.send("t", 3) }
    }

    @Test func `the producer requests metadata again for a topic that was unauthorized`() throws {
        var harness = makeHarness()
        harness.cluster.topicErrors["u"] = .topicAuthorizationFailed
        _ = try harness.send("u", 0)
        try harness.advanceTime(by: .milliseconds(50))
        let rejection = ClientError.rejected(.topicAuthorizationFailed, message: nil)
        #expect(harness.deliveries.map(\.outcome) == [.failed(rejection)])
        harness.cluster.topics["u"] = [1]
        _ = try harness.send("u", 0)
        try harness.advanceTime(by: .milliseconds(200))
        #expect(harness.pendingRequests.count == 1)
    }

    @Test
    func `a fatal InitProducerId error fails queued records, and a later send retries the request`()
        throws
    {
        var harness = makeHarness()
        harness.cluster.initProducerIDError = .clusterAuthorizationFailed
        _ = try harness.send("t", 0)
        try harness.advanceTime(by: .milliseconds(5))
        let rejection = ClientError.rejected(
            .clusterAuthorizationFailed,
            message: "InitProducerId failed: CLUSTER_AUTHORIZATION_FAILED")
        #expect(harness.deliveries.map(\.outcome) == [.failed(rejection)])
        harness.cluster.initProducerIDError = .none
        _ = try harness.send("t", 0)
        try harness.advanceTime(by: .milliseconds(200))
        #expect(harness.pendingRequests.count == 1)
    }

    @Test func `a record fails at its delivery timeout even while its request is in flight`() throws
    {
        var harness = makeHarness { $0.deliveryTimeout = .seconds(3) }
        _ = try harness.send("t", 0, token: 5)
        try harness.advanceTime(by: .seconds(2))
        #expect(harness.deliveries.isEmpty)
        try harness.advanceTime(by: .seconds(1))
        #expect(
            harness.deliveries.map(\.outcome) == [
                .failed(
                    .timedOut(
                        operation: "delivery to t-0", limit: .seconds(3),
                        cause: "no response arrived, so the batch may have been written"))
            ])
        try harness.respondToProduce()
        #expect(harness.deliveries.count == 1)
    }

    @Test func `the producer sends no request during the broker's throttle time`() throws {
        var configuration = ClientTestHarness.configuration
        configuration.requestTimeout = .seconds(1)
        var cluster = ClientTestHarness.Cluster()
        cluster.topics["t"] = [1]
        var harness = ClientTestHarness(
            cluster, configuration: configuration, producer: ProducerConfiguration())
        for _ in 0..<2 {
            _ = try harness.send("t", 0)
            try harness.advanceTime(by: .milliseconds(5))
        }
        try harness.respondToProduce(throttleTimeMs: 10_000)
        _ = try harness.send("t", 0)
        // The broker does not read the in-flight request either, so its timeout is extended.
        try harness.advanceTime(by: .milliseconds(9_900))
        #expect(harness.pendingRequests.count == 1)
        #expect(harness.open.values.filter { $0 == 1 }.count == 1)
        try harness.advanceTime(by: .milliseconds(100))
        #expect(harness.pendingRequests.count == 2)
    }

    @Test func `closing the producer fails all pending records`() throws {
        var harness = makeHarness()
        _ = try harness.send("t", 0, token: 1)
        _ = try harness.send("u", nil, token: 2)
        try harness.advanceTime(by: .milliseconds(5))
        harness.core.close(now: harness.now)
        try harness.run()
        #expect(harness.deliveries.map(\.outcome) == [.failed(.closed), .failed(.closed)])
        #expect(throws: ClientError.closed) { try harness.send("t", 0) }
        #expect(harness.core.nextDeadline(now: harness.now) == .distantFuture)
    }
}
