internal import Bytes
internal import ClientRuntime
internal import Model
internal import Ports
internal import Records
internal import Serialization
internal import StreamsCore

/// The producer that all tasks of one thread share (Kafka's `StreamsProducer` and `RecordCollectorImpl`).
///
/// A record that cannot be buffered yet waits in `backlog`, and the thread starts no further slice of records until the
/// backlog is empty. If the current slice fills the backlog, `send` calls `onBacklogFull`, which waits for the brokers.
/// Callbacks only store results and call `wake`.
final class ThreadProducer {
    /// An output record and the task that produced it.
    struct Output {
        let task: StreamTaskID
        let record: OutputRecord

        /// The estimated memory of the record in bytes.
        var byteCount: Int {
            record.headers.reduce(256 + (record.key?.count ?? 0) + (record.value?.count ?? 0)) {
                $0 + $1.key.utf8.count + ($1.value?.count ?? 0)
            }
        }
    }

    /// The maximum number of unacknowledged records. `buffer.memory` alone would admit millions of small records.
    private static let inFlightMax = 1 << 17
    /// The memory in bytes of the backlog and the rejected records at which `send` calls `onBacklogFull`.
    private static let backlogBytesMax = 1 << 20

    let client: LoopProducer
    /// False until InitProducerId has fenced the thread's previous producer and ended its transaction.
    private(set) var isReady: Bool
    private(set) var hasOpenTransaction = false
    /// The first error that requires the thread to abandon its tasks.
    private(set) var failure: (any Error)?
    /// The estimated memory of the backlog in bytes.
    private(set) var backlogBytes = 0
    /// The function that empties the backlog and handles the rejected records before it returns.
    var onBacklogFull: (ThreadProducer) throws -> Void = { _ in }

    private let configuration: ProducerConfiguration
    private let partitionCounts: PartitionCountCache
    private let wake: () -> Void
    private var backlog: [Output] = []
    /// The origins of the unacknowledged records. The report of a failed batch supplies the rest of each record.
    private var inFlight = InFlightRecords()
    private var rejections: [(output: Output, cause: any Error)] = []
    private var rejectedBytes = 0
    /// For each partition, the offset after the last record that was acknowledged since the last commit.
    private var endOffsets: [TopicPartition: Int64] = [:]

    init(
        thread index: Int, context: InstanceContext, runtime: ClientRuntime,
        partitionCounts: PartitionCountCache, wake: @escaping () -> Void
    ) {
        let settings = context.settings
        var configuration = settings.producer
        configuration.transactionalID =
            settings.isExactlyOnce
            ? Identifier("\(settings.applicationID)-\(context.processID)-\(index)") : nil
        self.configuration = configuration
        self.partitionCounts = partitionCounts
        self.wake = wake
        isReady = !settings.isExactlyOnce
        client = LoopProducer(
            settings.client(.producer, thread: index), producer: configuration, runtime: runtime)
        client.onDelivery = { [weak self] in self?.handleDeliveryReport($0) }
        client.onBufferAvailable = wake
        guard !isReady else { return }
        client.perform(.initialize) { [weak self] error in
            self?.isReady = error == nil
            self?.failure = error?.threadError(failingTo: "initialize the transactional producer")
            wake()
        }
    }

    var hasBacklog: Bool { !backlog.isEmpty }
    /// True if all records have been acknowledged or passed to the production error handler. After a failure, records
    /// are discarded, so their input offsets must not be committed.
    var isFlushed: Bool {
        failure == nil && backlog.isEmpty && rejections.isEmpty && inFlight.count == 0
    }

    // MARK: Sending

    /// Buffers a record or adds it to the backlog.
    /// - Throws: The error of `onBacklogFull`, which also becomes the producer's `failure`.
    func send(_ output: Output) throws {
        if !backlog.isEmpty || !append(output) {
            backlog.append(output)
            backlogBytes += output.byteCount
        }
        guard backlogBytes + rejectedBytes >= Self.backlogBytesMax else { return }
        do {
            try onBacklogFull(self)
        } catch {
            // The failure prevents the commit even if a processor catches the error.
            failure = failure ?? error
            throw error
        }
    }

    /// Moves as much of the backlog as possible to the producer's buffer.
    func drainBacklog() {
        guard !backlog.isEmpty else { return }
        var count = 0
        while count < backlog.count, append(backlog[count]) {
            backlogBytes -= backlog[count].byteCount
            count += 1
        }
        backlog.removeFirst(count)
    }

    /// Returns false if the record must wait for buffer space or for its topic's partition count.
    private func append(_ output: Output) -> Bool {
        do {
            switch output.record.partitioning {
            case .byKey: return append(output, to: nil)
            case .partition(let partition): return append(output, to: partition)
            case .hash(let bytes):
                guard let count = try partitionCounts.count(of: output.record.topic) else {
                    return false
                }
                return append(output, to: Murmur2.partition(of: bytes, among: count))
            case .custom:
                // The partitioner runs once per record. If the buffer fills up, `multicast` keeps the remaining
                // partitions.
                return try appendCopies(of: output)
            }
        } catch {
            rejectOutput(output, because: error)
            return true
        }
    }

    /// The partitions that have yet to receive the first record of the backlog, if it has a custom partitioner.
    private var multicast: ArraySlice<Int32?>?

    private func appendCopies(of output: Output) throws -> Bool {
        if multicast == nil, case .custom(let choose) = output.record.partitioning {
            guard let count = try partitionCounts.count(of: output.record.topic) else {
                return false
            }
            multicast = try choose(Int32(clamping: count))?.map(Optional.some)[...] ?? [nil]
        }
        while let partition = multicast?.first {
            guard append(output, to: partition) else { return false }
            multicast?.removeFirst()
        }
        multicast = nil
        return true
    }

