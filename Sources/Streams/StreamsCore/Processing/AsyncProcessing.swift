internal import Model

/// The limits of an asynchronous processor. Each task applies the limits separately.
public struct AsyncOptions: Hashable, Sendable {
    /// The maximum number of records whose calls are running or whose results are waiting for an earlier record, from
    /// 1 to 10,000. The task takes no further input while the processor holds this many records.
    public var maxConcurrency: Int

    /// The time within which each call must return, from 1 ms to 1 hour. After this time, the call is cancelled, and
    /// the processing error handler receives an ``AsyncTimeoutError``.
    ///
    /// A commit waits for all calls, and up to four calls with the same key run one after another. Under exactly-once,
    /// `transaction.timeout.ms` should therefore exceed four times this timeout.
    public var timeout: Duration

    /// Creates the limits of an asynchronous processor. The topology validates the limits when the processor is added.
    public init(maxConcurrency: Int = 16, timeout: Duration = .seconds(2)) {
        self.maxConcurrency = maxConcurrency
        self.timeout = timeout
    }

    var isValid: Bool {
        (1...10_000).contains(maxConcurrency) && timeout >= .milliseconds(1)
            && timeout <= .seconds(3600)
    }
}

/// An error that reports that a call of an asynchronous processor did not return within ``AsyncOptions/timeout``.
public struct AsyncTimeoutError: Error, Hashable, Sendable, CustomStringConvertible {
    /// The timeout that the call exceeded.
    public let timeout: Duration

    /// A message with the timeout and a remedy.
    public var description: String {
        "The asynchronous call did not return within \(timeout.inMilliseconds) ms. Check the service that the "
            + "processor calls, or increase the processor's timeout."
    }
}

/// The call of an asynchronous processor for one record.
///
/// The task decides when the call starts. The owner of the task runs `operation`, enforces `timeout`, and passes the
/// outcome to `finish` on the task's thread.
package final class AsyncCall {
    package typealias Outcome = Result<any Sendable, any Error>
    package typealias Operation = @Sendable () async -> Outcome

    /// The legal transitions are `waiting → running → finished`.
    fileprivate enum State {
        case waiting, running
        case finished(Outcome)
    }

    package let operation: Operation
    package let timeout: Duration
    fileprivate let key: AnyHashable?
    /// The state of the task when the processor received the record. The task restores it to forward the result.
    fileprivate let origin: (record: RecordContext, input: InputRecord?, streamTime: Int64)
    fileprivate var state = State.waiting

    fileprivate init(
        key: AnyHashable?, timeout: Duration, task: TaskContext, operation: @escaping Operation
    ) {
        self.operation = operation
        self.timeout = timeout
        self.key = key
        origin = (task.stores.record, task.currentInput, task.streamTime)
    }

    /// The outcome of a call that has not returned within `timeout`.
    package var timeoutOutcome: Outcome { .failure(AsyncTimeoutError(timeout: timeout)) }

    /// Stores the outcome of a running call. Only the first outcome counts. A closed task never forwards the outcome.
    package func finish(_ outcome: Outcome) {
        if case .running = state { state = .finished(outcome) }
    }
}

/// The calls of one asynchronous processor in one task, in the order of their records (decision 0239).
///
/// Only the first `maxConcurrency` calls may run, and a call starts only after the earlier calls with the same key have
/// finished. Results are forwarded from the front of the queue, so their order does not depend on timing.
final class AsyncCallQueue {
    /// The number of calls with the same key at which the task takes no further input. These calls run one after
    /// another, so the limit bounds the time for which a commit waits.
    private static let callsPerKeyMax = 4

    private let processor: String
    private let options: AsyncOptions
    private let forward: (any Sendable) throws -> Void
    private var calls: ArraySlice<AsyncCall> = []
    private var callCounts: [AnyHashable: Int] = [:]
    /// The number of keys that have at least `callsPerKeyMax` calls.
    private var fullKeyCount = 0

