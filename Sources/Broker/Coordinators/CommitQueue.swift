internal import Model
internal import Ports

/// What waits until the writes of a coordinator are committed: answers leave when everything they rest on is, their own
/// write or the last one of their key. Lives on the partition's loop.
final class CommitQueue {
    /// Requests that may wait at once, in one partition; more are sent away.
    static let waitingMax = 100_000

    /// The limit for an extended write timeout.
    static let timeoutMax = Duration.seconds(30)

    private struct Entry {
        let required: Offset
        let since: Instant
        let deadline: Instant
        let done: (ErrorCode) -> Void
    }

    private let log: CoordinatorLog
    private let loop: any Loop
    private let patience: Duration
    private var waiting: [Entry] = []
    /// Keys with writes that are not committed, and where the last one ends.
    private var lastWrites: [Identifier: Offset] = [:]
    /// Where the last write of all ends.
    private var lastWrite = Offset.zero
    private var isDrainArmed = false
    private var timer: TimerID?
    /// The oldest write that timed out and is not committed yet.
    private var overdue: (required: Offset, since: Instant)?
    /// The latency of the latest commit, if it exceeded half of the configured timeout after a write had timed out.
    /// Writes then get twice as long, so that slow replicas do not fail every retry.
    private var slowLatency = Duration.zero

    init(_ log: CoordinatorLog, on loop: any Loop, patience: Duration) {
        self.log = log
        self.loop = loop
        self.patience = patience
    }

    /// A write about `key` is in the log, up to `end`.
    func wrote(_ key: Identifier, upTo end: Offset) {
        lastWrites[key] = end
        lastWrite = max(lastWrite, end)
    }

    /// Runs `done` when everything below `required` is committed; with COORDINATOR_NOT_AVAILABLE if that takes too long
    /// for who waits, with NOT_COORDINATOR if the leadership ends before.
    func wait(
        for required: Offset, isPatient: Bool = false, _ done: @escaping (ErrorCode) -> Void
    ) {
        let timeout = max(patience, min(slowLatency * 2, Self.timeoutMax))
        let deadline = isPatient ? Instant.distantFuture : loop.now + timeout
        // Mostly at the end; a reader may wait for an earlier write than the last.
        var place = waiting.count
        while place > 0, waiting[place - 1].required > required { place -= 1 }
        waiting.insert(
            Entry(required: required, since: loop.now, deadline: deadline, done: done), at: place)
        armTimer()
        if required <= log.highWatermark { highWatermarkMoved() }
    }

    /// The same for all that is known of `key` (nil: of all keys); at once if it is committed.
    func whenCommitted(_ key: Identifier?, _ done: @escaping (ErrorCode) -> Void) {
        let last = key.map { lastWrites[$0] } ?? lastWrites.values.max()
        if let last, last > log.highWatermark {
            wait(for: last, done)
        } else {
            done(.none)
        }
    }

    /// Whether all that is known of `key` is committed.
    func isCommitted(_ key: Identifier) -> Bool {
        lastWrites[key].map { $0 <= log.highWatermark } ?? true
    }

    /// Called by the partition. What waited goes on at the end of the turn.
    func highWatermarkMoved() {
        guard !isDrainArmed, !waiting.isEmpty || overdue != nil else { return }
        isDrainArmed = true
        loop.atEndOfTurn { [weak self] in self?.drain() }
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
            slowLatency = latency * 2 > patience ? latency : .zero
        }
        // Nobody need wait for a write that is not committed: who asks later must.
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
        timer = loop.arm(at: first) { [weak self] in
            self?.timer = nil
            self?.giveUp()
        }
    }

    /// Writes that the other replicas do not confirm in time: nobody knows what will become of them.
    private func giveUp() {
        let now = loop.now
        let late = waiting.filter { $0.deadline <= now }
        waiting.removeAll { $0.deadline <= now }
        if overdue == nil, let first = late.first { overdue = (first.required, first.since) }
        for entry in late { entry.done(.coordinatorNotAvailable) }
        armTimer()
    }

    /// The leadership is over.
    func close() {
        if let timer { loop.disarm(timer) }
        timer = nil
        let left = waiting
        waiting = []
        for entry in left { entry.done(.notCoordinator) }
    }
}