    private func append(_ output: Output, to partition: Int32?) -> Bool {
        guard failure == nil else { return true }
        var record = makeTransientRecord(output.record, partition: partition)
        var size = record.batchSizeMax
        if size > configuration.requestBytesMax, output.record.origin.purpose == .deadLetter {
            // An oversized dead letter is sent without its key and value. Its headers still identify the input record.
            (record.key, record.value) = (nil, nil)
            size = record.batchSizeMax
        }
        guard size <= configuration.requestBytesMax else {
            // Reject the record here. The client would fail the transaction, and the handler could then not skip the
            // record.
            let error = ClientError.recordTooLarge(size: size, limit: configuration.requestBytesMax)
            addRejection(
                output, ApplicationError(.broker, "Topic \(output.record.topic): \(error)"))
            return true
        }
        guard inFlight.count < Self.inFlightMax else {
            client.flush()
            return false
        }
        do {
            try beginTransactionIfNeeded()
            let token = inFlight.token(for: output.record, of: output.task)
            guard try client.tryAppend(copying: record, token: token) else { return false }
        } catch {
            rejectOutput(output, because: error)
            return true
        }
        inFlight.count += 1
        return true
    }

    private func makeTransientRecord(_ record: OutputRecord, partition: Int32?) -> TransientRecord {
        let topic = record.topicHandle ?? client.handle(forTopic: Identifier(record.topic)).index
        record.topicHandle = topic
        return TransientRecord(
            topic: ProducerTopicHandle(index: topic), partition: partition, key: record.key,
            value: record.value,
            headers: record.headers.map { .init($0.key, value: $0.value.map { SharedBytes($0) }) },
            timestamp: Timestamp(record.timestamp))
    }

    // MARK: Results

    private func handleDeliveryReport(_ report: DeliveryReport) {
        if case .written(let base, _) = report.outcome, base != .none {
            let end = base.rawValue &+ Int64(report.tokens.count)
            endOffsets[report.partition] = max(endOffsets[report.partition] ?? 0, end)
        }
        if case .failed(let error) = report.outcome, failure == nil {
            for (token, failed) in zip(report.tokens, report.failedRecords()) {
                let (task, origin) = inFlight.origin(of: token)
                let record = OutputRecord(
                    topic: failed.topic.text, key: failed.key?.array, value: failed.value?.array,
                    timestamp: failed.timestamp?.rawValue ?? -1,
                    headers: failed.headers.map(\.copied), origin: origin)
                rejectOutput(Output(task: task, record: record), because: error)
            }
        }
        inFlight.count -= report.tokens.count
        wake()
    }

    private func rejectOutput(_ output: Output, because cause: any Error) {
        guard failure == nil else { return }
        guard let error = cause as? ClientError else { return addRejection(output, cause) }
        let origin = output.record.origin
        let reason = ApplicationError(.broker, "Topic \(output.record.topic): \(error.rootCause)")
        let located = StreamsError(
            kind: .production, taskID: output.task, processor: origin.processor,
            input: origin.input,
            cause: reason)
        if error.isRecoverable {
            failure = RecoverableError(located.description)
        } else if configuration.transactionalID != nil {
            // The transaction cannot commit any more, so the handler cannot skip the record.
            failure = located
        } else {
            addRejection(output, reason)
        }
    }

    private func addRejection(_ output: Output, _ cause: any Error) {
        rejections.append((output, cause))
        rejectedBytes += output.byteCount
    }

    /// Removes and returns the records that the production error handler must decide on.
    func takeRejections() -> [(output: Output, cause: any Error)] {
        defer { (rejections, rejectedBytes) = ([], 0) }
        return rejections
    }

    /// Records a successful commit, and returns the end offsets of the partitions that the commit wrote to.
    func finishCommit() -> [TopicPartition: Int64] {
        hasOpenTransaction = false
        inFlight.removeUnusedSources()
        defer { endOffsets = [:] }
        return endOffsets
    }

    // MARK: Transactions and closing

    func beginTransactionIfNeeded() throws(ClientError) {
        guard configuration.transactionalID != nil, !hasOpenTransaction else { return }
        try client.beginTransaction()
        hasOpenTransaction = true
    }

    /// Closes the producer and calls `then`. This method first aborts an open transaction or delivers the buffered
    /// records, and waits at most `limit` for that to finish.
    func close(within limit: Duration, then: @escaping () -> Void) {
        let loop = client.loop
        var timer: TimerID?
        let finish = { [self] in
            guard let pending = timer.take() else { return }
            loop.cancelTimer(pending)
            loop.atEndOfIteration { [self] in
                client.close()
                then()
            }
        }
        timer = loop.scheduleTimer(at: loop.now + limit, finish)
        // If the abort fails, the coordinator aborts the transaction after its timeout.
        if hasOpenTransaction {
            client.perform(.abort) { _ in finish() }
        } else {
            client.flush(then: finish)
        }
    }
}

/// The `RecordCollector` of one task.
final class TaskCollector: RecordCollector {
    private let task: StreamTaskID
    private let producer: ThreadProducer

    init(task: StreamTaskID, producer: ThreadProducer) {
        self.task = task
        self.producer = producer
    }

    func send(_ record: OutputRecord) throws {
        try producer.send(.init(task: task, record: record))
    }
}

extension TransientRecord {
    /// The largest size in bytes of a batch that contains only this record.
    fileprivate var batchSizeMax: Int { RecordBatchHeader.size + sizeMax }
}
