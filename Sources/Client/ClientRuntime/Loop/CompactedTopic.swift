public import Bytes
public import ClientCore
public import Model
internal import Ports
public import Telemetry
internal import WireMessages

/// A compacted topic in which a service keeps its state. This type creates the topic, reads it from the beginning,
/// keeps reading new records, and writes to it. It corresponds to Kafka's `KafkaBasedLog`, and is confined to one event
/// loop.
///
///     let topic = CompactedTopic(InternalTopic("state", partitionCount: 1, replicationFactor: 3), …)
///     topic.start(receive: { key, value, offset in … }, then: { error in … })
///     topic.write([(key, value)]) { error in topic.readToEnd { error in … } }
///
/// The service receives only committed records, so `readToEnd` also waits for open transactions to end.
///
/// All operations fail in the following cases, and the property `deletion` holds the error:
///
/// - The topic has been deleted. If a new topic with the same name is created, the failure is permanent.
/// - A truncation has removed records that the service has already received, and the service has not set the
///   `discardState` callback. This failure is permanent.
public final class CompactedTopic {
    public typealias Completion = (ClientError?) -> Void
    /// The receiver of records. A null key is passed as an empty key.
    public typealias Receiver = (_ key: SharedBytes, _ value: SharedBytes?, Offset) -> Void

    /// A call of `readToEnd` that has not completed.
    private struct PendingRead {
        let deadline: Instant
        let then: Completion
        /// The offsets to reach, or nil while they are being looked up.
        var ends: [TopicPartition: Offset]?
        var lastFailure: ClientError?
    }

    /// The timeout of `readToEnd`. It exceeds the default transaction timeout.
    private static let readTimeout = Duration.seconds(80)
    private static let retryBackoff = Duration.milliseconds(200)
    /// The interval at which a pending read looks up the end offsets again, because a truncation can lower them.
    private static let endOffsetsRefreshInterval = Duration.seconds(1)

    /// Called after a log truncation has removed records that the service has already received, for example in the
    /// failback of a cluster mirror. The service must discard its in-memory state, and then receives all records of the
    /// topic again.
    public var discardState: (() -> Void)?

    private let topic: InternalTopic
    private let client: ClientConfiguration
    private let runtime: ClientRuntime
    private let log: Log
    private let transactionalID: Identifier?
    private let admin: LoopAdmin
    private lazy var consumer = makeConsumer()
    private var producer: LoopProducer?
    private var receive: Receiver = { _, _, _ in }
    private var reads: [Int: PendingRead] = [:]
    private var readCount = 0
    private var partitionCount = 0
    private var isCheckScheduled = false
    /// The message of the fatal error that has made this `CompactedTopic` unusable, or nil if there was no such error.
    /// Recreating the topic is always fatal. A truncation of the topic is fatal unless `discardState` is set.
    private var invalidation: String?
    private var isClosed = false

    /// - Parameter transactionalID: If it is set, each write is a transaction, and only the instance that last called
    ///   `claimWriteAccess` can write.
    public init(
        _ topic: InternalTopic, client: ClientConfiguration, runtime: ClientRuntime, log: Log,
        transactionalID: Identifier? = nil
    ) {
        (self.topic, self.client, self.runtime, self.log) = (topic, client, runtime, log)
        self.transactionalID = transactionalID
        admin = LoopAdmin(client, runtime: runtime, attemptTimeout: .seconds(5))
    }

    private var loop: any EventLoop { runtime.loop }

    /// The error with which operations fail after the topic was deleted, recreated or truncated. Nil if the original
    /// topic still exists and has all records that this reader has received.
    public var deletion: ClientError? {
        let message = invalidation ?? (consumer.isDeleted(topic.name) ? deletionMessage : nil)
        return message.map { .rejected(.unknownTopicOrPartition, message: $0) }
    }

    private var deletionMessage: String {
        "The internal topic \(topic.name) was deleted while it was in use. \(topic.deletionRemedy)"
    }

    /// Closes the connections and fails the pending reads and writes.
    public func close() {
        isClosed = true
        admin.close()
        consumer.close()
        producer.take()?.close()
        for id in reads.keys.sorted() { reads.removeValue(forKey: id)?.then(deletion ?? .closed) }
    }

    // MARK: Opening

    /// Creates the topic if necessary, and passes all existing and future records to `receive`. `then` runs after the
    /// existing records. Transient failures are retried until this object is closed.
    public func start(receive: @escaping Receiver, then: @escaping Completion) {
        self.receive = receive
        open { [self] error in
            guard let error, error.isTransient, !isClosed else { return then(error) }
            log.write(.warn, "internalTopicUnavailable", peer: topic.name.text, ["cause": error])
            loop.scheduleTimer(at: loop.now + Self.retryBackoff) {
                self.start(receive: receive, then: then)
            }
        }
    }

