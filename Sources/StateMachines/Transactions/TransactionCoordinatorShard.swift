public import InternalRecords
public import Model

/// The state machine for the transactional IDs of one `__transaction_state` partition. It covers the roles of Kafka's
/// `TransactionCoordinator` and `TransactionStateManager`.
///
/// Each event has a method that returns the effects to perform, in order. The shard never reads a clock or blocks. The
/// driver passes the time with each event and calls `timePassed` at `nextDeadline`. Stored state changes only by
/// replay: the driver appends a write's records and passes them to `appended` before it handles another event.
public struct TransactionCoordinatorShard: Sendable {
    /// The maximum number of transactional IDs per shard. It stops clients from exhausting memory with arbitrary IDs.
    static let idsMax = 1_000_000
    /// The maximum number of expired transactional IDs that one write deletes.
    static let expiredIDsPerWriteMax = 1_000
    /// The maximum total size in bytes of the expired transactional IDs that one write deletes. It is half of the
    /// default `max.message.bytes`, and one ID may take 32 KB.
    static let expiredBytesMax = 512 << 10
    /// The backoff before retrying a failed write of CompleteCommit or CompleteAbort. It is also the delay between two
    /// batches of expired transactional ID deletions.
    static let retryBackoff = Duration.milliseconds(100)

    public var settings: TransactionSettings
    public private(set) var transactions: [Identifier: TransactionMetadata] = [:]
    /// The number of transactional IDs in each state. It is updated incrementally, because a scan may be too slow.
    public private(set) var counts: [TransactionMetadata.State: Int] = [:]
    /// The transactional IDs with an ongoing transaction, which are checked for timeouts.
    private var ongoing: Set<Identifier> = []
    /// The expired transactional IDs that still have to be deleted. They are taken from the end of the array.
    private var expiredIDs: [Identifier] = []
    /// The partitions that still need a marker, for each transaction whose outcome is decided.
    var pendingMarkers: [Identifier: Set<TopicPartition>] = [:]
    private var deadlines = DeadlineQueue<Timer>()

    /// A timer of the coordinator shard.
    enum Timer: Sendable {
        /// The periodic check for timed-out transactions.
        case timeouts
        /// The periodic check for expired transactional IDs.
        case expiry
        /// The retry of a failed write of CompleteCommit or CompleteAbort.
        case completion(Identifier)
    }

    public init(settings: TransactionSettings) { self.settings = settings }

    // MARK: Loading and replay

    /// Replays one record while the coordinator loads its partition.
    public mutating func load(_ record: TransactionRecord) {
        setState(record.id, record.value.flatMap(TransactionMetadata.init))
    }

    /// Sets the state of a transactional ID, or deletes it if nil, and updates `counts` and `ongoing`.
    private mutating func setState(_ id: Identifier, _ transaction: TransactionMetadata?) {
        let before = transactions.removeValue(forKey: id)?.state
        transactions[id] = transaction
        let after = transaction?.state
        guard before != after else { return }
        if let before { counts[before, default: 0] -= 1 }
        if let after { counts[after, default: 0] += 1 }
        if before == .ongoing { ongoing.remove(id) }
        if after == .ongoing { ongoing.insert(id) }
    }

    /// Finishes loading: starts the periodic timers and resumes writing the markers of decided transactions.
    public mutating func loaded(now: Instant, time: Timestamp) -> [TransactionEffect] {
        deadlines.add(.timeouts, at: now + settings.timeoutInterval)
        deadlines.add(.expiry, at: now + settings.expiryInterval)
        return transactions.sorted { $0.key < $1.key }.flatMap {
            writeMarkers($0.key, $0.value, time)
        }
    }

    /// Applies state changes whose records were just appended to the coordinator's log.
    public mutating func appended(_ changes: [TransactionChange]) {
        for change in changes {
            setState(change.id, change.after)
            if change.after?.state.isCompleting != true { pendingMarkers[change.id] = nil }
        }
    }

    /// Handles a committed write by sending the markers of any decided transaction. Markers must wait for the commit,
    /// because until then a new coordinator could still decide differently.
    public mutating func committed(
        _ changes: [TransactionChange], time: Timestamp
    ) -> [TransactionEffect] {
        var effects: [TransactionEffect] = []
        for change in changes {
            guard let after = change.after, transactions[change.id] == after else { continue }
            effects += writeMarkers(change.id, after, time)
        }
        return effects
    }

    /// Handles a failed append to `__transaction_state`. A failed write of CompleteCommit or CompleteAbort is retried.
    /// For other writes, the caller sends the error to the waiting client.
    public mutating func failed(_ changes: [TransactionChange], now: Instant) {
        for change in changes where pendingMarkers[change.id]?.isEmpty == true {
            deadlines.add(.completion(change.id), at: now + Self.retryBackoff)
        }
    }

    // MARK: Markers

    /// Returns true if the outcome of the ID's latest transaction is decided but the transaction is not complete yet.
    public func isCompleting(_ id: Identifier) -> Bool {
        transactions[id]?.state.isCompleting == true
    }

