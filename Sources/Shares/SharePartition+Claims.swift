public import Model

/// Acquisition of records by members.
extension SharePartition {
    /// Starts an acquisition. Call `take` with each log batch in turn, starting with the batch at `nextOffset`.
    public mutating func claim(_ wish: ShareWish, now: Instant) -> ShareClaim {
        ShareClaim(wish, from: nextOffset, until: now + settings.lock)
    }

    /// Acquires the available records of one log batch. Returns true if the batch must be sent to the member.
    public mutating func take(_ batch: LoggedBatch, for claim: inout ShareClaim) -> Bool {
        guard !claim.isFull else { return false }
        defer { assertInvariants() }
        let start = startOffset
        // Persist a start offset that moved past undeliverable records, so that the reported lag reflects it.
        defer { if startOffset > start { wantsWrite = true } }
        // Any offsets between the previous batch and this one were removed by compaction.
        archive(claim.position..<max(claim.position, batch.first))
        let from = max(claim.position, batch.first)
        claim.position = max(claim.position, batch.end)
        guard from < batch.end else { return false }
        guard !batch.isVoid else {
            archive(from..<batch.end)
            passOver(to: batch.end)
            return false
        }
        let before = claim.count
        claim.beginBatch(of: batch.end - batch.first)
        takeAgain(from..<batch.end, for: &claim)
        if endOffset < batch.end, claim.hasRoom {
            takeNew(max(from, endOffset)..<batch.end, for: &claim)
        }
        claim.endBatch()
        guard claim.count > before else { return false }
        nextDeadline = min(nextDeadline ?? claim.lock.until, claim.lock.until)
        return true
    }

    /// Undoes an acquisition whose records will not reach the member. It does not count as a delivery.
    public mutating func takeBack(_ claim: ShareClaim) {
        guard let first = claim.acquired.first?.first else { return }
        defer { assertInvariants() }
        for records in claim.acquired {
            runs.change(records.first..<records.end) { run in
                run.state = .available
                run.deliveries -= 1
            }
        }
        searchFrom = min(searchFrom, first)
    }

    /// Acquires available records below `endOffset`, which were delivered or skipped before.
    private mutating func takeAgain(_ range: Range<Offset>, for claim: inout ShareClaim) {
        var from = range.lowerBound
        while from < range.upperBound, claim.hasRoom {
            let index = runs.index(from: from)
            guard index < runs.all.count, runs.all[index].first < range.upperBound else { return }
            let run = runs.all[index]
            from = max(from, run.first)
            let end = min(run.end, range.upperBound)
            if run.isAvailable { take(from..<end, of: run, for: &claim) }
            from = end
        }
    }

    /// Acquires part of an available run, throttling redelivery to isolate poison records. A record that crashes its
    /// consumer also fails the records delivered with it, and all of them would reach the delivery limit. From
    /// `deliveriesSuspect` on, a member therefore gets at most half of the log batch, then a quarter, and so on. On its
    /// last attempt, each record is delivered alone.
    private mutating func take(
        _ part: Range<Offset>, of run: DeliveryRun, for claim: inout ShareClaim
    ) {
        var count = min(part.upperBound - part.lowerBound, claim.room)
        let isLast = settings.deliveriesMax > 2 && run.deliveries >= settings.deliveriesMax - 1
        let isSuspect = isLast || run.deliveries >= settings.deliveriesSuspect
        if isSuspect {
            let halvings = Int(run.deliveries) - settings.deliveriesSuspect + 1
            let quota = isLast ? 1 : max(1, claim.batchCount >> halvings)
            count = min(count, claim.roomForSuspects(atMost: quota))
        }
        guard count > 0, isSuspect || !claim.hasSuspects else { return claim.close() }
        let range = part.lowerBound..<part.lowerBound + count
        let lock = claim.lock
        let deliveries = run.deliveries == .max ? .max : run.deliveries + 1
        runs.change(range) { run in
            run.state = .acquired(lock)
            run.deliveries = deliveries
        }
        claim.add(range, deliveries, areSuspect: isSuspect)
        if isLast { claim.close() }
    }

    /// Acquires records that have never been delivered, subject to the in-flight limit.
    private mutating func takeNew(_ range: Range<Offset>, for claim: inout ShareClaim) {
        let inFlight = runs.isEmpty ? 0 : range.lowerBound - startOffset
        let room = min(Int64(settings.inFlightMax), Self.runsMax) - inFlight
        guard room > 0, !claim.hasSuspects else { return claim.close() }
        var count = min(range.upperBound - range.lowerBound, claim.room, Self.runsMax - inFlight)
        if claim.isStrict { count = min(count, room) }
        let end = range.lowerBound + count
        if runs.isEmpty { startOffset = range.lowerBound }
        runs.append(
            DeliveryRun(
                first: range.lowerBound, end: end, deliveries: 1, state: .acquired(claim.lock)))
        endOffset = end
        claim.add(range.lowerBound..<end, 1)
    }

    /// Archives the available records in `range`, because they are no longer in the log or must not be delivered.
    private mutating func archive(_ range: Range<Offset>) {
        guard !range.isEmpty, range.lowerBound < endOffset else { return }
        runs.change(range) { run in if run.isAvailable { run.state = .archived } }
        dropFinished()
    }

    /// Advances `endOffset` to `offset`, skipping records that must not be delivered.
    private mutating func passOver(to offset: Offset) {
        guard offset > endOffset else { return }
        endOffset = offset
        if runs.isEmpty { startOffset = offset }
    }
}
