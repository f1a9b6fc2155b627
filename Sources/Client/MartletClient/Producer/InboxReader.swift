internal import Bytes
internal import ClientRuntime
internal import Model
internal import Ports

/// The producer's state on the event loop. It passes the entries of a `RecordInbox` to the `ClientDriver`, and routes
/// delivery reports to their handlers.
final class InboxReader {
    /// The maximum time that a record spends in the inbox while the producer's buffer has space.
    private static let drainInterval = Duration.milliseconds(1)
    /// The token of all records that have no delivery handler.
    private static let anonymousToken: UInt64 = 0

    let driver: ClientDriver
    private let inbox: RecordInbox
    private let loop: any EventLoop
    private let blockMax: Duration
    private var batch = RecordInbox.Batch()
    /// The index of the first entry of `batch` that the driver has not accepted.
    private var position = 0
    /// The timer of the next drain or, if `isBlocked`, of `max.block.ms`.
    private var timer: TimerID?
    /// True while the producer's buffer is full.
    private var isBlocked = false
    private var isClosed = false
    private var handlers: [UInt64: RecordInbox.DeliveryHandler] = [:]
    private var lastToken = anonymousToken

    init(
        _ inbox: RecordInbox, client: ClientConfiguration, producer: ProducerConfiguration,
        runtime: ClientRuntime
    ) {
        self.inbox = inbox
        loop = runtime.loop
        blockMax = producer.blockMax
        driver = ClientDriver(client, producer: producer, runtime: runtime)
        driver.onDelivery = { [weak self] in self?.delivered($0) }
        driver.onBufferAvailable = { [weak self] in self?.drain() }
    }

    /// Passes the remaining entries to the driver, and then those that have arrived since.
    func drain() {
        guard !isClosed else { return }
        if isBlocked { guard submitBatch() else { return } }
        isBlocked = false
        (batch, position) = (inbox.take(), 0)
        if let timer = timer.take() { loop.cancelTimer(timer) }
        guard !batch.entries.isEmpty else { return }
        isBlocked = !submitBatch()
        timer = loop.scheduleTimer(at: loop.now + (isBlocked ? blockMax : Self.drainInterval)) {
            [weak self] in
            guard let self else { return }
            timer = nil
            if isBlocked { failBatch(with: .bufferExhausted(limit: blockMax)) }
            drain()
        }
    }

    /// Returns false if the producer's buffer filled up before the batch's end.
    private func submitBatch() -> Bool {
        let (entries, bytes) = (batch.entries, batch.bytes)
        while position < entries.count {
            switch entries[position] {
            case .operation(let operation): operation(driver)
            case .record(let record): guard submit(record, bytes) else { return false }
            }
            position += 1
        }
        return true
    }

    private func submit(_ staged: RecordInbox.Record, _ bytes: SharedBytes) -> Bool {
        let record = ProducerRecord(
            topic: staged.topic, partition: staged.partition, key: staged.key.map { bytes[$0] },
            value: staged.value.map { bytes[$0] }, headers: staged.extras?.headers ?? [],
            timestamp: staged.timestamp)
        let handler = staged.extras?.onDelivery
        let token = handler == nil ? Self.anonymousToken : lastToken + 1
        do {
            guard try driver.send(record, token: token) == .appended else { return false }
            guard let handler else { return true }
            lastToken = token
            handlers[token] = handler
        } catch {
            report(error, to: handler)
        }
        return true
    }

    /// Fails the remaining records of the batch, and runs its remaining operations.
    private func failBatch(with error: ClientError) {
        for entry in batch.entries[position...] {
            switch entry {
            case .operation(let operation): operation(driver)
            case .record(let record):
                driver.failTransaction(because: error)
                report(error, to: record.extras?.onDelivery)
            }
        }
        position = batch.entries.count
    }

    private func report(_ error: ClientError, to handler: RecordInbox.DeliveryHandler?) {
        if let handler { handler(.failure(error)) } else { inbox.recordFailure(error) }
    }

    private func delivered(_ delivery: DeliveryReport) {
        switch delivery.outcome {
        case .failed(let error):
            for token in delivery.tokens { report(error, to: handlers.removeValue(forKey: token)) }
        case .written(let base, let appendTime):
            guard !handlers.isEmpty else { return }
            for (index, token) in delivery.tokens.enumerated() where token != Self.anonymousToken {
                let metadata = ClientCore.RecordMetadata(
                    partition: delivery.partition,
                    offset: base == .none ? base : base + Int64(index), appendTime: appendTime)
                handlers.removeValue(forKey: token)?(.success(metadata))
            }
        }
    }

    /// Fails all pending records and operations, and closes the connections.
    func close() {
        isClosed = true
        inbox.close()
        if let timer = timer.take() { loop.cancelTimer(timer) }
        driver.close()
        failBatch(with: .closed)
        (batch, position) = (inbox.take(), 0)
        failBatch(with: .closed)
    }
}
