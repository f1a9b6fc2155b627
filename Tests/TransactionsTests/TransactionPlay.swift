import Coordination
import InternalRecords
import Model

@testable import Transactions

/// A test fixture that drives a `TransactionShard` with an in-memory log. By default, writes are appended and committed
/// immediately.
final class TransactionPlay {
    var shard: TransactionShard
    var now = Instant.zero
    private(set) var log: [TransactionChange] = []
    private(set) var replies: [Ticket: TransactionReply] = [:]
    private(set) var orders: [MarkerOrder] = []
    /// The writes that are appended but not committed yet.
    private var uncommitted: [(changes: [TransactionChange], answer: TransactionAnswer?)] = []
    var commits = true
    var appends = true
    /// The next producer ID to allocate.
    var fresh: Int64 = 100
    private var tickets: UInt64 = 0

    init(_ settings: TransactionSettings = TransactionSettings()) {
        shard = TransactionShard(settings: settings)
        perform(shard.loaded(now: now, time: time))
    }

    var time: Timestamp { Timestamp(now.nanoseconds / 1_000_000) }

    /// Simulates a failover: returns a new coordinator that has loaded the committed log.
    func successor() -> TransactionPlay {
        let next = TransactionPlay(shard.settings)
        next.now = now
        next.fresh = fresh
        next.log = log
        for change in log { next.shard.load(change.record) }
        next.perform(next.shard.loaded(now: now, time: time))
        return next
    }

    func pass(_ length: Duration) {
        now = now + length
        while let due = shard.nextDeadline, due <= now {
            perform(shard.timePassed(now: now, time: time))
        }
    }

    // MARK: Requests

    @discardableResult
    func ask(
        _ body: (inout TransactionShard, ProducerID?, Ticket, Timestamp) -> [TransactionEffect]
    ) -> TransactionReply? {
        var id: ProducerID?
        while true {
            tickets += 1
            let ticket = Ticket(tickets)
            perform(body(&shard, id, ticket, time))
            guard replies[ticket] == .needsProducerID else { return replies[ticket] }
            id = ProducerID(fresh)
            fresh += 1
        }
    }

    @discardableResult
    func begin(
        _ former: ProducerClaim? = nil, id: Identifier = "t", timeout: Duration = .seconds(60)
    ) -> TransactionReply? {
        ask { shard, fresh, ticket, time in
            shard.initialize(
                InitializeRequest(id, timeout: timeout, former: former), fresh: fresh, ticket,
                time: time)
        }
    }

    @discardableResult
    func add(
        _ partitions: [Int32], _ producer: Int64 = 100, _ epoch: Int16 = 0, version: Int16 = 0
    ) -> TransactionReply? {
        ask { shard, _, ticket, time in
            shard.enlist(request(partitions, producer, epoch, version), ticket, time: time)
        }
    }

    func verify(
        _ partitions: [Int32], _ producer: Int64 = 100, _ epoch: Int16 = 0
    ) -> TransactionReply? {
        ask { shard, _, ticket, _ in
            shard.verify(request(partitions, producer, epoch, 0), ticket)
        }
    }

    private func request(
        _ partitions: [Int32], _ producer: Int64, _ epoch: Int16, _ version: Int16
    ) -> EnlistRequest {
        EnlistRequest(
            "t", ProducerClaim(ProducerID(producer), epoch: epoch),
            partitions.map { TopicPartition("orders", $0) }, clientVersion: version)
    }

    @discardableResult
    func end(
        commit: Bool, _ producer: Int64 = 100, _ epoch: Int16 = 0, raises: Bool = false
    ) -> TransactionReply? {
        ask { shard, fresh, ticket, time in
            shard.end(
                EndRequest(
                    "t", ProducerClaim(ProducerID(producer), epoch: epoch), isCommit: commit,
                    raisesEpoch: raises), fresh: fresh, ticket, time: time)
        }
    }

    /// Reports the markers of the oldest order as written to `partitions`, or to all if nil. Returns that order.
    @discardableResult
    func mark(_ partitions: [Int32]? = nil) -> MarkerOrder? {
        guard let order = orders.first else { return nil }
        let places = partitions?.map { TopicPartition("orders", $0) } ?? order.partitions
        if partitions == nil { orders.removeFirst() }
        perform(shard.marked(order, in: places, time: time))
        return order
    }

    /// True if the shard's per-state counts match its transactions.
    var isCounted: Bool {
        let states = shard.transactions.values.map(\.state)
        return Transaction.State.allCases.allSatisfy { state in
            shard.counts[state, default: 0] == states.count { $0 == state }
        }
    }

    var state: Transaction.State? { shard.transactions["t"]?.state }
    var epoch: Int16? { shard.transactions["t"]?.epoch }

    // MARK: Driver

    func commitAll() {
        let done = uncommitted
        uncommitted = []
        for write in done {
            log += write.changes
            if let answer = write.answer { replies[answer.ticket] = answer.reply }
            perform(shard.committed(write.changes, time: time))
        }
    }

    private func perform(_ effects: [TransactionEffect]) {
        for effect in effects {
            switch effect {
            case .reply(let ticket, let reply): replies[ticket] = reply
            case .mark(let order): orders.append(order)
            case .write(let changes, let answer):
                guard appends else {
                    shard.failed(changes, now: now)
                    if let answer { replies[answer.ticket] = .error(.notEnoughReplicas) }
                    continue
                }
                shard.appended(changes)
                uncommitted.append((changes, answer))
                if commits { commitAll() }
            }
        }
    }
}
