internal import ClientCore
internal import Model
internal import Ports

/// The `Consumer` state that is confined to the event loop. It tracks the pending poll and the rebalance listener.
final class ConsumerRuntime {
    typealias Completion = @Sendable (Result<[FetchedChunk], ClientError>) -> Void

    let driver: ClientDriver
    private let runtime: ClientRuntime
    private let closeTimeout: Duration
    private var waiting: (limit: Int, timer: TimerID, completion: Completion)?
    private let pollReminderDelay: Duration?
    private var pollReminder: TimerID?
    private var listener = RebalanceEventQueue()
    /// True once the application has interrupted the consumer. All later polls fail.
    private var isInterrupted = false
    /// True once `close` has been called. Polls return no more records.
    private var isClosed = false
    /// The callback that completes the consumer's close, or nil if no close is in progress.
    private var finishClose: (() -> Void)?
    /// True once the consumer has finished closing, even if it failed to commit or to leave the group in time.
    private var hasEnded = false

    init(
        _ configuration: ClientConfiguration, _ consumer: ConsumerConfiguration,
        runtime: ClientRuntime
    ) {
        self.runtime = runtime
        closeTimeout = consumer.group?.closeTimeout ?? .zero
        pollReminderDelay = consumer.group.map { min($0.maxPollInterval / 10, .seconds(3)) }
        driver = ClientDriver(configuration, consumer: consumer, runtime: runtime)
        driver.onRecords = { [unowned self] in handleRecordsReady() }
        driver.onRebalance = { [unowned self] in listener.enqueue($0) }
    }

    /// Polls for records. Calls `completion` as soon as records or an error are available, or with an empty array after
    /// `timeout`.
    func poll(atMost limit: Int, timeout: Duration, _ completion: @escaping Completion) {
        guard waiting == nil else {
            return completion(.failure(.limitExceeded(limit: 1, of: "polls of one consumer")))
        }
        guard !isInterrupted else { return completion(.failure(.closed)) }
        driver.pollStarted()
        if let result = take(atMost: limit) {
            driver.pollEnded()
            return completion(result)
        }
        let timer = runtime.loop.scheduleTimer(at: runtime.loop.now + timeout) { [weak self] in
            self?.completePoll(.success([]))
        }
        waiting = (limit, timer, completion)
    }

    /// Fails the pending poll with `cancelled`. No records are lost, because a poll takes them only as it completes.
    func cancelPoll() { completePoll(.failure(.cancelled)) }

    /// Calls `remind` if this method is not called again soon. A slow application then polls before it has processed
    /// all buffered records, so that commits and rebalances proceed and `max.poll.interval.ms` applies to a single
    /// record.
    func schedulePollReminder(_ remind: @escaping () -> Void) {
        if let timer = pollReminder.take() { runtime.loop.cancelTimer(timer) }
        guard let pollReminderDelay, !isClosed else { return }
        pollReminder = runtime.loop.scheduleTimer(at: runtime.loop.now + pollReminderDelay, remind)
    }

    private func take(atMost limit: Int) -> Result<[FetchedChunk], ClientError>? {
        do {
            let chunks = try driver.take(atMost: limit)
            return chunks.isEmpty ? nil : .success(chunks)
        } catch {
            return .failure(error)
        }
    }

    private func handleRecordsReady() {
        guard let waiting, let result = take(atMost: waiting.limit) else { return }
        completePoll(result)
    }

    private func completePoll(_ result: Result<[FetchedChunk], ClientError>) {
        guard let waiting else { return }
        self.waiting = nil
        driver.pollEnded()
        runtime.loop.cancelTimer(waiting.timer)
        waiting.completion(result)
    }

    /// Passes the next rebalance event to `completion`, or nil once the consumer is closed. The call also marks the
    /// previous event as handled.
    func nextEvent(_ completion: @escaping RebalanceEventQueue.Completion) {
        // Check `hasEnded` rather than `isClosed`, because a closing member still waits for the listener.
        guard !hasEnded else { return completion(nil) }
        driver.setHasRebalanceListener(true)
        if listener.isHandlingEvent { driver.rebalanceListenerFinished() }
        listener.wait(completion)
    }

    /// Unregisters the rebalance listener, so that rebalances no longer wait for it.
    func stopListening() {
        listener.end()
        driver.setHasRebalanceListener(false)
        driver.rebalanceListenerFinished()
    }

    /// Closes the consumer. A group member first tries to commit and leave the group, for at most `closeTimeout`.
    func close(_ completion: @escaping @Sendable () -> Void) {
        guard !isClosed, closeTimeout > .zero else {
            finish()
            return completion()
        }
        isClosed = true
        completePoll(.failure(.closed))
        var isOpen = true
        let finishOnce = { [self] in
            guard isOpen else { return }
            isOpen = false
            finishClose = nil
            finish()
            completion()
        }
        finishClose = finishOnce
        let timer = runtime.loop.scheduleTimer(at: runtime.loop.now + closeTimeout, finishOnce)
        driver.leave { [self] in
            runtime.loop.cancelTimer(timer)
            finishOnce()
        }
    }

    /// Fails pending and future polls so that the polling task can close the consumer. Completes a close that is
    /// already in progress.
    func interrupt() {
        isInterrupted = true
        if isClosed, !hasEnded { finishClose?() } else { completePoll(.failure(.closed)) }
    }

    private func finish() {
        isClosed = true
        hasEnded = true
        driver.close()
        listener.end()
        completePoll(.failure(.closed))
    }
}

/// A queue of rebalance events that have not been delivered to the application's listener yet.
struct RebalanceEventQueue {
    typealias Completion = @Sendable (RebalanceEvent?) -> Void

    private var events: [RebalanceEvent] = []
    private var waiting: Completion?
    /// True if an event has been delivered and the listener has not requested the next one yet.
    private(set) var isHandlingEvent = false

    /// The maximum number of events queued for a slow or absent listener. The oldest event is dropped first.
    static let eventsMax = 1_000

    mutating func enqueue(_ event: RebalanceEvent) {
        if let waiting {
            self.waiting = nil
            isHandlingEvent = true
            return waiting(event)
        }
        if events.count == Self.eventsMax { events.removeFirst() }
        events.append(event)
    }

    mutating func wait(_ completion: @escaping Completion) {
        waiting?(nil)
        waiting = nil
        isHandlingEvent = false
        guard !events.isEmpty else {
            waiting = completion
            return
        }
        isHandlingEvent = true
        completion(events.removeFirst())
    }

    mutating func end() {
        waiting?(nil)
        waiting = nil
    }
}
