import Bytes
import ClientCore
import Model
import Records
import TestSupport
import Testing
import Wire
import WireMessages

/// A transactional producer whose coordinators are on node 3, and whose topic `t` is led by node 1.
private struct TransactionalClient {
    var harness: ClientTestHarness
    private var operationCount: UInt64 = 0

    init(version: Int16) throws {
        var settings = ProducerConfiguration()
        settings.transactionalID = "tx"
        settings.linger = .seconds(100)
        settings.blockMax = .seconds(20)
        harness = ClientTestHarness(
            .init(topics: ["t": [1]], transactionVersion: version), producer: settings)
        try perform(.initialize)
        try findCoordinator(keyType: 1)
        try #require(result == .some(nil))
        try harness.core.beginTransaction()
    }

    /// The result of the last operation: nil while it is pending, and `.some(nil)` after success.
    var result: ClientError?? { harness.transactionResults[operationCount] }
    var pendingAPIs: [ApiKey] { harness.pendingRequests.map(\.header.apiKey) }

    mutating func perform(_ operation: TransactionOperation) throws {
        operationCount += 1
        harness.core.perform(operation, operationID: operationCount, now: harness.now)
        try harness.run()
    }

    mutating func send() throws {
        _ = try harness.send("t", 0)
        try harness.run()
    }

    /// Responds to the oldest pending request, and returns it with its version.
    @discardableResult
    mutating func respond<Request: RequestMessage>(
        to type: Request.Type, _ response: Request.Response
    ) throws -> (request: Request, version: Int16) {
        try #require(pendingAPIs.first == Request.apiKey)
        let item = harness.pendingRequests.removeFirst()
        harness.respond(to: item, with: response)
        try harness.run()
        return (try item.request(), item.header.requestApiVersion)
    }

    mutating func findCoordinator(keyType: Int8, node: Int32 = 3) throws {
        var response = FindCoordinatorResponse()
        response.coordinators = [.init()]
        response.coordinators[0].nodeID = node
        response.coordinators[0].host = "h"
        response.coordinators[0].port = 9000 + node
        let sent = try respond(to: FindCoordinatorRequest.self, response)
        #expect(sent.request.keyType == keyType)
        try harness.advanceTime(by: .milliseconds(200))
    }

    mutating func addPartition(_ code: ErrorCode = .none) throws {
        var response = AddPartitionsToTxnResponse()
        response.resultsByTopicV3AndBelow = [.init()]
        response.resultsByTopicV3AndBelow[0].resultsByPartition = [.init()]
        response.resultsByTopicV3AndBelow[0].resultsByPartition[0].partitionErrorCode =
            code.rawValue
        try respond(to: AddPartitionsToTxnRequest.self, response)
    }

    @discardableResult
    mutating func commitOffsets(_ code: ErrorCode = .none) throws -> (
        request: TxnOffsetCommitRequest, version: Int16
    ) {
        var response = TxnOffsetCommitResponse()
        response.topics = [.init()]
        response.topics[0].partitions = [.init()]
        response.topics[0].partitions[0].errorCode = code
        return try respond(to: TxnOffsetCommitRequest.self, response)
    }

    @discardableResult
    mutating func end(_ code: ErrorCode = .none) throws -> (request: EndTxnRequest, version: Int16)
    {
        var response = EndTxnResponse()
        response.errorCode = code
        response.producerID = 7_000
        response.producerEpoch = 1
        return try respond(to: EndTxnRequest.self, response)
    }

    /// Starts a commit and returns the header of the batch that it flushes.
    mutating func flushedBatch() throws -> RecordBatchView {
        try perform(.commit)
        return try harness.batches(try #require(harness.pendingRequests.first))[0].batch
    }

    var isAbortable: Bool { if case .transactionAbortable?? = result { true } else { false } }
    var isFatal: Bool { if case .transactionFatal?? = result { true } else { false } }
    var isRejected: Bool { if case .invalidTransactionState?? = result { true } else { false } }
}

private let offsets = TransactionOperation.sendOffsets(
    [TopicPartition("in", 0): CommittedOffset(Offset(5))],
    ConsumerGroupMetadata(groupID: "g", memberID: "m", epoch: 4))

struct TransactionTests {
    @Test func `version 1 adds a partition before it produces, and keeps its sequences`() throws {
        var client = try TransactionalClient(version: 1)
        try client.send()
        try client.perform(.commit)
        #expect(client.pendingAPIs == [.addPartitionsToTxn])
        try client.addPartition(.concurrentTransactions)
        try client.harness.advanceTime(by: .milliseconds(20))
        try client.addPartition()
        #expect(client.harness.pendingRequests.map(\.header.requestApiVersion) == [11])
        try client.harness.respondToProduce()
        let end = try client.end()
        #expect(end.version == 4 && end.request.committed && client.result == .some(nil))
        try client.harness.core.beginTransaction()
        try client.send()
        try client.addPartition()
        #expect(try client.flushedBatch().baseSequence == 1)
    }

