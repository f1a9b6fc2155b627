import InternalRecords
import Model

@testable import Transactions

/// A test fixture that drives a `TransactionCoordinatorShard` with an in-memory log. By default, writes are appended
/// and committed immediately.
final class TransactionCoordinatorFixture {
    var shard: TransactionCoordinatorShard
    var now = Instant.zero
    private(set) var log: [TransactionChange] = []
    private(set) var replies: [RequestTicket: TransactionReply] = [:]
    private(set) var markerRequests: [TransactionMarkerRequest] = []
    /// The writes that are appended but not committed yet.
    private var uncommitted: [(changes: [TransactionChange], result: PendingTransactionReply?)] = []
    var commits = true
    var appends = true
    /// The next producer ID to allocate.
    var fresh: Int64 = 100
    private var tickets: UInt64 = 0

    init(_ settings: TransactionSettings = TransactionSettings()) {
        shard = TransactionCoordinatorShard(settings: settings)
        perform(shard.loaded(now: now, time: time))
    }

    var time: Timestamp { Timestamp(now.nanoseconds / 1_000_000) }

    /// Simulates a failover: returns a new coordinator that has loaded the committed log.
    func failOver() -> TransactionCoordinatorFixture {
        let next = TransactionCoordinatorFixture(shard.settings)
        next.now = now
        next.fresh = fresh
        next.log = log
        for change in log { next.shard.load(change.record) }
        next.perform(next.shard.loaded(now: now, time: time))
        return next
    }

    func advanceTime(_ length: Duration) {
        now = now + length
        while let due = shard.nextDeadline, due <= now {
            perform(shard.timePassed(now: now, time: time))
        }
    }

    // MARK: Requests

    @discardableResult
    func submit(
        _ body: (inout TransactionCoordinatorShard, ProducerID?, RequestTicket, Timestamp) ->
            [TransactionEffect]
    ) -> TransactionReply? {
        var id: ProducerID?
        while true {
            tickets += 1
            let ticket = RequestTicket(tickets)
            perform(body(&shard, id, ticket, time))
            guard replies[ticket] == .needsProducerID else { return replies[ticket] }
            id = ProducerID(fresh)
            fresh += 1
        }
    }

    @discardableResult
    func initProducerID(
        _ former: TransactionalProducerIdentity? = nil, id: Identifier = "t",
        timeout: Duration = .seconds(60)
    ) -> TransactionReply? {
        submit { shard, fresh, ticket, time in
            shard.initProducerID(
                InitProducerIDParams(id, timeout: timeout, currentProducer: former),
                newProducerID: fresh, ticket,
                time: time)
        }
    }

    @discardableResult
    func add(
        _ partitions: [Int32], _ producer: Int64 = 100, _ epoch: Int16 = 0, version: Int16 = 0
    ) -> TransactionReply? {
        submit { shard, _, ticket, time in
            shard.addPartitions(request(partitions, producer, epoch, version), ticket, time: time)
        }
    }

    func verify(
        _ partitions: [Int32], _ producer: Int64 = 100, _ epoch: Int16 = 0
    ) -> TransactionReply? {
        submit { shard, _, ticket, _ in
            shard.verifyPartitions(request(partitions, producer, epoch, 0), ticket)
        }
    }

    private func request(
        _ partitions: [Int32], _ producer: Int64, _ epoch: Int16, _ version: Int16
    ) -> AddPartitionsParams {
        AddPartitionsParams(
            "t", TransactionalProducerIdentity(ProducerID(producer), epoch: epoch),
            partitions.map { TopicPartition("orders", $0) }, clientVersion: version)
    }

    @discardableResult
    func end(
        commit: Bool, _ producer: Int64 = 100, _ epoch: Int16 = 0, bumpsEpoch: Bool = false
    ) -> TransactionReply? {
        submit { shard, fresh, ticket, time in
            shard.endTransaction(
                EndTransactionParams(
                    "t", TransactionalProducerIdentity(ProducerID(producer), epoch: epoch),
                    isCommit: commit,
                    bumpsEpoch: bumpsEpoch), newProducerID: fresh, ticket, time: time)
        }
    }

    /// Completes the oldest request to write transaction markers, for `partitions` or for all its partitions if nil.
    /// Returns that request.
    @discardableResult
    func completeMarkers(_ partitions: [Int32]? = nil) -> TransactionMarkerRequest? {
        guard let order = markerRequests.first else { return nil }
        let places = partitions?.map { TopicPartition("orders", $0) } ?? order.partitions
        if partitions == nil { markerRequests.removeFirst() }
        perform(shard.markersWritten(order, in: places, time: time))
        return order
    }

    /// True if the shard's per-state counts match its transactions.
    var hasConsistentCounts: Bool {
        let states = shard.transactions.values.map(\.state)
        return TransactionMetadata.State.allCases.allSatisfy { state in
            shard.counts[state, default: 0] == states.count { $0 == state }
        }
    }

    var state: TransactionMetadata.State? { shard.transactions["t"]?.state }
    var epoch: Int16? { shard.transactions["t"]?.epoch }

    // MARK: Driver

    func commitAll() {
        let done = uncommitted
        uncommitted = []
        for write in done {
            log += write.changes
            if let response = write.result { replies[response.ticket] = response.reply }
            perform(shard.committed(write.changes, time: time))
        }
    }

    private func perform(_ effects: [TransactionEffect]) {
        for effect in effects {
            switch effect {
            case .reply(let ticket, let reply): replies[ticket] = reply
            case .writeMarkers(let order): markerRequests.append(order)
            case .write(let changes, let response):
                guard appends else {
                    shard.failed(changes, now: now)
                    if let response { replies[response.ticket] = .error(.notEnoughReplicas) }
                    continue
                }
                shard.appended(changes)
                uncommitted.append((changes, response))
                if commits { commitAll() }
            }
        }
    }
}
