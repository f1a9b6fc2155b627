public import Model

/// Acknowledgements, lock expiry, and changes of the log start offset.
extension SharePartition {
    /// Applies a member's acknowledgements. Returns true if the request can be completed immediately. Otherwise the
    /// request, identified by `ticket`, waits for the write that persists the acknowledgements (see `writeEnded`).
    public mutating func acknowledge(
        _ acknowledgement: ShareAcknowledgement, by member: Identifier, _ ticket: RequestTicket,
        now: Instant
    ) throws(AcknowledgementError) -> Bool {
        defer { assertInvariants() }
        if acknowledgement.isRenewal, !settings.allowsRenewal { throw .renewalDisabled }
        for part in acknowledgement.parts { try check(part.range, isLockedTo: member) }
        // Offsets below the start must wait for a pending write, because a new leader could revert an unsaved start.
        var isDone =
            !(hasPendingWrite
            && acknowledgement.parts.contains { $0.range.lowerBound < startOffset })
        for (range, type) in acknowledgement.parts where range.upperBound > startOffset {
            let range = max(range.lowerBound, startOffset)..<range.upperBound
            if type != .renew {
                beginAcknowledging(range, type)
                isDone = false
            } else {
                renew(range, until: now + settings.lockDuration)
            }
        }
        if !isDone {
            nextWriteWaiters.append(ticket)
            needsWrite = true
        }
        return isDone
    }

    /// Throws unless the member holds the lock on all records in `range`. Offsets below the start offset are already
    /// finished and are ignored.
    private func check(
        _ range: Range<Offset>, isLockedTo member: Identifier
    ) throws(AcknowledgementError) {
        guard range.upperBound > startOffset else { return }
        guard !inFlightBatches.isEmpty else { throw .notAcquired }
        guard range.upperBound <= endOffset else { throw .unknownRecords }
        var index = inFlightBatches.index(from: max(range.lowerBound, startOffset))
        guard index < inFlightBatches.all.count, inFlightBatches.all[index].first < range.upperBound
        else {
            throw .notAcquired
        }
        while index < inFlightBatches.all.count, inFlightBatches.all[index].first < range.upperBound
        {
            guard case .acquired(let lock) = inFlightBatches.all[index].state, lock.member == member
            else {
                throw .notAcquired
            }
            index += 1
        }
    }

    private mutating func beginAcknowledging(
        _ range: Range<Offset>, _ type: AcknowledgeType
    ) {
        let settings = settings
        inFlightBatches.change(range) { run in
            guard case .acquired(let lock) = run.state else {
                preconditionFailure("only acquired records can be acknowledged")
            }
            let (outcome, cause) = settings.outcome(of: type, deliveryCount: run.deliveryCount)
            run.state = .acknowledging(lock, outcome, isSent: false)
            run.deadLetterCause = cause
        }
    }

    private mutating func renew(_ range: Range<Offset>, until deadline: Instant) {
        inFlightBatches.change(range) { run in
            guard case .acquired(var lock) = run.state else {
                preconditionFailure("only the locks of acquired records can be renewed")
            }
            lock.until = deadline
            run.state = .acquired(lock)
        }
    }

    // MARK: Releasing locks

    /// Releases all records that a departed member had acquired.
    public mutating func memberLeft(_ member: Identifier) {
        releaseLocks { $0.member == member }
    }

    /// Releases the records whose acquisition lock has expired. Returns true if there were any.
    @discardableResult
    public mutating func timePassed(now: Instant) -> Bool {
        guard let due = nextDeadline, due <= now else { return false }
        let hasFreed = releaseLocks { $0.until <= now }
        nextDeadline = nil
        for run in inFlightBatches.all {
            guard case .acquired(let lock) = run.state else { continue }
            nextDeadline = min(nextDeadline ?? lock.until, lock.until)
        }
        return hasFreed
    }

    @discardableResult
    private mutating func releaseLocks(_ shouldRelease: (AcquisitionLock) -> Bool) -> Bool {
        defer { assertInvariants() }
        let settings = settings
        var first: Offset?
        inFlightBatches.changeAll { run in
            guard case .acquired(let lock) = run.state, shouldRelease(lock) else { return false }
            run.release(settings)
            first = first ?? run.first
            return true
        }
        guard let first else { return false }
        searchFrom = min(searchFrom, first)
        needsWrite = true
        dropFinished()
        return true
    }

    // MARK: Log start offset

    /// Drops the state of records below the new log start offset. The change is persisted with the next write.
    public mutating func logStartMoved(to offset: Offset) {
        guard offset > startOffset else { return }
        defer { assertInvariants() }
        inFlightBatches.removeAll(below: offset)
        startOffset = offset
        endOffset = max(endOffset, offset)
        dropFinished()
    }

    /// Advances the start offset past acknowledged and archived records.
    mutating func dropFinished() {
        let live = inFlightBatches.all.firstIndex { !$0.isFinished }
        startOffset = live.map { inFlightBatches.all[$0].first } ?? endOffset
        if live != 0 { inFlightBatches.removeAll(below: startOffset) }
        searchFrom = max(searchFrom, startOffset)
    }
}