    private mutating func writeMarkers(
        _ id: Identifier, _ transaction: TransactionMetadata, _ time: Timestamp
    ) -> [TransactionEffect] {
        guard transaction.state.isCompleting, pendingMarkers[id] == nil else { return [] }
        pendingMarkers[id] = transaction.partitions
        // An aborted transaction without partitions needs no markers.
        guard !transaction.partitions.isEmpty else { return complete(id, time) }
        return [
            .writeMarkers(
                TransactionMarkerRequest(
                    id: id, producerID: transaction.producerID, epoch: transaction.epoch,
                    isCommit: transaction.state == .prepareCommit,
                    partitions: transaction.partitions.sorted(),
                    clientVersion: transaction.clientVersion))
        ]
    }

    /// Marks `partitions` as done for `markerRequest`, because their transaction markers were written or they no longer
    /// exist. Completes the transaction once no partition remains.
    public mutating func markersWritten(
        _ markerRequest: TransactionMarkerRequest, in partitions: [TopicPartition], time: Timestamp
    ) -> [TransactionEffect] {
        guard let transaction = transactions[markerRequest.id], transaction.state.isCompleting,
            transaction.producerID == markerRequest.producerID,
            transaction.epoch == markerRequest.epoch,
            pendingMarkers[markerRequest.id]?.isEmpty == false
        else { return [] }
        pendingMarkers[markerRequest.id]?.subtract(partitions)
        return pendingMarkers[markerRequest.id]?.isEmpty == true
            ? complete(markerRequest.id, time) : []
    }

    /// Writes CompleteCommit or CompleteAbort once every partition has its marker.
    private func complete(_ id: Identifier, _ time: Timestamp) -> [TransactionEffect] {
        guard let transaction = transactions[id], transaction.state.isCompleting else { return [] }
        return [write(id, transaction.completed(time))]
    }

    func write(
        _ id: Identifier, _ after: TransactionMetadata?, _ ticket: RequestTicket? = nil,
        _ reply: TransactionReply = .error(.none)
    ) -> TransactionEffect {
        let change = TransactionChange(
            id: id, after: after, recordVersion: settings.recordVersion)
        return .write(
            [change], response: ticket.map { PendingTransactionReply(ticket: $0, reply: reply) })
    }

    // MARK: Timers

    /// The time at which the next timer expires, or nil if none is set. The caller must call `timePassed` at that time.
    public var nextDeadline: Instant? { deadlines.next }

    /// Fires all expired timers.
    public mutating func timePassed(now: Instant, time: Timestamp) -> [TransactionEffect] {
        var effects: [TransactionEffect] = []
        var due: [Timer] = []
        while let timer = deadlines.pop(at: now) { due.append(timer) }
        for timer in due {
            switch timer {
            case .timeouts:
                deadlines.add(.timeouts, at: now + settings.timeoutInterval)
                effects += abortTimedOutTransactions(time)
            case .expiry:
                effects += deleteExpiredIDs(time)
                deadlines.add(
                    .expiry,
                    at: now + (expiredIDs.isEmpty ? settings.expiryInterval : Self.retryBackoff))
            case .completion(let id):
                if pendingMarkers[id]?.isEmpty == true { effects += complete(id, time) }
            }
        }
        return effects
    }

    /// Aborts transactions that have exceeded their timeout.
    private func abortTimedOutTransactions(_ time: Timestamp) -> [TransactionEffect] {
        ongoing.sorted().compactMap { id in
            guard let transaction = transactions[id],
                time - transaction.startedAt > transaction.timeout
            else { return nil }
            guard settings.hasEpochBumps, !transaction.isEpochExhausted else {
                return write(id, transaction.abortingAndFencingProducer(time))
            }
            return write(id, transaction.abortingForProducer(time))
        }
    }

    /// Aborts the ongoing transactions that include the deleted `topic`, and fences their producers. Transactions that
    /// began after `deletedAt` are not affected.
    ///
    /// An operator may later restore the deleted topic. In the restored topic, these transactions count as aborted. To
    /// stay atomic, the transactions must therefore be aborted in all other topics too (docs/design/replication.md).
    public func abortTransactions(
        writingTo topic: Identifier, deletedAt: Timestamp, time: Timestamp
    ) -> [TransactionEffect] {
        ongoing.sorted().compactMap { id in
            guard let transaction = transactions[id], transaction.startedAt <= deletedAt,
                transaction.partitions.contains(where: { $0.topic == topic })
            else { return nil }
            return write(id, transaction.abortingAndFencingProducer(time))
        }
    }

    /// Deletes expired transactional IDs, at most `expiredIDsPerWriteMax` per call.
    private mutating func deleteExpiredIDs(_ time: Timestamp) -> [TransactionEffect] {
        func isExpired(_ transaction: TransactionMetadata) -> Bool {
            transaction.isInactive && time - transaction.updatedAt >= settings.idExpiration
        }
        if expiredIDs.isEmpty {
            expiredIDs = transactions.filter { isExpired($0.value) }.keys.sorted(by: >)
        }
        var next: [Identifier] = []
        var bytes = 0
        while next.count < Self.expiredIDsPerWriteMax, bytes < Self.expiredBytesMax,
            let id = expiredIDs.popLast()
        {
            next.append(id)
            bytes += id.utf8.count
        }
        let changes = next.filter { transactions[$0].map(isExpired) ?? false }.map {
            TransactionChange(id: $0, after: nil, recordVersion: settings.recordVersion)
        }
        return changes.isEmpty ? [] : [.write(changes, response: nil)]
    }
}
