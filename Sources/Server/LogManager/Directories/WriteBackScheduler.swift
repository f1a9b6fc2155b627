internal import Journaling
internal import LogDirectories
internal import LogStorage
internal import Model
internal import Ports
internal import Synchronization

/// Schedules the write-backs of one log directory (decision 0509). All event loops share the scheduler and its
/// `WriteBackQueue`.
///
/// When a log is due for a flush, the scheduler calls the `LogWriteBack` on the log's event loop to flush the log.
/// Until the flush has succeeded, the directory's journal must keep its copies of the log's batches. The scheduler
/// reports to the journal which data to keep and which data to discard.
///
/// The scheduler holds its lock while it calls the journal. Without the lock, one thread could instruct the journal to
/// discard data just after another thread has instructed the journal to keep that data. The journal never calls the
/// scheduler.
final class WriteBackScheduler: Sendable {
    struct EntryID: Hashable, Sendable {
        /// The ID of the event loop that owns the log, as returned by `register`.
        let owner: Int
        let number: Int
    }

    typealias Queue = WriteBackQueue<EntryID>

    private struct State {
        var queue = Queue()
        var owners: [LoopBound<LogWriteBack>] = []
        var lastCommit = Instant.zero
        /// The time at which the earliest pending timer for starting write-backs fires, or nil if no timer is set.
        var wakeTime: Instant?
        var isStopping = false
        var isClosed = false
    }

    private let journal: Journal?
    private let state = Mutex(State())

    init(journal: Journal?) { self.journal = journal }

    /// Registers the object that flushes the logs of one event loop. Returns an ID for that event loop, which the
    /// caller must use as `EntryID.owner` when it queues a flush.
    func register(_ owner: LoopBound<LogWriteBack>) -> Int {
        state.withLock { state in
            if !state.isClosed { state.owners.append(owner) }
            return state.owners.count - 1
        }
    }

    /// Queues a flush of a log. If a flush of the log is already queued, this method adds `reason` to that flush.
    ///
    /// The reason `.journaledCommit` has a second effect: the journal keeps all new entries until the flush has
    /// succeeded. Call this method with that reason before a log writes batches to the journal. Otherwise, the journal
    /// could discard the only durable copy of these batches.
    func add(_ id: EntryID, for reason: Queue.Reason, now: Instant) {
        state.withLock { state in
            let position = reason == .journaledCommit ? journal?.retainGroups() : nil
            state.queue.add(id, for: reason, retaining: position, now: now)
        }
    }

    /// Removes completed flushes from the queue, and lets the journal discard the entries that are no longer needed. A
    /// journal entry is needed until its batches have been flushed to the partition's log.
    func flushesSucceeded(_ ids: [EntryID], on loop: any EventLoop) {
        let now = loop.clock
        state.withLock { state in
            for id in ids { state.queue.flushSucceeded(id, now: now) }
            journal?.releaseGroups(below: state.queue.retainedPosition, on: loop)
        }
    }

    /// Queues a failed flush of a log for a retry.
    ///
    /// A broker that is stopping does not retry the flush. The log's unflushed batches then stay in the journal, and
    /// the next startup recovers them from there.
    func flushFailed(_ id: EntryID, waitingFor reason: Queue.Reason, now: Instant) {
        state.withLock { state in
            state.queue.flushFailed(id, waitingFor: reason, now: now)
            guard state.isStopping, reason == .retry else { return }
            state.isClosed = true
            journal?.close()
        }
    }

    /// Starts the log flushes that are due.
    ///
    /// - Parameter load: The log directory's load, as measured by the calling event loop. `load.lastCommit` is the
    ///   start time of the directory's latest sync of appended records. The scheduler keeps the newest such time from
    ///   all event loops, so passing an outdated time is harmless.
    /// - Parameter firedTimer: The deadline of the timer that has triggered this call, or nil if no timer has triggered
    ///   it.
    /// - Returns: The deadline for a new timer, or nil if no new timer is needed. The caller must set the timer, and
    ///   call this method again when the timer fires.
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

    /// Stops the scheduler from starting further flushes, and releases its references to each event loop's
    /// `LogWriteBack`.
    func close() { state.withLock { ($0.isClosed, $0.owners) = (true, []) } }
}
