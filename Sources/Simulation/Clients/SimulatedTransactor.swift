internal import Bytes
internal import Client
public import Model
internal import Ports
internal import Records
internal import Wire
internal import WireMessages

/// A transactional producer that repeatedly writes one record to each of some partitions and then commits or aborts. It
/// builds its requests directly and supports both transaction protocols (KIP-98 and KIP-890).
public final class SimulatedTransactor: @unchecked Sendable {
    // SAFETY: The whole simulation runs on a single thread.

    /// The backoff before a retry.
    static let pause = Duration.milliseconds(100)
    static let answerMax = Duration.seconds(3)

    /// The destination of a request.
    private enum Place: Hashable {
        case coordinator
        case leader(Int32)
    }

    private struct Turn {
        let name: String
        let isCommit: Bool
        let partitions: [Int32]
        func text(_ partition: Int32) -> String { "\(name)/\(partition)" }
    }

    let id: Identifier
    private let host: SimulatedClientHost
    private let topic: Identifier
    private let partitionCount: Int32
    private let book: TransactionBook
    private let timeline: Timeline
    /// True if the producer uses the `transaction.version` 2 protocol, which bumps the epoch after every transaction.
    private let raisesEpoch: Bool
    private var random: PRNG
    private var driver: ClientDriver?
    private var nodes: [Place: BrokerID] = [:]
    private var producerID: Int64 = -1
    private var epoch: Int16 = -1
    private var sequences: [Int32: Int32] = [:]
    private var turn: Turn?
    /// The incarnation number, which distinguishes producers that share a transactional id.
    private let life: Int
    private var turnCount = 0
    private var isFinishing = false
    /// True once the producer has committed its final transaction, which spans all partitions.
    public private(set) var isDone = false

