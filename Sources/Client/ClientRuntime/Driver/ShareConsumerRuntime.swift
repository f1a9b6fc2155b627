internal import ClientCore
internal import Model
internal import Ports

/// The `ShareConsumer` state that is confined to the event loop. It tracks the pending poll and the acknowledgement
/// results.
final class ShareConsumerRuntime {
    typealias Completion = @Sendable (Result<[ShareRecord], ClientError>) -> Void

    let driver: ClientDriver
    private let runtime: ClientRuntime
    private let closeTimeout: Duration
    private var waiting: (timer: TimerID, completion: Completion)?
    /// The collected acknowledgement results. Nil until the first call to `takeOutcomes`.
    private var outcomes: [AcknowledgementOutcome]?
    private var isClosed = false
    private var isInterrupted = false
    private var hasEnded = false
    private var endWaiters: [@Sendable () -> Void] = []

    /// The maximum number of retained acknowledgement results. At the limit, the older half is dropped.
    static let outcomesMax = 10_000

    init(_ client: ClientConfiguration, _ share: ShareConfiguration, runtime: ClientRuntime) {
        self.runtime = runtime
        closeTimeout = share.closeTimeout
        driver = ClientDriver(client, share: share, runtime: runtime)
        driver.onRecords = { [unowned self] in handleRecordsReady() }
        driver.onAcknowledged = { [unowned self] in recordOutcome($0) }
    }

    private func recordOutcome(_ outcome: AcknowledgementOutcome) {
        guard let count = outcomes?.count else { return }
        if count == Self.outcomesMax { outcomes?.removeFirst(Self.outcomesMax / 2) }
        outcomes?.append(outcome)
    }

    func takeOutcomes() -> [AcknowledgementOutcome] {
        defer { outcomes = [] }
        return outcomes ?? []
    }

    /// Polls for records. Calls `completion` as soon as records or an error are available, or with an empty array after
    /// `timeout`.
    func poll(timeout: Duration, _ completion: @escaping Completion) {
        guard !isClosed, !isInterrupted else { return completion(.failure(.closed)) }
        guard waiting == nil else {
            return completion(.failure(.limitExceeded(limit: 1, of: "polls of one consumer")))
        }
        do { try driver.sharePollStarted() } catch { return completion(.failure(error)) }
        if let result = take() {
            driver.sharePollEnded()
            return completion(result)
        }
        let timer = runtime.loop.scheduleTimer(at: runtime.loop.now + timeout) { [weak self] in
            self?.completePoll(.success([]))
        }
        waiting = (timer, completion)
    }

    /// Fails the pending poll with `cancelled`.
    func cancelPoll() { completePoll(.failure(.cancelled)) }

    /// Fails pending and future polls with `closed`.
    func interrupt() {
        isInterrupted = true
        completePoll(.failure(.closed))
    }

    private func take() -> Result<[ShareRecord], ClientError>? {
        do {
            let records = try driver.takeShareRecords()
            return records.isEmpty ? nil : .success(records)
        } catch {
            return .failure(error)
        }
    }

    private func handleRecordsReady() {
        guard waiting != nil, let result = take() else { return }
        completePoll(result)
    }

    private func completePoll(_ result: Result<[ShareRecord], ClientError>) {
        guard let waiting else { return }
        self.waiting = nil
        driver.sharePollEnded()
        runtime.loop.cancelTimer(waiting.timer)
        waiting.completion(result)
    }

    /// Sends the pending acknowledgements, releases the other records and leaves the group, waiting at most
    /// `closeTimeout`. Then closes the client.
    func close(_ completion: @escaping @Sendable () -> Void) {
        guard !isClosed else { return waitUntilEnded(completion) }
        isClosed = true
        endWaiters.append(completion)
        completePoll(.failure(.closed))
        let timer = runtime.loop.scheduleTimer(at: runtime.loop.now + closeTimeout) { [self] in
            finish()
        }
        driver.leaveShareGroup { [self] in
            runtime.loop.cancelTimer(timer)
            finish()
        }
    }

    /// Calls `completion` once the share consumer has finished closing.
    func waitUntilEnded(_ completion: @escaping @Sendable () -> Void) {
        if hasEnded { completion() } else { endWaiters.append(completion) }
    }

    private func finish() {
        guard !hasEnded else { return }
        hasEnded = true
        driver.close()
        let waiters = endWaiters
        endWaiters = []
        for waiter in waiters { waiter() }
    }
}
