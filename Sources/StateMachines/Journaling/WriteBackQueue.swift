public import Model

/// The order and the pace in which one log directory flushes its logs in the background (decision 0509).
///
/// An *entry* stands for one flush of one log. The journal must keep its data from `retainedPosition` on, because the
/// logs in this queue may not have synced that data in their segments yet.
///
/// A disk that limits its writes per second serves a burst at full speed, and then stalls all writes, including the
/// journal's writes. The queue therefore flushes small *batches* of logs with pauses, and has one batch in flight.
public struct WriteBackQueue<ID: Hashable & Sendable>: Sendable {
    /// The reason why an entry waits. An entry can wait for several reasons, and one flush serves all of them.
    public enum Reason: Int, CaseIterable, Sendable {
        /// The log has submitted batches to the journal, which must keep them until the log is flushed.
        case journaledCommit
        case checkpoint
        /// The entry's flush has failed, for example because the disk is full.
        case retry
        /// The flush starts at once, even if other flushes are in flight.
        case urgent
    }

    /// The state of the log directory, which determines the pace.
    public struct Load: Sendable {
        /// The larger of two fractions: the used part of the memory budget for unwritten batches, and the used part of
        /// the journal's ring.
        public var pressure: Double
        /// The time at which a log in the directory last started to make new appends durable.
        public var lastCommit: Instant
        /// True if disk space or file descriptors are scarce.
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
        /// Flush these logs, and then call `flushSucceeded` or `flushFailed` for each entry.
        case flush([ID])
        /// Call `nextStep` again at this time, or earlier if the load changes.
        case wait(until: Instant)
        /// Call `nextStep` again when an entry is added or a flush ends.
        case idle
    }

    /// The time for which a log collects appends before its flush, unless the directory is quiet or under pressure.
    static var collectionTime: Duration { .seconds(2) }
    static var retryBackoff: Duration { .seconds(1) }
    /// The time without new appends to make durable, after which the directory counts as quiet.
    static var quietTime: Duration { .seconds(1) }
    /// The pause between two batches of flushes while the pressure is at most `lowPressure`.
    static var pauseMax: Duration { .milliseconds(80) }
    static var lowPressure: Double { 0.5 }
    /// The pressure from which batches of flushes follow each other without a pause.
    static var highPressure: Double { 0.875 }
    static var batchSizes: (paced: Int, unpaced: Int, scarce: Int) { (4, 16, 500) }

    private enum Stage {
        case waiting
        case flushingInBatch
        case flushingAlone
    }

    private var stages: [ID: Stage] = [:]
    /// The entries for each `Reason`, oldest first. An element is outdated if its entry no longer waits.
    private var lines = [ArraySlice<(id: ID, since: Instant)>](
        repeating: [], count: Reason.allCases.count)
    /// The journal positions that the entries retain, in ascending order. Elements of finished entries may remain, but
    /// never at the front.
    private var positions: ArraySlice<(id: ID, position: Int)> = []
    private var batchRemainder = 0
    private var lastBatchEnd: Instant?

    public init() {}

    /// The number of entries that wait or are being flushed.
    public var count: Int { stages.count }

    /// The position of the oldest journal group that an entry needs, or nil if no entry needs a group.
    public var retainedPosition: Int? { positions.first?.position }

    // MARK: Events

    /// Adds an entry, or another reason for an entry whose log has not begun its flush. An ID must not be used again
    /// after `flushSucceeded`.
    ///
    /// - Parameter position: The journal position from which the log's next journal entries must be kept.
    public mutating func add(_ id: ID, for reason: Reason, retaining position: Int?, now: Instant) {
        if let position {
            precondition(position >= positions.last?.position ?? 0, "the positions must ascend")
            positions.append((id, position))
        }
        guard stages[id] ?? .waiting == .waiting else { return }
        stages[id] = .waiting
        lines[reason.rawValue].append((id, now))
    }

    /// Removes an entry whose flush has synced the log's segments.
    public mutating func flushSucceeded(_ id: ID, now: Instant) {
        endFlush(of: id, now: now)
        stages[id] = nil
        while let first = positions.first, stages[first.id] == nil { positions.removeFirst() }
        if positions.isEmpty { positions = [] }
    }

    /// Queues an entry again after its flush has failed. The entry still retains its journal position.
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

    /// Returns the next step. After a `flush` step, another step may be due at once.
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

    /// Returns the reason whose oldest entry is due first, and the time at which that entry is due.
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

    /// Returns the time since which the oldest entry has waited for `reason`. Removes the outdated elements before it.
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
