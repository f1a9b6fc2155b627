internal import Model

/// A pending commit, which waits for all acknowledgements that were queued before it.
struct ShareCommit {
    let wish: UInt64
    /// The number of the last `OutgoingAcknowledgements` that the commit waits for.
    let number: UInt64
    var outcomes: [AcknowledgementOutcome] = []
}

extension ShareCore {
    // MARK: Application operations

    /// Records the start of a poll and queues the acknowledgements for the previous poll's records.
    ///
    /// - Throws: `unacknowledged` in explicit mode if records from the previous poll are not acknowledged.
    mutating func pollBegan(now: Instant) throws(ClientError) {
        switch configuration.acknowledgementMode {
        case .implicit: acceptAll()
        case .explicit:
            let pending = holdings.reduce(0) { $0 + $1.pendingCount }
            guard pending == 0 else { throw .unacknowledged(pending) }
        }
        send(deadline: now + operationTimeout)
        isPolling = true
        lastPoll = now
        if phase == .overdue { restart(at: now) }
    }

    mutating func pollEnded(now: Instant) {
        isPolling = false
        lastPoll = now
    }

    /// - Throws: `notHeld` unless the record was delivered to the application and is still unacknowledged.
    mutating func acknowledge(
        _ partition: TopicPartition, _ offset: Offset, _ type: AcknowledgeType
    ) throws(ClientError) {
        for index in holdings.indices where holdings[index].lender.partition == partition {
            guard let place = holdings[index].index(ofPending: offset) else { continue }
            holdings[index].items[place].mark = .given(type)
            return
        }
        throw .notHeld(partition, offset: offset)
    }

    /// Queues the pending acknowledgements. Emits `shareCommitted` with the operation ID `wish` once all of them have
    /// completed or have timed out after `limit`.
    mutating func commit(wish: UInt64, within limit: Duration, now: Instant) {
        if configuration.acknowledgementMode == .implicit { acceptAll() }
        send(deadline: now + limit)
        commits.append(ShareCommit(wish: wish, number: outgoingCount))
    }

    private mutating func acceptAll() {
        for index in holdings.indices { holdings[index].acceptAll() }
    }

    /// Moves the acknowledged offsets from `holdings` to `outbox`.
    mutating func send(deadline: Instant) {
        for index in holdings.indices {
            let items = holdings[index].takeMarked()
            guard !items.isEmpty else { continue }
            outgoingCount += 1
            outbox.append(
                OutgoingAcknowledgements(
                    number: outgoingCount, lender: holdings[index].lender, items: items,
                    deadline: deadline))
        }
        holdings.removeAll { $0.items.isEmpty }
    }

    // MARK: Returning records

    /// Removes and returns the oldest error.
    mutating func takeFailure() -> ClientError? {
        failures.isEmpty ? nil : failures.removeFirst()
    }

    /// Returns up to `max.poll.records` fetched records and moves them from `ready` to `holdings`.
    mutating func takeRecords() -> [ShareRecord] {
        let limit = max(configuration.maxPollRecords, 1)
        var taken: [ShareRecord] = []
        while taken.count < limit, !ready.isEmpty {
            var lent = ready.removeFirst()
            var end = 0
            while end < lent.items.count {
                if let record = lent.items[end].record {
                    guard taken.count < limit else { break }
                    taken.append(record)
                }
                end += 1
            }
            hold(lent.items[..<end], of: lent.lender)
            lent.items.removeFirst(end)
            if !lent.items.isEmpty { ready.insert(lent, at: 0) }
        }
        return taken
    }

    private mutating func hold(_ items: ArraySlice<HeldOffsets>, of lender: Lender) {
        if let index = holdings.firstIndex(where: { $0.lender == lender }) {
            holdings[index].add(items)
        } else {
            holdings.append(Holding(lender: lender, items: Array(items)))
        }
    }

    // MARK: Outcomes

    /// Reports the final result of a set of acknowledgements.
    mutating func settle(_ item: OutgoingAcknowledgements, _ failure: ClientError?) {
        if failure == nil { handOutAgain(item) }
        guard let outcome = item.outcome(failure) else { return }
        events.append(.acknowledged(outcome))
        for index in commits.indices where commits[index].number >= item.number {
            commits[index].outcomes.append(outcome)
        }
    }

    /// Queues the records whose locks were renewed, so that the next poll returns them again.
    private mutating func handOutAgain(_ item: OutgoingAcknowledgements) {
        let renewed = item.items.filter { $0.mark == .given(.renew) }.map {
            HeldOffsets(first: $0.first, last: $0.last, mark: .pending, record: $0.record)
        }
        guard !renewed.isEmpty else { return }
        ready.append(Holding(lender: item.lender, items: renewed))
    }

    /// Fails the queued acknowledgements whose deadline has passed.
    mutating func expireAcknowledgements(now: Instant) {
        let overdue = outbox.filter { now >= $0.deadline }
        guard !overdue.isEmpty else { return }
        outbox.removeAll { now >= $0.deadline }
        for item in overdue { settle(item, .refused(.requestTimedOut, message: nil)) }
    }

    /// Completes the commits that have no queued or in-flight acknowledgements left.
    mutating func finishCommits() {
        guard !commits.isEmpty else { return }
        var oldest = UInt64.max
        for item in outbox { oldest = min(oldest, item.number) }
        for leader in leaders {
            for item in leader.flight?.acknowledgements ?? [] { oldest = min(oldest, item.number) }
        }
        for commit in commits where commit.number < oldest {
            events.append(.shareCommitted(commit.wish, commit.outcomes))
        }
        commits.removeAll { $0.number < oldest }
    }
}
