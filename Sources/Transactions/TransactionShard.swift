internal import Coordination
public import InternalRecords
public import Model

/// The transactional ids of one partition of `__transaction_state`.
///
/// A method for each event returns what is to be done, in order. Nothing here reads a clock or waits: `now` comes
/// with the event, `nextDeadline` says when `timePassed` wants to be called. What is stored changes by replay alone:
/// the household appends a write's records and tells of them by `appended`, in the same turn.
public struct TransactionShard: Sendable {
    /// Ids of one partition: keeps made-up names from filling the memory.
    static let idsMax = 1_000_000
    /// Ids that one write forgets.
    static let forgottenMax = 1_000
    /// Bytes of the ids that one write expires: half of the default `max.message.bytes`. One id may take 32 KB.
    static let expiredBytesMax = 512 << 10
    /// Pause before an end that could not be written is written again.
    static let retryAfter = Duration.milliseconds(100)

    public var settings: TransactionSettings
    public private(set) var transactions: [Identifier: Transaction] = [:]
    /// How many there are in each state: there may be far too many to be counted now and then.
    public private(set) var counts: [Transaction.State: Int] = [:]
    /// Those that may take too long.
    private var ongoing: Set<Identifier> = []
    /// Those that nobody has used for long, as far as they are not forgotten yet; the next one last.
    private var idle: [Identifier] = []
    /// Transactions whose end is decided, and which of their partitions have no marker yet.
    var unmarked: [Identifier: Set<TopicPartition>] = [:]
    private var deadlines = DeadlineQueue<Timer>()

    /// What the shard wants to be called about.
    enum Timer: Sendable {
        /// Transactions that take too long are looked for.
        case timeouts
        /// Ids that nobody uses any more are looked for.
        case expiry
        /// All markers are written, but that could not be stored.
        case completion(Identifier)
    }

    public init(settings: TransactionSettings) { self.settings = settings }

    // MARK: What is stored

    /// A record of the log, while the partition is loaded.
    public mutating func load(_ record: TransactionRecord) {
        note(record.id, record.value.flatMap(Transaction.init))
    }

    /// What is known of an id from now on; nil forgets it.
    private mutating func note(_ id: Identifier, _ transaction: Transaction?) {
        let before = transactions.removeValue(forKey: id)?.state
        transactions[id] = transaction
        let after = transaction?.state
        guard before != after else { return }
        if let before { counts[before, default: 0] -= 1 }
        if let after { counts[after, default: 0] += 1 }
        if before == .ongoing { ongoing.remove(id) }
        if after == .ongoing { ongoing.insert(id) }
    }

    /// The partition is loaded: ends that are decided go on.
    public mutating func loaded(now: Instant, time: Timestamp) -> [TransactionEffect] {
        deadlines.add(.timeouts, at: now + settings.timeoutInterval)
        deadlines.add(.expiry, at: now + settings.expiryInterval)
        var effects: [TransactionEffect] = []
        for (id, transaction) in transactions.sorted(by: { $0.key < $1.key }) {
            effects += mark(id, transaction, time)
        }
        return effects
    }

    /// The household has appended what the shard wrote.
    public mutating func appended(_ changes: [TransactionChange]) {
        for change in changes {
            note(change.id, change.after)
            if change.after?.state.isEnding != true { unmarked[change.id] = nil }
        }
    }

    /// A write is committed. An end that is decided is told to the partitions now: before, another coordinator might
    /// decide it otherwise.
    public mutating func committed(
        _ changes: [TransactionChange], time: Timestamp
    ) -> [TransactionEffect] {
        var effects: [TransactionEffect] = []
        for change in changes {
            guard let after = change.after, transactions[change.id] == after else { continue }
            effects += mark(change.id, after, time)
        }
        return effects
    }

    /// A write was not appended. Whoever waits is told by the household; an end that nobody waits for is tried again.
    public mutating func failed(_ changes: [TransactionChange], now: Instant) {
        for change in changes where unmarked[change.id]?.isEmpty == true {
            deadlines.add(.completion(change.id), at: now + Self.retryAfter)
        }
    }

    // MARK: Markers

