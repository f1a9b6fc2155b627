internal import Bytes
internal import Client
public import Model
internal import Ports
internal import Records
internal import Wire
internal import WireMessages

/// A transactional producer that repeatedly writes one record to each of some partitions and then commits or aborts. It
/// builds its requests directly and supports both transaction protocols (KIP-98 and KIP-890).
public final class SimulatedTransactionalProducer: @unchecked Sendable {
    // SAFETY: The whole simulation runs on a single thread.

    /// The backoff before a retry.
    static let retryBackoff = Duration.milliseconds(100)
    static let requestTimeout = Duration.seconds(3)

    /// The destination of a request.
    private enum Target: Hashable {
        case coordinator
        case leader(Int32)
    }

    private struct PlannedTransaction {
        let name: String
        let isCommit: Bool
        let partitions: [Int32]
        func text(_ partition: Int32) -> String { "\(name)/\(partition)" }
    }

    let id: Identifier
    private let host: SimulatedClientHost
    private let topic: Identifier
    private let partitionCount: Int32
    private let history: TransactionHistory
    private let timeline: Timeline
    /// True if the producer uses the `transaction.version` 2 protocol, which bumps the epoch after every transaction.
    private let usesTransactionV2: Bool
    private var random: PRNG
    private var driver: ClientDriver?
    private var nodes: [Target: BrokerID] = [:]
    private var producerID: Int64 = -1
    private var epoch: Int16 = -1
    private var sequences: [Int32: Int32] = [:]
    private var transaction: PlannedTransaction?
    /// The incarnation number, which distinguishes producers that share a transactional id.
    private let incarnation: Int
    private var transactionCount = 0
    private var isFinishing = false
    /// True once the producer has committed its final transaction, which spans all partitions.
    public private(set) var isDone = false

    public init(
        on host: SimulatedClientHost, id: Identifier, incarnation: Int, _ workload: Workload,
        usesTransactionV2: Bool, history: TransactionHistory, timeline: Timeline
    ) {
        self.host = host
        self.id = id
        self.incarnation = incarnation
        topic = workload.topic
        partitionCount = workload.partitionCount
        self.usesTransactionV2 = usesTransactionV2
        self.history = history
        self.timeline = timeline
        random = PRNG(seed: host.runtime.entropy.next())
    }

    public func start() {
        host.run { [self] in
            driver = ClientDriver(host.configuration, runtime: host.runtime)
            begin()
        }
    }

    /// Stops the producer abruptly and abandons its open transaction.
    public func crash() {
        host.run { [self] in
            driver?.close()
            driver = nil
            abandonTransaction()
        }
    }

    /// Tells the producer to commit one final transaction that spans all partitions, and then to stop.
    public func finish() { isFinishing = true }

    // MARK: Transaction lifecycle

    private func begin() {
        var request = InitProducerIdRequest()
        request.transactionalID = id
        request.transactionTimeoutMs = 10_000
        sendWithRetries(request, in: 5, of: .coordinator, \.errorCode) { [self] error, response in
            guard error == .none else { return failed("begin", error) }
            producerID = response.producerID
            epoch = response.producerEpoch
            sequences = [:]
            open()
        }
    }

    private func open() {
        transactionCount += 1
        let all = Array(0..<partitionCount)
        let some = all.filter { _ in Int.random(in: 0...1, using: &random) == 0 }
        let next = PlannedTransaction(
            name: "\(id)/\(incarnation)/\(transactionCount)",
            isCommit: isFinishing || Int.random(in: 0...2, using: &random) > 0,
            partitions: isFinishing || some.isEmpty ? all : some)
        transaction = next
        history.began(next.name, next.partitions.map(next.text))
        guard !usesTransactionV2 else { return write(next, 0) }
        var topic = AddPartitionsToTxnRequest.AddPartitionsToTxnTopic()
        topic.name = self.topic
        topic.partitions = next.partitions
        var request = AddPartitionsToTxnRequest()
        request.v3AndBelowTransactionalID = id
        request.v3AndBelowProducerID = producerID
        request.v3AndBelowProducerEpoch = epoch
        request.v3AndBelowTopics = [topic]
        sendWithRetries(request, in: 3, of: .coordinator) { response in
            let codes = response.resultsByTopicV3AndBelow.flatMap(\.resultsByPartition)
            return codes.map { ErrorCode(rawValue: $0.partitionErrorCode) }.first { $0 != .none }
                ?? .none
        } then: { [self] error, _ in
            guard error == .none else { return failed("add partitions", error) }
            write(next, 0)
        }
    }

    /// Writes to the transaction's partitions sequentially, starting at `index`.
    private func write(_ transaction: PlannedTransaction, _ index: Int) {
        guard index < transaction.partitions.count else { return end(transaction) }
        let partition = transaction.partitions[index]
        var data = ProduceRequest.PartitionProduceData()
        data.index = partition
        data.records = batch(transaction.text(partition), sequence: sequences[partition] ?? 0)
        var topic = ProduceRequest.TopicProduceData()
        topic.name = self.topic
        topic.partitionData = [data]
        var request = ProduceRequest()
        request.transactionalID = id
        request.acks = -1
        request.timeoutMs = 2_000
        request.topicData = [topic]
        sendWithRetries(request, in: usesTransactionV2 ? 12 : 11, of: .leader(partition)) {
            response in
            response.responses.first?.partitionResponses.first?.errorCode ?? .unknownServerError
        } then: { [self] error, _ in
            guard error == .none else {
                return failed("write \(transaction.text(partition))", error)
            }
            sequences[partition, default: 0] += 1
            write(transaction, index + 1)
        }
    }

