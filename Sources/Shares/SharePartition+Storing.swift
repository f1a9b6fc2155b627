public import Coordination
public import Model

/// Persistence of the delivery state. One write is in flight at a time, and changes made meanwhile share the next.
extension SharePartition {
    /// Returns the next update to persist, or nil if a write is in flight or nothing has changed. After a non-nil
    /// result, the caller must call `writeEnded`.
    ///
    /// The update has the start offset that applies once the write succeeds, and omits all batches below it.
    public mutating func beginWrite() -> ShareWrite? {
        guard wantsWrite, sent == nil else { return nil }
        wantsWrite = false
        sent = gathering
        gathering = []
        var start: Offset?
        var liveCount: Int64 = 0
        var batches: [StateBatch] = []
        runs.changeAll { run in
            let told = run.told
            if !run.willBeOver {
                start = start ?? run.first
                liveCount += run.count
            }
            if start != nil, let told { batches.join(told) }
            return run.noteSent()
        }
        let from = start ?? endOffset
        return ShareWrite(
            startOffset: from, finishedCount: endOffset - from - liveCount, batches: batches)
    }

    /// Completes the write in flight. Returns the tickets of the requests whose acknowledgements it carried.
    public mutating func writeEnded(isStored: Bool, now: Instant) -> [Ticket] {
        guard let tickets = sent else { preconditionFailure("a write must be in flight") }
        defer { assertInvariants() }
        sent = nil
        var free: Offset?
        var due: Instant?
        let deliveriesMax = settings.deliveriesMax
        // After a failure, the next write carries the unsaved changes.
        if !isStored { wantsWrite = true }
        runs.changeAll { run in
            let wasSent = run.saving == .sent
            if wasSent { run.saving = isStored ? .saved : .unsaved }
            guard case .settling(let lock, let outcome, isSent: true) = run.state else {
                return wasSent
            }
            if isStored {
                run.state = outcome.state
            } else if lock.until > now {
                run.state = .acquired(lock)
                due = min(due ?? lock.until, lock.until)
            } else {
                run.state = run.deliveries >= deliveriesMax ? .archived : .available
                run.saving = .unsaved
            }
            if run.isAvailable { free = free ?? run.first }
            return true
        }
        if let free { searchFrom = min(searchFrom, free) }
        if let due { nextDeadline = min(nextDeadline ?? due, due) }
        dropFinished()
        return tickets
    }

    /// True if a write is in flight or needed.
    public var isStoring: Bool { sent != nil || wantsWrite }

    func assertInvariants() {
        assert(startOffset <= endOffset, "the start offset must not exceed the end offset")
        assert((startOffset == endOffset) == runs.isEmpty, "in-flight records must be tracked")
        assert(runs.all.first.map { !$0.isOver && $0.first == startOffset } ?? true)
        assert(runs.all.last.map { $0.end <= endOffset } ?? true)
        assert(runs.areInOrder, "in-flight batches must be sorted and merged")
    }
}

extension DeliveryRun {
    /// True if the run is acknowledged or archived, or will be once the write that starts now succeeds.
    fileprivate var willBeOver: Bool {
        if case .settling(_, let outcome, _) = state { return outcome != .available }
        return isOver
    }

    /// The run's change that has not been sent for persistence yet, or nil if there is none.
    fileprivate var told: StateBatch? {
        switch state {
        case .settling(_, let outcome, isSent: false):
            return StateBatch(first..<end, outcome, deliveries: deliveries)
        case .available where isUnsaved:
            return StateBatch(first..<end, .available, deliveries: deliveries)
        case .archived where isUnsaved:
            return StateBatch(first..<end, .archived, deliveries: deliveries)
        case .acquired where isUnsaved:
            // The records were acquired again before their release was persisted. Persist the released state.
            return StateBatch(first..<end, .available, deliveries: deliveries - 1)
        case .available, .acquired, .settling, .acknowledged, .archived:
            return nil
        }
    }

    fileprivate mutating func noteSent() -> Bool {
        let isChanged = isUnsaved
        if isUnsaved { saving = .sent }
        if case .settling(let lock, let outcome, isSent: false) = state {
            state = .settling(lock, outcome, isSent: true)
            return true
        }
        return isChanged
    }
}

extension [StateBatch] {
    /// Appends a batch, or extends the last one if the two are adjacent and have the same state and delivery count.
    fileprivate mutating func join(_ batch: StateBatch) {
        if let last, last.end == batch.first, last.outcome == batch.outcome,
            last.deliveries == batch.deliveries
        {
            self[count - 1].end = batch.end
        } else {
            append(batch)
        }
    }
}