    private func open(then: @escaping Completion) {
        listPartitions { [self] result in
            switch result {
            case .failure(.rejected(.unknownTopicOrPartition, _)): create(then: then)
            case .failure(let error): then(error)
            case .success(let partitions):
                readCleanupPolicy { [self] policy in
                    if let error = policy.error { return then(error) }
                    if let problem = topic.problem(
                        partitionCount: partitions.count, cleanupPolicy: policy.value ?? nil)
                    {
                        return then(.rejected(.invalidConfig, message: problem))
                    }
                    guard topic.isReadLazily else { return readToEnd(then: then) }
                    assign(partitions)
                    then(nil)
                }
            }
        }
    }

    private func create(then: @escaping Completion) {
        guard topic.isCreatedAutomatically else {
            let message =
                "Topic \(topic.name) does not exist. Create it with cleanup.policy=compact."
            return then(.rejected(.invalidConfig, message: message))
        }
        admin.createTopic(topic.newTopic) { [self] result in
            if let error = result.error { return then(error) }
            loop.scheduleTimer(at: loop.now + .milliseconds(50)) { self.open(then: then) }
        }
    }

    private func listPartitions(then: @escaping LoopAdmin.Completion<[TopicPartition]>) {
        admin.metadata(of: [topic.name]) { [name = topic.name] result in
            then(
                result.flatMap { $0.topic(name) }.flatMap { found in
                    let code: ErrorCode = found.partitions.isEmpty ? .leaderNotAvailable : .none
                    return code.result(found.partitions.map { TopicPartition(name, $0.partition) })
                })
        }
    }

    /// Fetches the topic's `cleanup.policy`. The result is nil if the client is not authorized to read it.
    private func readCleanupPolicy(then: @escaping LoopAdmin.Completion<String?>) {
        let resource = DescribeConfigsRequest.DescribeConfigsResource(
            resourceType: 2, resourceName: topic.name, configurationKeys: ["cleanup.policy"])
        admin.send(DescribeConfigsRequest(resources: [resource])) { result in
            then(
                result.flatMap { response in
                    guard let found = response.message.results.first,
                        found.errorCode != .topicAuthorizationFailed
                    else { return .success(nil) }
                    let policy = found.configs.first { $0.name == "cleanup.policy" }?.value
                    return found.errorCode.result(policy, message: found.errorMessage)
                })
        }
    }
}

// MARK: - Reading

extension CompactedTopic {
    /// Calls `then` once all records that were written before this call have been received.
    public func readToEnd(then: @escaping Completion) {
        if let error = deletion ?? (isClosed ? .closed : nil) { return then(error) }
        readCount += 1
        reads[readCount] = PendingRead(deadline: loop.now + Self.readTimeout, then: then)
        lookUpEnds(for: readCount)
        checkReads()
    }

    private func lookUpEnds(for id: Int) {
        guard reads[id] != nil else { return }
        let retryOrFail = { [self] (error: ClientError) in
            guard error.isTransient else { return reads.removeValue(forKey: id)?.then(error) ?? () }
            reads[id]?.lastFailure = error
            loop.scheduleTimer(at: loop.now + Self.retryBackoff) { self.lookUpEnds(for: id) }
        }
        listPartitions { [self] result in
            guard let partitions = result.value else { return retryOrFail(result.error ?? .closed) }
            assign(partitions)
            admin.sendToLeaders(.endOffsets(of: partitions)) { [self] result in
                if let error = result.error
                    ?? partitions.compactMap({ result.value?[$0]?.error }).first
                {
                    return retryOrFail(error)
                }
                let ends = result.value?.compactMapValues { $0.value?.offset } ?? [:]
                let earlier = reads[id]?.ends ?? [:]
                reads[id]?.ends = ends.merging(earlier, uniquingKeysWith: min)
                checkReads()
                guard reads[id] != nil else { return }
                loop.scheduleTimer(at: loop.now + Self.endOffsetsRefreshInterval) {
                    self.lookUpEnds(for: id)
                }
            }
        }
    }

    private func makeConsumer() -> LoopConsumer {
        var settings = ConsumerConfiguration()
        (settings.offsetReset, settings.isolationLevel) = (.earliest, .readCommitted)
        settings.allowsAutoTopicCreation = false
        let consumer = LoopConsumer(client, consumer: settings, runtime: runtime) { [weak self] in
            self?.handle($0)
        }
        consumer.onRecords = { [weak self] in self?.receiveRecords() }
        return consumer
    }

    private func handle(_ notice: ConsumerNotice) {
        guard !isClosed else { return }
        if case .recordsLost(_, let expected, let actual) = notice, actual < expected {
            return handleTruncation(notice)
        }
        // If the topic was recreated, make all further operations fail. The service that uses this object has built its
        // state from the old topic's records, and the new topic's records do not continue that state.
        if case .topicRecreated = notice { invalidation = deletionMessage }
        guard let deletion else { return log.error("internalTopicRecordsLost", ["cause": notice]) }
        log.error("internalTopicDeleted", ["cause": deletion])
        if invalidation != nil { close() }
    }

