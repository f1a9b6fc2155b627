internal import Serialization

/// The report that a task passes to the runtime when it drops a record.
package struct DroppedRecord: Sendable {
    package let processor: String?
    package let input: InputPosition?
    package let reason: String
}

/// The state that all nodes of one task share.
final class TaskContext: ChangelogWriter {
    typealias ProcessorTimeCallback = (processor: String, run: (Int64) throws -> Void)

    let id: StreamTaskID
    let options: ProcessingOptions
    let state: TaskState
    let stores: StoreContext
    /// The destination of output records. The collector is nil in a global task, which produces no records.
    let collector: (any RecordCollector)?
    /// Returns a store for a processor, or nil if the processor may not use it.
    var findStore: (_ store: String, _ processor: String) -> (ErasedStoreDefinition, StoreAccess)? =
        { _, _ in nil }
    var onDrop: ((DroppedRecord) -> Void)?

    var wallClockTime: Int64 = 0
    var streamTime: Int64 = -1
    /// The partition of the current input record. Only a global task reads more than one partition number.
    var inputPartition: Int32
    /// Returns a copy of the input record at a position, or nil if the task no longer has the record's bytes.
    var findInput: (InputPosition) -> InputRecord? = { _ in nil }
    /// The input record of the asynchronous call whose result the task is forwarding. That record has left its queue.
    var asyncInput: (position: InputPosition?, record: InputRecord?)?
    /// True if processors may forward records. The value is false while the task creates or closes its processors.
    var canForward = false
    var isCommitRequested = false
    var processorMetadata: [String: Int64] = [:]
    var totals = ProcessingTotals()
    let streamTimePunctuations = PunctuationQueue()
    let wallClockPunctuations = PunctuationQueue()
    var quietInputHooks: [ProcessorTimeCallback] = []
    var commitHooks: [ProcessorTimeCallback] = []
    var outputFlushHooks: [ProcessorTimeCallback] = []
    var sharedObjects: [String: AnyObject] = [:]
    /// The queues of the asynchronous processors, in topology order.
    var asyncQueues: [AsyncCallQueue] = []
    /// The names of the processors that can write to each changelog topic, for the error of a failed delivery.
    var changelogWriters: [String: [String]] = [:]
    /// The reused record of each changelog topic that the task has written to.
    private var changelogRecords: [OutputRecord] = []

    init(
        id: StreamTaskID, options: ProcessingOptions, state: TaskState,
        collector: (any RecordCollector)?
    ) {
        self.id = id
        self.options = options
        self.state = state
        self.collector = collector
        stores = state.context
        inputPartition = id.partition
    }

    var position: InputPosition? {
        guard let topic = stores.record.topic else { return nil }
        return InputPosition(
            topic: topic, partition: stores.record.partition, offset: stores.record.offset)
    }

    /// The serialized input record that the record context describes. The value is nil while a cache or a buffer emits
    /// the result of an earlier input record, whose bytes are no longer available.
    var currentInput: InputRecord? {
        guard let position else { return nil }
        if let asyncInput, asyncInput.position == position { return asyncInput.record }
        return findInput(position)
    }

    /// Sets the record context to an input record that the task is about to deserialize or process.
    func enter(topic: String, offset: Int64, timestamp: Int64) {
        // The topic is assigned only if it changed, because a comparison is cheaper than a retain and a release.
        if stores.record.topic != topic { stores.record.topic = topic }
        stores.record.partition = inputPartition
        stores.record.offset = offset
        stores.record.timestamp = timestamp
        if !stores.record.headers.isEmpty { stores.record.headers = [] }
    }

    /// Releases the callbacks, which refer to the processors.
    func removeCallbacks() {
        streamTimePunctuations.removeAll()
        wallClockPunctuations.removeAll()
        quietInputHooks = []
        commitHooks = []
        outputFlushHooks = []
        sharedObjects = [:]
        asyncQueues = []
        findInput = { _ in nil }
    }

    // MARK: Output

