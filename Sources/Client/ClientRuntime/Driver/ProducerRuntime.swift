internal import ClientCore
internal import Model
internal import Ports

/// The `Producer` state that is confined to the event loop. It tracks each record's completion callback and the records
/// that wait for buffer space.
final class ProducerRuntime {
    private let driver: ClientDriver
    private let runtime: ClientRuntime
    private let blockMax: Duration
    private var completions: [UInt64: PendingSend.Completion] = [:]
    private var nextToken: UInt64 = 0
    /// Records that wait for buffer space, in arrival order. The queue is bounded because their callers are suspended.
    private var blocked: [(given: PendingSend, deadline: Instant)] = []
    private var blockTimer: TimerID?
    private var flushes: [@Sendable () -> Void] = []
    private var lastFailure: ClientError?

    init(
        _ configuration: ClientConfiguration, _ producer: ProducerConfiguration,
        runtime: ClientRuntime
    ) {
        self.runtime = runtime
        blockMax = producer.blockMax
        driver = ClientDriver(configuration, producer: producer, runtime: runtime)
        driver.onDelivery = { [unowned self] in delivered($0) }
        driver.onBufferAvailable = { [unowned self] in admitBlocked() }
        driver.onFlushed = { [unowned self] in completeFlushes() }
    }

    func enqueueSends(_ given: [PendingSend]) {
        for item in given {
            // To preserve order, queue behind any record that is already blocked.
            guard blocked.isEmpty, tryAppend(item) else {
                blocked.append((item, runtime.loop.now + blockMax))
                continue
            }
        }
        armBlockTimer()
    }

    /// Appends the record to the buffer or fails it. Returns false if the buffer is full.
    private func tryAppend(_ item: PendingSend) -> Bool {
        let token = nextToken
        do {
            guard try driver.send(item.record, token: token) == .appended else { return false }
            nextToken += 1
            completions[token] = item.completion
        } catch {
            item.completion(.failure(error))
        }
        item.onAppended?()
        return true
    }

    private func admitBlocked() {
        var admitted = 0
        for item in blocked {
            guard tryAppend(item.given) else { break }
            admitted += 1
        }
        blocked.removeFirst(admitted)
        completeFlushes(onlyIfIdle: true)
    }

    // MARK: Timeouts

    private func armBlockTimer() {
        guard blockTimer == nil, let first = blocked.first else { return }
        blockTimer = runtime.loop.scheduleTimer(at: first.deadline) { [weak self] in
            self?.blockTimer = nil
            self?.expireBlocked()
        }
    }

    private func expireBlocked() {
        let now = runtime.loop.now
        let expired = blocked.prefix { now >= $0.deadline }
        blocked.removeFirst(expired.count)
        for item in expired {
            item.given.completion(.failure(.bufferExhausted(limit: blockMax)))
            item.given.onAppended?()
        }
        armBlockTimer()
        completeFlushes(onlyIfIdle: true)
    }

    // MARK: Completion, flush and close

    private func delivered(_ delivery: DeliveryReport) {
        for (index, token) in delivery.tokens.enumerated() {
            guard let completion = completions.removeValue(forKey: token) else { continue }
            switch delivery.outcome {
            case .written(let base, let appendTime):
                let offset = base == .none ? base : base + Int64(index)
                completion(
                    .success(
                        RecordMetadata(
                            partition: delivery.partition, offset: offset,
                            appendTime: appendTime)))
            case .failed(let error):
                completion(.failure(error))
            }
        }
    }

    func flush(_ completion: @escaping @Sendable () -> Void) {
        flushes.append(completion)
        driver.flush()
    }

    /// Completes the pending `flush` calls, unless records are still waiting for buffer space. A flush must wait for
    /// those records too.
    private func completeFlushes(onlyIfIdle: Bool = false) {
        guard !flushes.isEmpty else { return }
        guard blocked.isEmpty, completions.isEmpty || !onlyIfIdle else {
            if !onlyIfIdle { driver.flush() }
            return
        }
        let done = flushes
        flushes = []
        for completion in done { completion() }
    }

    func close() {
        driver.close()
        for item in blocked {
            item.given.completion(.failure(.closed))
            item.given.onAppended?()
        }
        blocked = []
        if let blockTimer { runtime.loop.cancelTimer(blockTimer) }
        blockTimer = nil
        completeFlushes(onlyIfIdle: true)
    }
}
