internal import Model
internal import Ports

/// A queue of callbacks that wait for a coordinator's writes to be committed, like Kafka's `DeferredEventQueue`. A
/// response waits for its own write, or for the last write to its key. Confined to the partition's loop.
final class DeferredEventQueue {
    /// The maximum number of requests that can wait in one partition. The coordinator rejects further requests.
    static let waitingMax = 100_000

    /// The upper bound for the write timeout, which is extended while commits are slow.
    static let timeoutMax = Duration.seconds(30)

    private struct Entry {
        let required: Offset
        let since: Instant
        let deadline: Instant
        let done: (ErrorCode) -> Void
    }

    private let log: CoordinatorLog
    private let loop: any EventLoop
    private let writeTimeout: Duration
    private var waiting: [Entry] = []
    /// The end offset of the last write to each key that may have uncommitted writes.
    private var lastWrites: [Identifier: Offset] = [:]
    /// The end offset of the last write to any key.
    private var lastWrite = Offset.zero
    private var isDrainArmed = false
    private var timer: TimerID?
    /// The oldest write that timed out and is not committed yet.
    private var overdue: (required: Offset, since: Instant)?
    /// The recent commit latency while commits are slow, or else zero. Commits count as slow from a write timeout until
    /// their latency falls to half of the configured timeout. The write timeout then becomes twice this latency, so
    /// that slow replicas do not make every retry fail.
    private var slowLatency = Duration.zero

    init(_ log: CoordinatorLog, on loop: any EventLoop, writeTimeout: Duration) {
        self.log = log
        self.loop = loop
        self.writeTimeout = writeTimeout
    }

    /// The current write timeout, which is longer than the configured timeout while commits are slow.
    private var timeout: Duration {
        guard slowLatency > .zero else { return writeTimeout }
        return max(writeTimeout, min(slowLatency * 2, Self.timeoutMax))
    }

    /// Records that a write to `key` was appended and ends at offset `end`.
    func recordWrite(_ key: Identifier, upTo end: Offset) {
        lastWrites[key] = end
        lastWrite = max(lastWrite, end)
    }

    /// Calls `done` when all offsets below `required` are committed. Passes COORDINATOR_NOT_AVAILABLE after a timeout,
    /// and NOT_COORDINATOR if leadership is lost first. `waitsIndefinitely` disables the timeout.
    func wait(
        for required: Offset, waitsIndefinitely: Bool = false, _ done: @escaping (ErrorCode) -> Void
    ) {
        let now = loop.now
        let deadline = waitsIndefinitely ? Instant.distantFuture : now + timeout
        // The entry usually belongs at the end, but a read may wait for an earlier write than the last one.
        var position = waiting.count
        while position > 0, waiting[position - 1].required > required { position -= 1 }
        waiting.insert(
            Entry(required: required, since: now, deadline: deadline, done: done), at: position
        )
        armTimer()
        if required <= log.highWatermark { highWatermarkMoved() }
    }

    /// Calls `done` when all writes to `key` (to all keys if nil) are committed, or immediately if they already are.
    func whenCommitted(_ key: Identifier?, _ done: @escaping (ErrorCode) -> Void) {
        let last = key.map { lastWrites[$0] } ?? lastWrites.values.max()
        if let last, last > log.highWatermark {
            wait(for: last, done)
        } else {
            done(.none)
        }
    }

    /// True if all writes to all keys are committed.
    var areAllWritesCommitted: Bool { lastWrite <= log.highWatermark }

    /// Returns true if all writes to `key` are committed.
    func isCommitted(_ key: Identifier) -> Bool {
        lastWrites[key].map { $0 <= log.highWatermark } ?? true
    }

    /// Schedules the completion of committed entries for the end of this loop iteration. Called by the partition.
    func highWatermarkMoved() {
        guard !isDrainArmed, !waiting.isEmpty || overdue != nil else { return }
        isDrainArmed = true
        loop.atEndOfIteration { self.drain() }
    }

    private func drain() {
        isDrainArmed = false
        guard log.isCurrent else { return }
        let committed = log.highWatermark
        let ready = Array(waiting.prefix { $0.required <= committed })
        waiting.removeFirst(ready.count)
        if let write = overdue, write.required <= committed {
            overdue = nil
            slowLatency = loop.now - write.since
        } else if slowLatency > .zero, let first = ready.first {
            let latency = max(loop.now - first.since, slowLatency / 2)
            slowLatency = latency * 2 > writeTimeout ? latency : .zero
        }
        // Keep uncommitted writes even if no request waits for them, because a later read must wait.
        if lastWrite <= committed {
            lastWrites.removeAll(keepingCapacity: true)
        } else if lastWrites.count > 2 * waiting.count + 64 {
            lastWrites = lastWrites.filter { $0.value > committed }
        }
        for entry in ready { entry.done(.none) }
    }

    private func armTimer() {
        guard timer == nil, let first = waiting.map(\.deadline).min(), first != .distantFuture
        else { return }
        timer = loop.scheduleTimer(at: first) { [weak self] in
            self?.timer = nil
            self?.failExpiredEntries()
        }
    }

    /// Fails the entries whose writes were not replicated in time. These writes may still be committed later.
    private func failExpiredEntries() {
        let now = loop.now
        let late = waiting.filter { $0.deadline <= now }
        waiting.removeAll { $0.deadline <= now }
        if overdue == nil, let first = late.first { overdue = (first.required, first.since) }
        for entry in late { entry.done(.coordinatorNotAvailable) }
        armTimer()
    }

    /// Fails all waiting entries with NOT_COORDINATOR after leadership is lost.
    func close() {
        if let timer { loop.cancelTimer(timer) }
        timer = nil
        let left = waiting
        waiting = []
        for entry in left { entry.done(.notCoordinator) }
    }
}
