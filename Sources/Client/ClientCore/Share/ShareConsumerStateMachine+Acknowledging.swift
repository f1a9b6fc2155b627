internal import Model

/// A pending commit, which waits for all acknowledgements that were queued before it.
struct PendingShareCommit {
    let operationID: UInt64
    /// The sequence number of the last `OutgoingAcknowledgements` that the commit waits for.
    let number: UInt64
    var outcomes: [AcknowledgementOutcome] = []
}

extension ShareConsumerStateMachine {
    // MARK: Application operations

    /// Handles the start of a poll, and queues the acknowledgements for the previous poll's records.
    ///
    /// - Throws: `unacknowledged` in explicit mode if records from the previous poll are not acknowledged.
    mutating func pollStarted(now: Instant) throws(ClientError) {
        switch configuration.acknowledgementMode {
        case .implicit: acceptAll()
        case .explicit:
            let pending = delivered.reduce(0) { $0 + $1.pendingCount }
            guard pending == 0 else { throw .unacknowledged(pending) }
        }
        queueAcknowledgements(deadline: now + operationTimeout)
        isPolling = true
        lastPoll = now
        if phase == .pollTimedOut { restart(at: now) }
    }

    mutating func pollEnded(now: Instant) {
        isPolling = false
        lastPoll = now
    }

    /// Acknowledges a record. Throws `recordNotAcquired` unless the record was delivered to the application and is
    /// still unacknowledged.
    mutating func acknowledge(
        _ partition: TopicPartition, _ offset: Offset, _ type: AcknowledgeType
    ) throws(ClientError) {
        for index in delivered.indices where delivered[index].source.partition == partition {
            guard let place = delivered[index].index(ofPending: offset) else { continue }
            delivered[index].items[place].mark = .acknowledged(type)
            return
        }
        throw .recordNotAcquired(partition, offset: offset)
    }

    /// Queues the pending acknowledgements. Emits `shareCommitted` with `operationID` once all of them have
    /// completed or have timed out after `limit`.
    mutating func commit(operationID: UInt64, within limit: Duration, now: Instant) {
        if configuration.acknowledgementMode == .implicit { acceptAll() }
        queueAcknowledgements(deadline: now + limit)
        commits.append(PendingShareCommit(operationID: operationID, number: outgoingCount))
    }

    private mutating func acceptAll() {
        for index in delivered.indices { delivered[index].acceptAll() }
    }

    /// Queues the application's acknowledgements of delivered records, to be sent to the partition leaders.
    mutating func queueAcknowledgements(deadline: Instant) {
        for index in delivered.indices {
            let items = delivered[index].takeAcknowledged()
            guard !items.isEmpty else { continue }
            outgoingCount += 1
            outbox.append(
                OutgoingAcknowledgements(
                    number: outgoingCount, source: delivered[index].source, items: items,
                    deadline: deadline))
        }
        delivered.removeAll { $0.items.isEmpty }
    }

    // MARK: Returning records

    /// Removes and returns the oldest error that a poll has yet to throw.
    mutating func takeFailure() -> ClientError? {
        failures.isEmpty ? nil : failures.removeFirst()
    }

    /// Returns up to `max.poll.records` fetched records and marks them as delivered to the application.
    mutating func takeRecords() -> [ShareRecord] {
        let limit = max(configuration.maxPollRecords, 1)
        var taken: [ShareRecord] = []
        while taken.count < limit, !ready.isEmpty {
            var acquired = ready.removeFirst()
            var end = 0
            while end < acquired.items.count {
                if let record = acquired.items[end].record {
                    guard taken.count < limit else { break }
                    taken.append(record)
                }
                end += 1
            }
            trackDelivered(acquired.items[..<end], of: acquired.source)
            acquired.items.removeFirst(end)
            if !acquired.items.isEmpty { ready.insert(acquired, at: 0) }
        }
        return taken
    }

    private mutating func trackDelivered(
        _ items: ArraySlice<AcquiredOffsets>, of source: AcquisitionSource
    ) {
        if let index = delivered.firstIndex(where: { $0.source == source }) {
            delivered[index].add(items)
        } else {
            delivered.append(AcquiredPartitionRecords(source: source, items: Array(items)))
        }
    }

    // MARK: Outcomes

    /// Reports the final result of a set of acknowledgements.
    mutating func completeAcknowledgements(
        _ item: OutgoingAcknowledgements, _ failure: ClientError?
    ) {
        if failure == nil { redeliverRenewed(item) }
        guard let outcome = item.outcome(failure) else { return }
        events.append(.acknowledged(outcome))
        for index in commits.indices where commits[index].number >= item.number {
            commits[index].outcomes.append(outcome)
        }
    }

    /// Queues the records whose locks were renewed, so that the next poll returns them again.
    private mutating func redeliverRenewed(_ item: OutgoingAcknowledgements) {
        let renewed = item.items.filter { $0.mark == .acknowledged(.renew) }.map {
            AcquiredOffsets(first: $0.first, last: $0.last, mark: .pending, record: $0.record)
        }
        guard !renewed.isEmpty else { return }
        ready.append(AcquiredPartitionRecords(source: item.source, items: renewed))
    }

    /// Fails the queued acknowledgements whose deadline has passed.
    mutating func expireAcknowledgements(now: Instant) {
        let overdue = outbox.filter { now >= $0.deadline }
        guard !overdue.isEmpty else { return }
        outbox.removeAll { now >= $0.deadline }
        for item in overdue {
            completeAcknowledgements(item, .rejected(.requestTimedOut, message: nil))
        }
    }

    /// Completes the commits that have no queued or in-flight acknowledgements left.
    mutating func finishCommits() {
        guard !commits.isEmpty else { return }
        var oldest = UInt64.max
        for item in outbox { oldest = min(oldest, item.number) }
        for leader in leaders {
            for item in leader.inFlightRequest?.acknowledgements ?? [] {
                oldest = min(oldest, item.number)
            }
        }
        for commit in commits where commit.number < oldest {
            events.append(.shareCommitted(commit.operationID, commit.outcomes))
        }
        commits.removeAll { $0.number < oldest }
    }
}