    private func handleTruncation(_ notice: ConsumerNotice) {
        guard let discardState else {
            log.error("internalTopicRecordsLost", ["cause": notice])
            invalidation =
                "The internal topic \(topic.name) was truncated while it was in use, for example by a failback or "
                + "an unclean leader election. Restart this process, so that it reads the topic again."
            return close()
        }
        log.warn("internalTopicReloading", ["cause": notice])
        for partition in consumer.assignment { consumer.seek(partition, to: .reset(.earliest)) }
        discardState()
    }

    private func assign(_ partitions: [TopicPartition]) {
        guard partitions.count > partitionCount else { return }
        partitionCount = partitions.count
        consumer.assign(partitions.map { ($0, .current) })
    }

    private func receiveRecords() {
        do throws(ClientError) {
            while case let chunks = try consumer.take(), !chunks.isEmpty { try deliver(chunks) }
        } catch .closed {
            // `close` has failed the pending reads.
        } catch {
            log.write(.error, "internalTopicReadFailed", peer: topic.name.text, ["cause": error])
        }
        checkReads()
    }

    /// Passes records to the receiver. If a batch is corrupt, the consumer is rewound, so that no record is skipped.
    private func deliver(_ chunks: [FetchedChunk]) throws(ClientError) {
        for (index, chunk) in chunks.enumerated() {
            var next = chunk.firstOffset
            do throws(ClientError) {
                try chunk.forEachRecord { record in
                    receive(record.key ?? .empty, record.value, record.offset)
                    next = record.offset + 1
                }
            } catch {
                consumer.rewind(chunks[index...], from: next)
                throw error
            }
        }
    }

    /// Completes the reads that have reached their offsets. A timer repeats the check, because the consumer reports no
    /// event when it finds the position of an empty partition.
    private func checkReads() {
        for (id, read) in reads.sorted(by: { $0.key < $1.key }) {
            let isDone = read.ends?.allSatisfy {
                (consumer.position(of: $0.key) ?? .zero) >= $0.value
            }
            guard isDone == true || deletion != nil || loop.now >= read.deadline else { continue }
            let timeout = ClientError.timedOut(
                operation: "reading \(topic.name)", limit: Self.readTimeout,
                cause: read.lastFailure?.description)
            reads.removeValue(forKey: id)?.then(deletion ?? (isDone == true ? nil : timeout))
        }
        guard !reads.isEmpty, !isCheckScheduled else { return }
        isCheckScheduled = true
        loop.scheduleTimer(at: loop.now + .milliseconds(50)) { [self] in
            isCheckScheduled = false
            receiveRecords()
        }
    }
}

// MARK: - Writing

extension CompactedTopic {
    /// Fences all other writers with the same transactional ID. A transactional writer must call this method before its
    /// first write and after every failed write. Without a transactional ID, this method does nothing.
    public func claimWriteAccess(then: @escaping Completion) {
        guard deletion == nil, transactionalID != nil, producer == nil, !isClosed else {
            return then(deletion)
        }
        startProducer().perform(.initialize) { self.finishWrite($0, then) }
    }

    /// Appends records. A nil value is a tombstone. After an error, the records may or may not be in the topic. A
    /// transactional writer must wait for each write to complete before it starts the next write.
    public func write(
        _ entries: [(key: SharedBytes, value: SharedBytes?)], then: @escaping Completion
    ) {
        guard deletion == nil, !entries.isEmpty else { return then(deletion) }
        guard !isClosed, transactionalID == nil || producer != nil else { return then(.closed) }
        let producer = producer ?? startProducer()
        let records = entries.map { ProducerRecord(topic: topic.name, key: $0, value: $1) }
        if transactionalID == nil {
            producer.send(records) { self.finishWrite($0, then) }
        } else {
            producer.sendInTransaction(records) { self.finishWrite($0, then) }
        }
    }

    private func startProducer() -> LoopProducer {
        var settings = ProducerConfiguration()
        (settings.linger, settings.transactionalID) = (.zero, transactionalID)
        if transactionalID != nil {
            // The transaction of a writer that dies blocks all readers until it is fenced or times out.
            (settings.transactionTimeout, settings.blockMax) = (.seconds(10), .seconds(10))
        }
        let started = LoopProducer(client, producer: settings, runtime: runtime)
        producer = started
        return started
    }

    private func finishWrite(_ error: ClientError?, _ then: Completion) {
        if error != nil, transactionalID != nil { producer.take()?.close() }
        then(error.map { deletion ?? $0 })
    }
}
