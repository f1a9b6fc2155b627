public import ClientCore
public import Model
public import Ports

/// The producer that all other producers wrap. It is confined to the event loop of its `ClientRuntime`.
///
///     let producer = LoopProducer(client, runtime: runtime)
///     producer.send(ProducerRecord(topic: "orders", value: bytes)) { result in … }
///
/// A record that does not fit into the buffer waits in a queue for at most `queueTimeout`. Records, flushes and
/// transaction operations take effect in the order of the calls. A caller limits the queue's size by waiting for
/// `whenBuffered` before it sends more records.
///
/// Code that runs per record can avoid a closure per record: it passes a token instead, and receives one
/// `DeliveryReport` per batch in `onDelivery`.
public final class LoopProducer {
    public typealias Completion = (ClientError?) -> Void
    public typealias DeliveryHandler = (Result<RecordMetadata, ClientError>) -> Void

    private enum QueueEntry {
        case record(ProducerRecord, token: UInt64, deadline: Instant)
        case operation(() -> Void)
    }

    /// The first token of the records that have a delivery handler. The tokens of callers must be lower.
    private static let firstHandlerToken: UInt64 = 1 << 63

    /// Called with the result of each batch of records that were sent with tokens.
    public var onDelivery: (DeliveryReport) -> Void = { _ in }
    /// Called when the buffer has free space again after `tryAppend` returned false.
    public var onBufferAvailable: () -> Void = {}
    /// How long a record may wait for buffer space. The initial value is `max.block.ms`.
    public var queueTimeout: Duration

    private let driver: ClientDriver
    private var queue: ArraySlice<QueueEntry> = []
    private var queueTimer: TimerID?
    private var handlers: [UInt64: DeliveryHandler] = [:]
    private var nextHandlerToken = firstHandlerToken
    private var flushCompletions: [() -> Void] = []
    private var transactionCompletions = CompletionTable<ClientError?>()

    public init(
        _ client: ClientConfiguration, producer: ProducerConfiguration = ProducerConfiguration(),
        runtime: ClientRuntime
    ) {
        queueTimeout = producer.blockMax
        driver = ClientDriver(client, producer: producer, runtime: runtime)
        driver.onEffect = { [weak self] in self?.handle($0) }
    }

    public var loop: any EventLoop { driver.runtime.loop }

    // MARK: Sending

    /// Sends a record, and passes its position or its error to `then`.
    public func send(_ record: ProducerRecord, then: @escaping DeliveryHandler) {
        nextHandlerToken += 1
        handlers[nextHandlerToken] = then
        send(record, token: nextHandlerToken)
    }

    /// Sends records. When all records have completed, `then` receives the first error or nil.
    public func send(_ records: [ProducerRecord], then: @escaping Completion) {
        guard !records.isEmpty else { return then(nil) }
        var (remaining, firstError) = (records.count, ClientError?.none)
        for record in records {
            send(record) { result in
                (remaining, firstError) = (remaining - 1, firstError ?? result.error)
                if remaining == 0 { then(firstError) }
            }
        }
    }

    /// Sends a record whose result `onDelivery` receives. `token` must be below 2^63 and need not be unique.
    public func send(_ record: ProducerRecord, token: UInt64) {
        do { if queue.isEmpty, try tryAppend(record, token: token) { return } } catch {
            return fail(record, token: token, with: error)
        }
        queue.append(.record(record, token: token, deadline: loop.now + queueTimeout))
        armQueueTimer()
    }

    /// Appends a record to the buffer, or returns false if the buffer is full. This method bypasses the queue, and is
    /// for callers that keep their own backlog. If it throws, `onDelivery` does not report the record.
    public func tryAppend(_ record: ProducerRecord, token: UInt64) throws(ClientError) -> Bool {
        driver.scheduleAdvance()
        let loop = driver.runtime.loop
        return try driver.core.send(record, token: token, now: loop.now, wallTime: loop.wallTime)
            == .appended
    }

    /// Returns the handle of a topic for ``TransientRecord``s. The handle is valid only for this producer.
    public func handle(forTopic name: Identifier) -> ProducerTopicHandle {
        driver.core.producerHandle(forTopic: name)
    }

    /// Appends a copy of a record to the buffer, or returns false if the buffer is full. Apart from the kind of record,
    /// this method is the same as `tryAppend(_:token:)`.
    ///
    /// - Throws: ``ClientError`` if the record is too large, its partition does not exist, or the producer cannot send.
    public func tryAppend(copying record: TransientRecord, token: UInt64) throws(ClientError)
        -> Bool
    {
        driver.scheduleAdvance()
        return try driver.core.send(copying: record, token: token, now: driver.now) == .appended
    }

    /// Calls `then` when all records that were sent before this call are in the buffer or have failed.
    public func whenBuffered(_ then: @escaping () -> Void) {
        if queue.isEmpty { then() } else { queue.append(.operation(then)) }
    }