    func send(_ record: OutputRecord) throws(StreamsError) {
        totals.producedRecords += 1
        totals.producedBytes += (record.key?.count ?? 0) + (record.value?.count ?? 0)
        guard let collector else { return }
        do {
            try collector.send(record)
        } catch {
            throw failure(.production, error, in: record.origin.processor)
        }
    }

    func write(_ record: ChangelogRecord, to topic: String) throws {
        let index = changelogRecords.firstIndex { $0.topic == topic } ?? changelogRecords.count
        if index == changelogRecords.count {
            changelogRecords.append(
                OutputRecord(
                    topic: topic, partitioning: .partition(id.partition),
                    origin: OutputOrigin(
                        purpose: .changelog,
                        processor: changelogWriters[topic]?.joined(separator: " or "))))
        }
        let output = OutputRecord.reuse(&changelogRecords[index])
        output.key = record.key
        output.value = record.value
        output.timestamp = record.timestamp
        output.setHeaders(record.headers)
        output.origin.input = position
        try send(output)
    }

    // MARK: Errors

    func reportDroppedRecord(
        in processor: String?, at input: InputPosition?, reason: @autoclosure () -> String
    ) {
        totals.droppedRecords += 1
        onDrop?(DroppedRecord(processor: processor, input: input, reason: reason()))
    }

    /// Wraps an error in a `StreamsError` with the current input position, unless it is already a `StreamsError`.
    func failure(_ kind: StreamsError.Kind, _ error: any Error, in processor: String?)
        -> StreamsError
    {
        error as? StreamsError
            ?? StreamsError(
                kind: error is StateStoreError ? .state : kind, taskID: id, processor: processor,
                input: position,
                cause: error)
    }

    /// Passes an error to the handler of `kind`, and throws unless the handler skips the record. Store failures and
    /// errors that have already stopped a downstream node bypass the handler.
    func handle(_ error: any Error, as kind: StreamsError.Kind, in processor: String?)
        throws(StreamsError)
    {
        let located = failure(kind, error, in: processor)
        if error is StreamsError || located.kind == .state { throw located }
        let raw = currentInput
        try handle(
            located,
            record: FailedRecord(
                key: raw?.key, value: raw?.value, timestamp: stores.record.timestamp,
                headers: raw?.headers ?? stores.record.headers))
    }

    func handle(_ error: StreamsError, record: FailedRecord) throws(StreamsError) {
        let handler =
            switch error.kind {
            case .deserialization: options.deserializationErrorHandler
            case .processing: options.processingErrorHandler
            case .production: options.productionErrorHandler
            case .timestamp, .state, .lifecycle: throw error
            }
        let response = handler.handle(error, record)
        let deadLetters =
            response.deadLetters ?? options.deadLetterTopic.map {
                [($0, makeDeadLetter(for: error, record))]
            } ?? []
        for (topic, letter) in deadLetters where collector != nil {
            totals.deadLetters += 1
            try send(
                OutputRecord(
                    topic: topic, partitioning: .byKey, key: letter.key, value: letter.value,
                    timestamp: letter.timestamp < 0 ? wallClockTime : letter.timestamp,
                    headers: letter.headers,
                    origin: OutputOrigin(purpose: .deadLetter, processor: nil, input: error.input)))
        }
        guard response.resumes else { throw error }
        reportDroppedRecord(
            in: error.processor, at: error.input, reason: String(describing: error.cause))
    }

    /// Returns the record with the error headers of KIP-1034. The stack trace header holds the error's description.
    private func makeDeadLetter(for error: StreamsError, _ record: FailedRecord) -> FailedRecord {
        let fields: [(String, String?)] = [
            ("exception", String(reflecting: type(of: error.cause))),
            ("message", String(describing: error.cause)),
            ("stacktrace", error.description),
            ("topic", error.input?.topic),
            ("partition", String(error.input?.partition ?? -1)),
            ("offset", String(error.input?.offset ?? -1)),
        ]
        var record = record
        record.headers += fields.map { name, value in
            RecordHeader(key: "__streams.errors.\(name)", value: value.map { Array($0.utf8) })
        }
        return record
    }
}
