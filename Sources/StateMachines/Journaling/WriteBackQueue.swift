public import Model

/// The queue that schedules the write-backs of one log directory (decision 0509). A *write-back* is a background flush
/// of one log, after which the journal no longer needs its copy of the log's batches.
///
/// The queue avoids bursts of writes, because a disk with an IOPS limit stalls all writes after a burst. It therefore
/// flushes the logs in small groups, called *batches*. Only one group is in flight at a time, and the queue normally
/// pauses between groups.
///
/// Until a log is flushed, its latest records may be durable only in the directory's journal. `retainedPosition` is the
/// position from which the journal must keep its data for these logs.
public struct WriteBackQueue<ID: Hashable & Sendable>: Sendable {
    /// The reason why a log must be flushed. A log can be queued for several reasons, and one flush satisfies all of
    /// them.
    public enum Reason: Int, CaseIterable, Sendable {
        /// The log has submitted record batches to the journal. The journal must keep these batches until the log is
        /// flushed.
        case journaledCommit
        case checkpoint
        /// The log's previous flush has failed, for example because the disk is full.
        case retry
        /// The flush starts at once, even if other flushes are in flight.
        case urgent
    }

    /// The current load on the log directory, which determines how quickly the queue flushes the logs.
    public struct Load: Sendable {
        /// How full the write buffers are, where 1 means full. The value is the higher of two fill levels:
        ///
        /// - The fill level of the journal's ring buffer.
        /// - The fill level of the memory for the tails.
        public var pressure: Double
        /// The start time of the latest commit in the log directory. Here, a commit is the disk I/O that makes new
        /// appends durable.
        public var lastCommit: Instant
        /// True if the log directory is low on disk space, or if the process is low on file descriptors.
        public var isScarce = false
        public var isStopping = false
        /// An upper limit for the number of logs that are flushed together.
        public var batchSizeMax = Int.max

        public init(pressure: Double, lastCommit: Instant) {
            self.pressure = pressure
            self.lastCommit = lastCommit
        }
    }

    public enum Step: Hashable, Sendable {
        /// Flush the logs with these IDs, and then call `flushSucceeded` or `flushFailed` for each ID.
        case flush([ID])
        /// Call `nextStep` again at this time, or earlier if the load on the log directory (`Load`) changes.
        case wait(until: Instant)
        /// Call `nextStep` again when another flush is queued or a running flush ends.
        case idle
    }

    /// How long the queue waits before it flushes a log, so that one flush covers more appends. The queue stops waiting
    /// early if the log directory becomes idle, or if memory, journal space or another resource runs low (see `Load`).
    static var collectionTime: Duration { .seconds(2) }
    static var retryBackoff: Duration { .seconds(1) }
    /// The time without appends after which the log directory counts as idle. The time is measured from
    /// `Load.lastCommit`. The queue flushes the logs of an idle directory without delay.
    static var quietTime: Duration { .seconds(1) }
    /// The longest pause between two rounds of log flushes. The queue uses this pause while the write buffers have
    /// plenty of space (`Load.pressure` is at most `lowPressure`). The pause gets shorter as the buffers fill up.
    static var pauseMax: Duration { .milliseconds(80) }
    static var lowPressure: Double { 0.5 }
    /// The buffer fill level (`Load.pressure`) at which the queue stops pausing between flushes. Two buffers count: the
    /// journal, and the memory for the tails. It is enough that either buffer reaches this level.
    static var highPressure: Double { 0.875 }
    static var batchSizes: (paced: Int, unpaced: Int, scarce: Int) { (4, 16, 500) }

    private enum Stage {
        case waiting
        case flushingInBatch
        case flushingAlone
    }

    private var stages: [ID: Stage] = [:]
    /// The queues of waiting flushes. There is one queue for each `Reason`, with the oldest flush first.
    ///
    /// An entry is not always removed when its flush starts. Code that reads a queue must skip the entries of flushes
    /// that are no longer waiting.
    private var lines = [ArraySlice<(id: ID, since: Instant)>](
        repeating: [], count: Reason.allCases.count)
    /// The journal position of each log flush, in ascending order. The journal must keep its entries from that position
    /// on until the flush has succeeded.
    ///
    /// Completed flushes are removed only from the front of the list. The first element always belongs to an unfinished
    /// flush, but later elements may belong to completed flushes.
    private var positions: ArraySlice<(id: ID, position: Int)> = []
    private var batchRemainder = 0
    private var lastBatchEnd: Instant?

    public init() {}

    /// The number of log flushes that are queued or in progress.
    public var count: Int { stages.count }

    /// The position from which the journal must keep its entries. A log needs its journal entries until the log has
    /// been flushed. The value is nil if no log in this queue needs any journal entries.
    public var retainedPosition: Int? { positions.first?.position }

    // MARK: Events