    public init(
        on host: SimulatedClientHost, id: Identifier, life: Int, _ workload: Workload,
        raisesEpoch: Bool, book: TransactionBook, timeline: Timeline
    ) {
        self.host = host
        self.id = id
        self.life = life
        topic = workload.topic
        partitionCount = workload.partitionCount
        self.raisesEpoch = raisesEpoch
        self.book = book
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
            giveUp()
        }
    }

    /// Tells the producer to commit one final transaction that spans all partitions, and then to stop.
    public func finish() { isFinishing = true }

    // MARK: Transaction lifecycle

    private func begin() {
        var request = InitProducerIdRequest()
        request.transactionalID = id
        request.transactionTimeoutMs = 10_000
        ask(request, in: 5, of: .coordinator, \.errorCode) { [self] error, answer in
            guard error == .none else { return failed("begin", error) }
            producerID = answer.producerID
            epoch = answer.producerEpoch
            sequences = [:]
            open()
        }
    }

    private func open() {
        turnCount += 1
        let all = Array(0..<partitionCount)
        let some = all.filter { _ in Int.random(in: 0...1, using: &random) == 0 }
        let next = Turn(
            name: "\(id)/\(life)/\(turnCount)",
            isCommit: isFinishing || Int.random(in: 0...2, using: &random) > 0,
            partitions: isFinishing || some.isEmpty ? all : some)
        turn = next
        book.began(next.name, next.partitions.map(next.text))
        guard !raisesEpoch else { return write(next, 0) }
        var topic = AddPartitionsToTxnRequest.AddPartitionsToTxnTopic()
        topic.name = self.topic
        topic.partitions = next.partitions
        var request = AddPartitionsToTxnRequest()
        request.v3AndBelowTransactionalID = id
        request.v3AndBelowProducerID = producerID
        request.v3AndBelowProducerEpoch = epoch
        request.v3AndBelowTopics = [topic]
        ask(request, in: 3, of: .coordinator) { answer in
            let codes = answer.resultsByTopicV3AndBelow.flatMap(\.resultsByPartition)
            return codes.map { ErrorCode(rawValue: $0.partitionErrorCode) }.first { $0 != .none }
                ?? .none
        } then: { [self] error, _ in
            guard error == .none else { return failed("add partitions", error) }
            write(next, 0)
        }
    }

    /// Writes to the transaction's partitions sequentially, starting at `index`.
    private func write(_ turn: Turn, _ index: Int) {
        guard index < turn.partitions.count else { return end(turn) }
        let partition = turn.partitions[index]
        var data = ProduceRequest.PartitionProduceData()
        data.index = partition
        data.records = batch(turn.text(partition), sequence: sequences[partition] ?? 0)
        var topic = ProduceRequest.TopicProduceData()
        topic.name = self.topic
        topic.partitionData = [data]
        var request = ProduceRequest()
        request.transactionalID = id
        request.acks = -1
        request.timeoutMs = 2_000
        request.topicData = [topic]
        ask(request, in: raisesEpoch ? 12 : 11, of: .leader(partition)) { answer in
            answer.responses.first?.partitionResponses.first?.errorCode ?? .unknownServerError
        } then: { [self] error, _ in
            guard error == .none else { return failed("write \(turn.text(partition))", error) }
            sequences[partition, default: 0] += 1
            write(turn, index + 1)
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

    private func end(_ turn: Turn) {
        if turn.isCommit { book.commitAsked(turn.name) }
        var request = EndTxnRequest()
        request.transactionalID = id
        request.producerID = producerID
        request.producerEpoch = epoch
        request.committed = turn.isCommit
        ask(request, in: raisesEpoch ? 5 : 4, of: .coordinator, \.errorCode) {
            [self] error, answer in
            guard error == .none else { return failed("end", error) }
            book.ended(turn.name, isCommit: turn.isCommit)
            self.turn = nil
            if raisesEpoch {
                producerID = answer.producerID
                epoch = answer.producerEpoch
                sequences = [:]
            }
            isDone = isFinishing && turn.partitions.count == Int(partitionCount) && turn.isCommit
            if !isDone { open() }
        }
    }

    /// Abandons the transaction and reinitializes the producer, because it was fenced or the transaction timed out.
    private func failed(_ what: String, _ error: ErrorCode) {
        timeline.add("\(id)/\(life) fails to \(what): \(error.name)")
        giveUp()
        later { $0.begin() }
    }

    private func giveUp() {
        if let turn { book.abandoned(turn.name) }
        turn = nil
    }

    // MARK: Requests

    private func later(_ body: @escaping (SimulatedTransactor) -> Void) {
        let loop = host.runtime.loop
        loop.arm(at: loop.now + Self.pause) { [weak self] in
            guard let self, self.driver != nil else { return }
            body(self)
        }
    }

    /// Sends `request` and retries on retriable errors. The destination is looked up again before each retry.
    private func ask<Request: RequestMessage>(
        _ request: Request, in version: Int16, of place: Place,
        _ code: @escaping (Request.Response) -> ErrorCode,
        then: @escaping (ErrorCode, Request.Response) -> Void
    ) {
        guard let node = nodes[place] else {
            find(place) { $0.ask(request, in: version, of: place, code, then: then) }
            return
        }
        call(request, version, .node(node)) { [self] answer in
            if let answer, !Self.isPassing(code(answer)) {
                then(code(answer), answer)
                return
            }
            nodes[place] = nil
            later { $0.ask(request, in: version, of: place, code, then: then) }
        }
    }

    private func call<Request: RequestMessage>(
        _ request: Request, _ version: Int16, _ destination: Destination,
        _ done: @escaping (Request.Response?) -> Void
    ) {
        driver?.call(
            OutgoingRequest(request, versions: version...version), to: destination,
            within: Self.answerMax
        ) { [weak self] result in
            guard self?.driver != nil else { return }
            guard case .success(let answer) = result else { return done(nil) }
            do {
                var reader = ByteReader(answer.body)
                done(try Request.Response(from: &reader, version: answer.version))
            } catch {
                preconditionFailure("cannot decode the \(Request.apiKey) response: \(error)")
            }
        }
    }

    private func find(_ place: Place, _ then: @escaping (SimulatedTransactor) -> Void) {
        let found: (BrokerID) -> Void = { [self] node in
            if node != .none { nodes[place] = node }
            later(then)
        }
        switch place {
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
            call(request, 9, .any) { answer in
                let told = answer?.topics.first?.partitions.first { $0.partitionIndex == partition }
                found(BrokerID(told?.leaderID ?? -1))
            }
        }
    }

    private static func isPassing(_ code: ErrorCode) -> Bool {
        let passing: Set<ErrorCode> = [
            .concurrentTransactions, .coordinatorLoadInProgress, .coordinatorNotAvailable,
            .notCoordinator, .notLeaderOrFollower, .notEnoughReplicas,
            .notEnoughReplicasAfterAppend, .requestTimedOut, .unknownTopicOrPartition,
            .kafkaStorageError,
        ]
        return passing.contains(code)
    }
}
