internal import Model
internal import Ports

/// The event loop side of a `ShareConsumer`. It tracks the pending poll and the acknowledgement results.
final class ShareDesk {
    typealias Completion = @Sendable (Result<[ShareRecord], ClientError>) -> Void

    let driver: ClientDriver
    private let runtime: ClientRuntime
    private let closeLimit: Duration
    private var waiting: (timer: TimerID, completion: Completion)?
    /// The collected acknowledgement results. Nil until the first call to `takeOutcomes`.
    private var outcomes: [AcknowledgementOutcome]?
    private var isClosed = false
    private var hasEnded = false
    private var endWaiters: [@Sendable () -> Void] = []

    /// The maximum number of retained acknowledgement results. At the limit, the older half is dropped.
    static let outcomesMax = 10_000

    init(_ client: ClientConfiguration, _ share: ShareConfiguration, runtime: ClientRuntime) {
        self.runtime = runtime
        closeLimit = share.closeTimeout
        driver = ClientDriver(client, share: share, runtime: runtime)
        driver.onRecords = { [unowned self] in recordsCame() }
        driver.onAcknowledged = { [unowned self] in keep($0) }
    }

    private func keep(_ outcome: AcknowledgementOutcome) {
        guard let count = outcomes?.count else { return }
        if count == Self.outcomesMax { outcomes?.removeFirst(Self.outcomesMax / 2) }
        outcomes?.append(outcome)
    }

    func takeOutcomes() -> [AcknowledgementOutcome] {
        defer { outcomes = [] }
        return outcomes ?? []
    }

    /// Completes as soon as records or an error are available, or with an empty array after `timeout`.
    func poll(timeout: Duration, _ completion: @escaping Completion) {
        guard !isClosed else { return completion(.failure(.closed)) }
        guard waiting == nil else {
            return completion(.failure(.tooMany(limit: 1, of: "polls of one consumer")))
        }
        do { try driver.sharedPollBegan() } catch { return completion(.failure(error)) }
        if let result = take() {
            driver.sharedPollEnded()
            return completion(result)
        }
        let timer = runtime.loop.arm(at: runtime.loop.now + timeout) { [weak self] in
            self?.answer(.success([]))
        }
        waiting = (timer, completion)
    }

    private func take() -> Result<[ShareRecord], ClientError>? {
        do {
            let records = try driver.takeShared()
            return records.isEmpty ? nil : .success(records)
        } catch {
            return .failure(error)
        }
    }

    private func recordsCame() {
        guard waiting != nil, let result = take() else { return }
        answer(result)
    }

    private func answer(_ result: Result<[ShareRecord], ClientError>) {
        guard let waiting else { return }
        self.waiting = nil
        driver.sharedPollEnded()
        runtime.loop.disarm(waiting.timer)
        waiting.completion(result)
    }

    /// Sends the pending acknowledgements, releases the other records and leaves the group, waiting at most
    /// `closeLimit`. Then closes the client.
    func close(_ completion: @escaping @Sendable () -> Void) {
        guard !isClosed else { return waitUntilEnded(completion) }
        isClosed = true
        endWaiters.append(completion)
        answer(.failure(.closed))
        let timer = runtime.loop.arm(at: runtime.loop.now + closeLimit) { [self] in finish() }
        driver.leaveShared { [self] in
            runtime.loop.disarm(timer)
            finish()
        }
    }

    /// Calls `completion` once the close has completed.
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
