internal import LogStorage
internal import Model
internal import Ports
internal import Synchronization

/// The `WriteBackQueue` of one log directory, which all event loops share (decision 0509). It passes the due logs to
/// each loop's `LogWriteBack`, and lets the journal discard its copies of the batches of the flushed logs.
///
/// The journal is called under the scheduler's lock, so that a release on one thread cannot discard journal data that a
/// flush queued on another thread has just retained. The journal never calls the scheduler.
final class WriteBackScheduler: Sendable {
    struct EntryID: Hashable, Sendable {
        /// The number that `register` has returned for the event loop that owns the log.
        let owner: Int
        let number: Int
    }

    typealias Queue = WriteBackQueue<EntryID>

    private struct State {
        var queue = Queue()
        var owners: [LoopBound<LogWriteBack>] = []
        var lastCommit = Instant.zero
        /// The time of the earliest pending timer.
        var wakeTime: Instant?
        var isStopping = false
        var isClosed = false
    }

    private let journal: Journal?
    private let state = Mutex(State())

    init(journal: Journal?) { self.journal = journal }

    /// Registers an event loop's `LogWriteBack`, and returns the number that identifies it in `EntryID.owner`.
    func register(_ owner: LoopBound<LogWriteBack>) -> Int {
        state.withLock { state in
            if !state.isClosed { state.owners.append(owner) }
            return state.owners.count - 1
        }
    }

    /// Queues a flush, or adds another reason to a queued flush. For the reason `journaledCommit`, the journal keeps
    /// everything that it writes from now on until this flush has succeeded.
    func add(_ id: EntryID, for reason: Queue.Reason, now: Instant) {
        state.withLock { state in
            let position = reason == .journaledCommit ? journal?.retainGroups() : nil
            state.queue.add(id, for: reason, retaining: position, now: now)
        }
    }

    /// Removes completed flushes from the queue, and lets the journal release the data that no other queued flush
    /// needs.
    func flushesSucceeded(_ ids: [EntryID], on loop: any EventLoop) {
        let now = loop.clock
        state.withLock { state in
            for id in ids { state.queue.flushSucceeded(id, now: now) }
            journal?.releaseGroups(below: state.queue.retainedPosition, on: loop)
        }
    }

    /// Queues a failed flush again. A broker that is stopping does not wait for a retry, and leaves the batches in the
    /// journal for its next startup.
    func flushFailed(_ id: EntryID, waitingFor reason: Queue.Reason, now: Instant) {
        state.withLock { state in
            state.queue.flushFailed(id, waitingFor: reason, now: now)
            guard state.isStopping, reason == .retry else { return }
            state.isClosed = true
            journal?.close()
        }
    }

    /// Starts the flushes that are due. Returns the time at which the caller must call this method again, with that
    /// time as `firedTimer`, or nil if no new timer is needed.
    ///
    /// - Parameter load: The directory's load without the journal's usage, which this method reads itself.
    ///   `load.lastCommit` may be outdated.
    func advance(under load: Queue.Load, firedTimer: Instant?, now: Instant) -> Instant? {
        var load = load
        load.pressure = max(load.pressure, journal?.usedFraction ?? 0)
        let (due, owners, wakeTime) = state.withLock { [load] state in
            Self.takeDueEntries(from: &state, under: load, firedTimer: firedTimer, now: now)
        }
        for (index, owner) in owners.enumerated() {
            let numbers = due.filter { $0.owner == index }.map(\.number)
            if !numbers.isEmpty { owner.run { $0.flush(numbers[...]) } }
        }
        return wakeTime
    }

    private static func takeDueEntries(
        from state: inout State, under load: Queue.Load, firedTimer: Instant?, now: Instant
    ) -> (due: [EntryID], owners: [LoopBound<LogWriteBack>], wakeTime: Instant?) {
        guard !state.isClosed else { return ([], [], nil) }
        if state.wakeTime == firedTimer { state.wakeTime = nil }
        state.lastCommit = max(state.lastCommit, load.lastCommit)
        var (load, due) = (load, [EntryID]())
        (load.lastCommit, load.isStopping) = (state.lastCommit, state.isStopping)
        while true {
            switch state.queue.nextStep(under: load, now: now) {
            case .flush(let ids): due += ids
            case .wait(let time) where time < state.wakeTime ?? .distantFuture:
                state.wakeTime = time
                return (due, due.isEmpty ? [] : state.owners, time)
            case .wait, .idle: return (due, due.isEmpty ? [] : state.owners, nil)
            }
        }
    }

    /// Flushes the remaining logs without pauses, because the broker is stopping.
    func flushAll() {
        let owner = state.withLock { state in
            state.isStopping = true
            return state.owners.first
        }
        owner?.post { $0.advance() }
    }

    /// Starts no further flush, and releases the references to the event loops' components.
    func close() { state.withLock { ($0.isClosed, $0.owners) = (true, []) } }
}