    /// Whether the end of the last transaction of `id` is decided, but not written everywhere.
    public func isEnding(_ id: Identifier) -> Bool { transactions[id]?.state.isEnding == true }

    private mutating func mark(
        _ id: Identifier, _ transaction: Transaction, _ time: Timestamp
    ) -> [TransactionEffect] {
        guard transaction.state.isEnding, unmarked[id] == nil else { return [] }
        unmarked[id] = transaction.partitions
        // An abort with nothing in it.
        guard !transaction.partitions.isEmpty else { return complete(id, time) }
        return [
            .mark(
                MarkerOrder(
                    id: id, producerID: transaction.producerID, epoch: transaction.epoch,
                    isCommit: transaction.state == .prepareCommit,
                    partitions: transaction.partitions.sorted(),
                    clientVersion: transaction.clientVersion))
        ]
    }

    /// Some partitions have the marker of `order`, or are gone.
    public mutating func marked(
        _ order: MarkerOrder, in partitions: [TopicPartition], time: Timestamp
    ) -> [TransactionEffect] {
        guard let transaction = transactions[order.id], transaction.state.isEnding,
            transaction.producerID == order.producerID, transaction.epoch == order.epoch,
            unmarked[order.id]?.isEmpty == false
        else { return [] }
        unmarked[order.id]?.subtract(partitions)
        return unmarked[order.id]?.isEmpty == true ? complete(order.id, time) : []
    }

    /// Every partition has its marker.
    private func complete(_ id: Identifier, _ time: Timestamp) -> [TransactionEffect] {
        guard let transaction = transactions[id], transaction.state.isEnding else { return [] }
        return [write(id, transaction.completed(time))]
    }

    func write(
        _ id: Identifier, _ after: Transaction?, _ ticket: Ticket? = nil,
        _ reply: TransactionReply = .error(.none)
    ) -> TransactionEffect {
        let change = TransactionChange(
            id: id, after: after, recordVersion: settings.recordVersion)
        return .write(
            [change], answer: ticket.map { TransactionAnswer(ticket: $0, reply: reply) })
    }

    // MARK: Time

    /// When the shard wants to be called.
    public var nextDeadline: Instant? { deadlines.next }

    /// Deadlines may have come up.
    public mutating func timePassed(now: Instant, time: Timestamp) -> [TransactionEffect] {
        var effects: [TransactionEffect] = []
        var due: [Timer] = []
        while let timer = deadlines.pop(at: now) { due.append(timer) }
        for timer in due {
            switch timer {
            case .timeouts:
                deadlines.add(.timeouts, at: now + settings.timeoutInterval)
                effects += abortOverdue(time)
            case .expiry:
                effects += forgetIdle(time)
                deadlines.add(
                    .expiry, at: now + (idle.isEmpty ? settings.expiryInterval : Self.retryAfter))
            case .completion(let id):
                if unmarked[id]?.isEmpty == true { effects += complete(id, time) }
            }
        }
        return effects
    }

    /// Transactions that take longer than they may are aborted, and their producers fenced.
    private func abortOverdue(_ time: Timestamp) -> [TransactionEffect] {
        ongoing.sorted().compactMap { id in
            guard let transaction = transactions[id],
                time - transaction.startedAt > transaction.timeout
            else { return nil }
            return write(id, transaction.fenced(time))
        }
    }

    /// Forgets ids that have not been used for long, a number at a time.
    private mutating func forgetIdle(_ time: Timestamp) -> [TransactionEffect] {
        func isIdle(_ transaction: Transaction) -> Bool {
            transaction.isSettled && time - transaction.updatedAt >= settings.idExpiration
        }
        if idle.isEmpty { idle = transactions.filter { isIdle($0.value) }.keys.sorted(by: >) }
        var next: [Identifier] = []
        var bytes = 0
        while next.count < Self.forgottenMax, bytes < Self.expiredBytesMax, let id = idle.popLast()
        {
            next.append(id)
            bytes += id.utf8.count
        }
        let changes = next.filter { transactions[$0].map(isIdle) ?? false }.map {
            TransactionChange(id: $0, after: nil, recordVersion: settings.recordVersion)
        }
        return changes.isEmpty ? [] : [.write(changes, answer: nil)]
    }
}