    /// Creates the queue of a processor. `forward` passes the result of a call to the processor's children.
    init(
        processor: String, options: AsyncOptions, forward: @escaping (any Sendable) throws -> Void
    ) {
        self.processor = processor
        self.options = options
        self.forward = forward
    }

    var isEmpty: Bool { calls.isEmpty }
    var isFull: Bool { calls.count >= options.maxConcurrency || fullKeyCount > 0 }

    /// Adds a call for the task's current record. Calls without a key never wait for each other.
    func append(key: AnyHashable?, task: TaskContext, operation: @escaping AsyncCall.Operation) {
        calls.append(
            AsyncCall(key: key, timeout: options.timeout, task: task, operation: operation))
        guard let key else { return }
        callCounts[key, default: 0] += 1
        if callCounts[key] == Self.callsPerKeyMax { fullKeyCount += 1 }
    }

    /// Returns the calls that may start now, and marks them as running.
    func takeStartableCalls() -> [AsyncCall] {
        var busyKeys: Set<AnyHashable> = []
        var startable: [AsyncCall] = []
        for call in calls.prefix(options.maxConcurrency) {
            if case .finished = call.state { continue }
            let isFirstOfKey = call.key.map { busyKeys.insert($0).inserted } ?? true
            guard isFirstOfKey, case .waiting = call.state else { continue }
            call.state = .running
            startable.append(call)
        }
        return startable
    }

    /// Forwards the results at the front of the queue, and passes errors to the processing error handler. Returns true
    /// if the queue has become shorter.
    func forwardResults(task: TaskContext) throws(StreamsError) -> Bool {
        let streamTime = task.streamTime
        defer { (task.streamTime, task.asyncInput) = (streamTime, nil) }
        var hasForwarded = false
        while let call = calls.first, case .finished(let outcome) = call.state {
            removeFirstCall()
            hasForwarded = true
            let (record, input, callStreamTime) = call.origin
            (task.stores.record, task.streamTime) = (record, callStreamTime)
            task.asyncInput = (position: task.position, record: input)
            do {
                try forward(outcome.get())
            } catch {
                try task.handle(error, as: .processing, in: processor)
            }
        }
        return hasForwarded
    }

    private func removeFirstCall() {
        let key = calls.removeFirst().key
        // A slice keeps its removed elements alive.
        if calls.isEmpty { calls = [] }
        guard let key, let count = callCounts[key] else { return }
        callCounts[key] = count == 1 ? nil : count - 1
        if count == Self.callsPerKeyMax { fullKeyCount -= 1 }
    }
}

/// A processor that adds a call of `body` to its task's `AsyncCallQueue` for each record.
struct AsyncProcessor<Key: Hashable & Sendable, Value: Sendable>: Processor {
    private let task: TaskContext
    private let queue: AsyncCallQueue
    private let body: @Sendable (StreamRecord<Key, Value>) async throws -> any Sendable

    init<NewKey: Sendable, NewValue: Sendable>(
        context: ProcessorContext<NewKey, NewValue>, options: AsyncOptions,
        body:
            @escaping @Sendable (StreamRecord<Key, Value>) async throws -> [StreamRecord<
                NewKey, NewValue
            >]
    ) {
        self.body = { try await body($0) }
        task = context.task
        queue = AsyncCallQueue(processor: context.processorName, options: options) { result in
            guard let records = result as? [StreamRecord<NewKey, NewValue>] else {
                preconditionFailure("the outcome of a call must come from that call's operation")
            }
            for record in records { try context.forward(record) }
        }
        task.asyncQueues.append(queue)
    }

    func process(_ record: StreamRecord<Key, Value>) {
        queue.append(key: record.key.map { AnyHashable($0) }, task: task) { [body] in
            do {
                return .success(try await body(record))
            } catch {
                return .failure(error)
            }
        }
    }
}