    private func batch(_ text: String, sequence: Int32) -> SharedBytes {
        var options = RecordBatchBuilder.Options()
        options.isTransactional = true
        options.producerID = ProducerID(producerID)
        options.producerEpoch = epoch
        options.baseSequence = sequence
        var builder = RecordBatchBuilder(options)
        builder.append(
            timestamp: host.runtime.loop.wallTime, key: nil, value: SharedBytes(utf8: text))
        do { return try builder.finish() } catch {
            preconditionFailure("cannot build an uncompressed batch: \(error)")
        }
    }

    private func end(_ transaction: PlannedTransaction) {
        if transaction.isCommit { history.commitRequested(transaction.name) }
        var request = EndTxnRequest()
        request.transactionalID = id
        request.producerID = producerID
        request.producerEpoch = epoch
        request.committed = transaction.isCommit
        sendWithRetries(request, in: usesTransactionV2 ? 5 : 4, of: .coordinator, \.errorCode) {
            [self] error, response in
            guard error == .none else { return failed("end", error) }
            history.ended(transaction.name, isCommit: transaction.isCommit)
            self.transaction = nil
            if usesTransactionV2 {
                producerID = response.producerID
                epoch = response.producerEpoch
                sequences = [:]
            }
            isDone =
                isFinishing && transaction.partitions.count == Int(partitionCount)
                && transaction.isCommit
            if !isDone { open() }
        }
    }

    /// Abandons the transaction and reinitializes the producer, because it was fenced or the transaction timed out.
    private func failed(_ what: String, _ error: ErrorCode) {
        timeline.add("\(id)/\(incarnation) fails to \(what): \(error.name)")
        abandonTransaction()
        schedule { $0.begin() }
    }

    private func abandonTransaction() {
        if let transaction { history.abandoned(transaction.name) }
        transaction = nil
    }

    // MARK: Requests

    private func schedule(_ body: @escaping (SimulatedTransactionalProducer) -> Void) {
        let loop = host.runtime.loop
        loop.scheduleTimer(at: loop.now + Self.retryBackoff) { [weak self] in
            guard let self, self.driver != nil else { return }
            body(self)
        }
    }

    /// Sends `request` and retries on retriable errors. The destination is looked up again before each retry.
    private func sendWithRetries<Request: RequestMessage>(
        _ request: Request, in version: Int16, of target: Target,
        _ code: @escaping (Request.Response) -> ErrorCode,
        then: @escaping (ErrorCode, Request.Response) -> Void
    ) {
        guard let node = nodes[target] else {
            findDestination(target) {
                $0.sendWithRetries(request, in: version, of: target, code, then: then)
            }
            return
        }
        call(request, version, .node(node)) { [self] response in
            if let response, !Self.isRetriable(code(response)) {
                then(code(response), response)
                return
            }
            nodes[target] = nil
            schedule { $0.sendWithRetries(request, in: version, of: target, code, then: then) }
        }
    }

    private func call<Request: RequestMessage>(
        _ request: Request, _ version: Int16, _ destination: RequestDestination,
        _ done: @escaping (Request.Response?) -> Void
    ) {
        driver?.call(
            OutgoingRequest(request, versions: version...version), to: destination,
            within: Self.requestTimeout
        ) { [weak self] result in
            guard self?.driver != nil else { return }
            guard case .success(let response) = result else { return done(nil) }
            do {
                var reader = ByteReader(response.body)
                done(try Request.Response(from: &reader, version: response.version))
            } catch {
                preconditionFailure("cannot decode the \(Request.apiKey) response: \(error)")
            }
        }
    }

    private func findDestination(
        _ target: Target, _ then: @escaping (SimulatedTransactionalProducer) -> Void
    ) {
        let found: (BrokerID) -> Void = { [self] node in
            if node != .none { nodes[target] = node }
            schedule(then)
        }
        switch target {
        case .coordinator:
            var request = FindCoordinatorRequest()
            request.keyType = 1
            request.coordinatorKeys = [id]
            call(request, 4, .any) { found(BrokerID($0?.coordinators.first?.nodeID ?? -1)) }
        case .leader(let partition):
            var topic = MetadataRequest.MetadataRequestTopic()
            topic.name = self.topic
            var request = MetadataRequest()
            request.topics = [topic]
            call(request, 9, .any) { response in
                let partitionResult = response?.topics.first?.partitions.first {
                    $0.partitionIndex == partition
                }
                found(BrokerID(partitionResult?.leaderID ?? -1))
            }
        }
    }

    private static func isRetriable(_ code: ErrorCode) -> Bool {
        let retriable: Set<ErrorCode> = [
            .concurrentTransactions, .coordinatorLoadInProgress, .coordinatorNotAvailable,
            .notCoordinator, .notLeaderOrFollower, .notEnoughReplicas,
            .notEnoughReplicasAfterAppend, .requestTimedOut, .unknownTopicOrPartition,
            .kafkaStorageError,
        ]
        return retriable.contains(code)
    }
}