    /// Sends the buffered records without lingering.
    public func flush() {
        driver.core.flush()
        driver.scheduleAdvance()
    }

    /// Sends all records without lingering, and calls `then` when the records that precede this call have completed.
    public func flush(then: @escaping () -> Void) {
        whenBuffered { [self] in
            loop.atEndOfIteration { [self] in
                // A `flushed` effect that is already pending belongs to an earlier flush.
                driver.performEffects()
                flushCompletions.append(then)
                flush()
                driver.performEffects()
            }
        }
    }

    /// Fails the records that wait for buffer space with `error`.
    public func failQueuedRecords(with error: ClientError) {
        while let entry = queue.popFirst() {
            switch entry {
            case .record(let record, let token, _): drop(record, token: token, because: error)
            case .operation(let operation): operation()
            }
        }
    }

    /// Fails all pending records and operations, and closes the connections.
    public func close() {
        if let timer = queueTimer.take() { loop.cancelTimer(timer) }
        driver.close()
        failQueuedRecords(with: .closed)
    }

    // MARK: Transactions

    /// Opens a transaction. All records that are sent until its commit or abort belong to the transaction.
    public func beginTransaction() throws(ClientError) { try driver.core.beginTransaction() }

    /// Starts or resumes a transaction operation, and passes its error or nil to `then` within `max.block.ms`.
    ///
    /// After `transactionAbortable`, abort the transaction. After `transactionFatal`, close the producer. After
    /// `timedOut`, the outcome is unknown: repeat the same operation or close the producer.
    public func perform(_ operation: TransactionOperation, then: @escaping Completion) {
        let id = transactionCompletions.add(then)
        whenBuffered { [driver] in
            driver.core.perform(operation, operationID: id, now: driver.now)
            driver.scheduleAdvance()
        }
    }

    /// Writes records in a transaction of their own. After an error, abort the transaction or close the producer.
    ///
    /// - Parameter offsets: A `sendOffsets` operation whose offsets commit together with the records.
    public func sendInTransaction(
        _ records: [ProducerRecord], offsets: TransactionOperation? = nil,
        then: @escaping Completion
    ) {
        do { try beginTransaction() } catch { return then(error) }
        let commit: Completion = { [self] error in
            if error == nil { perform(.commit, then: then) } else { then(error) }
        }
        send(records) { [self] error in
            if error == nil, let offsets { perform(offsets, then: commit) } else { commit(error) }
        }
    }
}

// MARK: - The queue and the results

extension LoopProducer {
    /// Fails a record that the state machine has not received, and with it the open transaction.
    private func drop(_ record: ProducerRecord, token: UInt64, because error: ClientError) {
        driver.core.failTransaction(because: error)
        driver.scheduleAdvance()
        fail(record, token: token, with: error)
    }

    private func fail(_ record: ProducerRecord, token: UInt64, with error: ClientError) {
        deliver(DeliveryReport(failing: record, token: token, with: error))
    }

    /// Moves queued records to the buffer, and fails the records that have waited for `queueTimeout`.
    private func drainQueue() {
        while let entry = queue.first {
            switch entry {
            case .operation(let operation):
                queue.removeFirst()
                operation()
            case .record(let record, let token, let deadline):
                let outcome = Result { () throws(ClientError) in try tryAppend(record, token: token)
                }
                let isFull = outcome.value == false
                if isFull, loop.now < deadline { return armQueueTimer() }
                // The entry leaves the queue before its callbacks run, because they may use the producer.
                queue.removeFirst()
                if isFull {
                    drop(record, token: token, because: .bufferExhausted(limit: queueTimeout))
                }
                if let error = outcome.error { fail(record, token: token, with: error) }
            }
        }
        queue = []
    }

    private func armQueueTimer() {
        guard queueTimer == nil, case .record(_, _, let deadline)? = queue.first else { return }
        queueTimer = loop.scheduleTimer(at: deadline) { [weak self] in
            self?.queueTimer = nil
            self?.drainQueue()
        }
    }

    private func handle(_ effect: ClientEffect) {
        switch effect {
        case .delivered(let report): deliver(report)
        case .bufferAvailable:
            drainQueue()
            onBufferAvailable()
        case .flushed: for completion in exchange(&flushCompletions, with: []) { completion() }
        case .transactionCompleted(let id, let error): transactionCompletions.remove(id)?(error)
        default: break
        }
    }

    /// Calls the handlers of a batch's records, and passes the other records to `onDelivery` in consecutive runs.
    private func deliver(_ report: DeliveryReport) {
        guard !handlers.isEmpty else { return onDelivery(report) }
        var runStart = 0
        for (index, token) in report.tokens.enumerated() where token >= Self.firstHandlerToken {
            if runStart < index { onDelivery(report[runStart..<index]) }
            runStart = index + 1
            handlers.removeValue(forKey: token)?(report.result(at: index))
        }
        if runStart < report.tokens.count { onDelivery(report[runStart..<report.tokens.count]) }
    }
}