    @Test func `version 2 produces directly, and adopts the epoch from EndTxn`() throws {
        var client = try TransactionalClient(version: 2)
        try client.send()
        #expect(try client.flushedBatch().isTransactional && client.pendingAPIs == [.produce])
        try client.harness.respondToProduce()
        #expect(try client.end().version == 5)
        try client.harness.core.beginTransaction()
        try client.send()
        let batch = try client.flushedBatch()
        #expect(batch.producerEpoch == 1 && batch.baseSequence == 0)
    }

    @Test(arguments: [1, 2] as [Int16])
    func `offsets carry the group metadata, and a stale member must abort`(version: Int16) throws {
        var client = try TransactionalClient(version: version)
        try client.perform(offsets)
        if version == 1 { try client.respond(to: AddOffsetsToTxnRequest.self, .init()) }
        try client.findCoordinator(keyType: 0)
        let sent = try client.commitOffsets(.illegalGeneration)
        #expect(sent.version == version + 3 && sent.request.memberID == "m")
        #expect(sent.request.generationIDOrMemberEpoch == 4 && client.isAbortable)
        try client.perform(.abort)
        #expect(try !client.end().request.committed && client.result == .some(nil))
    }

    @Test func `a failed batch prevents the commit, and the abort restarts the sequences`() throws {
        var client = try TransactionalClient(version: 1)
        try client.send()
        try client.addPartition()
        try client.perform(.commit)
        try client.harness.respondToProduce(.invalidRecord)
        #expect(client.isAbortable && client.pendingAPIs.isEmpty)
        #expect(throws: ClientError.self) { try client.send() }
        client.harness.cluster.producerID = 7_001
        try client.perform(.abort)
        try client.end()
        try client.harness.core.beginTransaction()
        try client.send()
        try client.addPartition()
        let batch = try client.flushedBatch()
        #expect(batch.producerID == ProducerID(7_001) && batch.baseSequence == 0)
    }

    @Test func `an abort fails unsent records, and an empty transaction sends nothing`() throws {
        var client = try TransactionalClient(version: 2)
        try client.perform(.commit)
        #expect(client.result == .some(nil) && client.pendingAPIs.isEmpty)
        try client.harness.core.beginTransaction()
        try client.send()
        try client.perform(.abort)
        #expect(client.harness.deliveries.map(\.outcome) == [.failed(.transactionAborted)])
        #expect(client.pendingAPIs == [.endTxn])
    }

    @Test func `a fenced producer fails every later operation`() throws {
        var client = try TransactionalClient(version: 2)
        try client.send()
        try client.perform(.commit)
        try client.harness.respondToProduce()
        try client.end(.producerFenced)
        #expect(client.isFatal)
        try client.perform(.abort)
        #expect(client.isFatal && client.pendingAPIs.isEmpty)
    }

    @Test func `a commit that timed out cannot be aborted, and resumes at a new coordinator`()
        throws
    {
        var client = try TransactionalClient(version: 2)
        try client.send()
        try client.perform(.commit)
        try client.harness.respondToProduce()
        try client.harness.advanceTime(by: .seconds(21))
        guard case .timedOut?? = client.result else { throw ClientError.closed }
        try client.perform(.abort)
        #expect(client.isRejected)
        try client.perform(.commit)
        client.harness.pendingRequests.removeAll { $0.node == 3 }
        while client.pendingAPIs.first == .findCoordinator {
            try client.findCoordinator(keyType: 1, node: 2)
        }
        #expect(client.harness.pendingRequests.first?.node == 2)
        try client.end()
        #expect(client.result == .some(nil))
    }
}