    /// Queues a flush of a log. If the flush is already queued and has not started, this method adds `reason` to the
    /// reasons for the flush.
    ///
    /// - Parameters:
    ///   - id: The ID of the flush. An ID must not be used again after `flushSucceeded`.
    ///   - position: A position in the journal. The journal must keep its data from this position onward until the
    ///     flush has succeeded.
    public mutating func add(_ id: ID, for reason: Reason, retaining position: Int?, now: Instant) {
        if let position {
            precondition(position >= positions.last?.position ?? 0, "the positions must ascend")
            positions.append((id, position))
        }
        guard stages[id] ?? .waiting == .waiting else { return }
        stages[id] = .waiting
        lines[reason.rawValue].append((id, now))
    }

    /// Records that a log's segments have been synced successfully, and removes the log's entry `id` from the queue.
    public mutating func flushSucceeded(_ id: ID, now: Instant) {
        endFlush(of: id, now: now)
        stages[id] = nil
        while let first = positions.first, stages[first.id] == nil { positions.removeFirst() }
        if positions.isEmpty { positions = [] }
    }

    /// Puts a failed log flush back into the queue for a retry. The journal must keep the log's record batches until a
    /// retry succeeds.
    public mutating func flushFailed(_ id: ID, waitingFor reason: Reason, now: Instant) {
        endFlush(of: id, now: now)
        stages[id] = .waiting
        lines[reason.rawValue].append((id, now))
    }

    private mutating func endFlush(of id: ID, now: Instant) {
        precondition(stages[id] ?? .waiting != .waiting, "the entry must have a flush in flight")
        guard stages[id] == .flushingInBatch else { return }
        batchRemainder -= 1
        lastBatchEnd = now
    }

    // MARK: Decisions

    /// Returns what the caller must do next: flush some logs, or wait. After a `flush` result, call this method again,
    /// because more flushes may already be due.
    public mutating func nextStep(under load: Load, now: Instant) -> Step {
        var ids: [ID] = []
        while oldest(for: .urgent) != nil { ids.append(take(.urgent, as: .flushingAlone)) }
        guard ids.isEmpty else { return .flush(ids) }
        guard batchRemainder == 0, let first = nextDue(under: load) else { return .idle }
        let quietSince = load.lastCommit + Self.quietTime
        let isUnpaced = load.pressure >= Self.highPressure || now >= quietSince
        var size = isUnpaced ? Self.batchSizes.unpaced : Self.batchSizes.paced
        var start = first.due
        if load.isScarce || load.isStopping {
            size = Self.batchSizes.scarce
        } else if !isUnpaced, let lastBatchEnd {
            start = max(start, min(lastBatchEnd + Self.pause(at: load.pressure), quietSince))
        }
        guard start <= now else { return .wait(until: start) }
        while ids.count < min(size, load.batchSizeMax), let next = nextDue(under: load),
            next.due <= now
        {
            ids.append(take(next.reason, as: .flushingInBatch))
        }
        batchRemainder = ids.count
        return .flush(ids)
    }

    private static func pause(at pressure: Double) -> Duration {
        let fraction = min(1, (highPressure - pressure) / (highPressure - lowPressure))
        return .nanoseconds(Int64(Double(pauseMax.inNanoseconds) * fraction))
    }

    /// Finds the next flush that is due. Flushes wait in separate queues, depending on why they were requested
    /// (`Reason`).
    ///
    /// - Returns: The `Reason` of the next flush and the time at which it is due, or nil if no flush is waiting.
    private mutating func nextDue(under load: Load) -> (reason: Reason, due: Instant)? {
        var next: (reason: Reason, due: Instant)?
        func consider(_ reason: Reason, due: Instant) {
            if due < next?.due ?? .distantFuture { next = (reason, due) }
        }
        if let since = oldest(for: .journaledCommit) {
            let isPressed = load.isScarce || load.isStopping || load.pressure >= Self.lowPressure
            let collected = min(since + Self.collectionTime, load.lastCommit + Self.quietTime)
            consider(.journaledCommit, due: isPressed ? since : collected)
        }
        if let since = oldest(for: .checkpoint) { consider(.checkpoint, due: since) }
        if let since = oldest(for: .retry) {
            consider(.retry, due: load.isStopping ? since : since + Self.retryBackoff)
        }
        return next
    }

    /// Returns the time at which the oldest waiting flush for `reason` was queued, or nil if there is no such flush.
    ///
    /// This method also removes outdated entries from the front of the queue. An entry is outdated once its flush has
    /// started.
    private mutating func oldest(for reason: Reason) -> Instant? {
        while let first = lines[reason.rawValue].first {
            if stages[first.id] == .waiting { return first.since }
            lines[reason.rawValue].removeFirst()
        }
        return nil
    }

    private mutating func take(_ reason: Reason, as stage: Stage) -> ID {
        let id = lines[reason.rawValue].removeFirst().id
        stages[id] = stage
        return id
    }
}
