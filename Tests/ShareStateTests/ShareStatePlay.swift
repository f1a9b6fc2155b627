import Coordination
import InternalRecords
import Model

@testable import ShareState

/// A test fixture that drives a `ShareStateShard` with an in-memory log. Writes are appended immediately.
final class ShareStatePlay {
    var shard: ShareStateShard
    var now = Instant.zero
    private(set) var log: [(offset: Offset, record: ShareStateRecord)] = []
    private(set) var end = Offset.zero
    /// The offset of the most recent prune effect.
    private(set) var prunedBelow: Offset?
    /// Partitions that were deleted.
    var gone: Set<PartitionKey> = []
    private var replies: [Ticket: ShareStateReply] = [:]
    private var tickets: UInt64 = 0

    init(_ settings: ShareStateSettings = ShareStateSettings()) {
        shard = ShareStateShard(settings: settings)
        shard.loaded(now: now)
        pass(.zero)
    }

    var time: Timestamp { Timestamp(now.nanoseconds / 1_000_000) }

    /// Simulates a failover: returns a new coordinator that has loaded the unpruned part of the log.
    func successor() -> ShareStatePlay {
        let next = ShareStatePlay(shard.settings)
        (next.now, next.log, next.end, next.gone) = (now, log, end, gone)
        for (offset, record) in log where offset >= prunedBelow ?? .zero {
            next.shard.load(record, at: offset)
        }
        next.shard.loaded(now: now)
        next.pass(.zero)
        return next
    }

    func pass(_ length: Duration) {
        let end = now + length
        while let due = shard.nextDeadline, due <= end {
            now = max(now, due)
            perform(shard.timePassed(now: now, time: time) { !gone.contains($0) })
        }
        now = end
    }

    static let topic = TopicID(UUID(high: 7, low: 7))

    static func key(_ partition: Int32 = 0, _ group: Identifier = "g") -> ShareStateKey {
        ShareStateKey(group, PartitionKey(topic, partition))
    }

    // MARK: Requests

    @discardableResult
    func initialize(
        _ partition: Int32 = 0, epoch: Int32 = 0, start: Int64 = -1
    ) -> ShareStateReply? {
        ask { shard, ticket in
            shard.initialize(
                Self.key(partition), stateEpoch: epoch, startOffset: Offset(start), ticket,
                time: time)
        }
    }

    @discardableResult
    func read(_ partition: Int32 = 0, leader: Int32 = 0) -> ShareStateReply? {
        ask { shard, ticket in
            shard.read(Self.key(partition), leaderEpoch: LeaderEpoch(leader), ticket, time: time)
        }
    }

    @discardableResult
    func write(
        _ partition: Int32 = 0, leader: Int32 = 0, epoch: Int32 = 0, start: Int64 = -1,
        complete: Int32 = -1, _ batches: String = "", all: [StoredBatch]? = nil
    ) -> ShareStateReply? {
        let write = ShareStateWrite(
            stateEpoch: epoch, leaderEpoch: LeaderEpoch(leader), startOffset: Offset(start),
            deliveryCompleteCount: complete, batches: all ?? Self.batches(batches))
        return ask { shard, ticket in
            shard.write(Self.key(partition), write, ticket, time: time)
        }
    }

    @discardableResult
    func delete(_ partition: Int32 = 0) -> ShareStateReply? {
        ask { shard, ticket in shard.delete(Self.key(partition), ticket) }
    }

    func summary(_ partition: Int32 = 0) -> ShareStateReply? {
        ask { shard, ticket in shard.summarize(Self.key(partition), ticket) }
    }

    private func ask(
        _ body: (inout ShareStateShard, Ticket) -> [ShareStateEffect]
    ) -> ShareStateReply? {
        tickets += 1
        let ticket = Ticket(tickets)
        perform(body(&shard, ticket))
        return replies[ticket]
    }

    // MARK: Driver

    private func perform(_ effects: [ShareStateEffect]) {
        for effect in effects {
            switch effect {
            case .reply(let ticket, let reply): replies[ticket] = reply
            case .write(let changes, let answer):
                for change in changes {
                    log.append((end, change.record))
                    end = end.next
                }
                shard.appended(changes, upTo: end)
                if let answer { replies[answer.ticket] = answer.reply }
            case .prune(let offset): prunedBelow = offset
            }
        }
    }

    /// Formats a partition's state as `epoch/leader start+complete batches`.
    func shown(_ partition: Int32 = 0) -> String? {
        shard.state(of: Self.key(partition)).map { state in
            let start = "\(state.startOffset.rawValue)+\(state.deliveryCompleteCount)"
            let batches = Self.text(state.batches)
            return "\(state.stateEpoch)/\(state.leaderEpoch.rawValue) \(start) \(batches)"
        }
    }

    /// The records written so far: `s` for snapshots, `u` for updates, `-` for tombstones.
    var kinds: String {
        log.map { _, record in
            switch record.content {
            case .snapshot: "s"
            case .update: "u"
            case .tombstone: "-"
            }
        }.joined()
    }

    /// Parses batches such as `0-9:2x1 10:0x2`: offsets, delivery state and delivery count.
    static func batches(_ text: String) -> [StoredBatch] {
        text.split(separator: " ").compactMap { part in
            let numbers = part.split { ":-x".contains($0) }.compactMap { Int64($0) }
            return StoredBatch(
                first: Offset(numbers[0]), last: Offset(numbers[numbers.count - 3]),
                deliveryState: Int8(numbers[numbers.count - 2]),
                deliveryCount: Int16(numbers[numbers.count - 1]))
        }
    }

    static func text(_ batches: StoredBatches) -> String {
        batches.list.map { batch in
            let (first, last) = (batch.first.rawValue, batch.last.rawValue)
            let offsets = first == last ? "\(first)" : "\(first)-\(last)"
            return "\(offsets):\(batch.deliveryState)x\(batch.deliveryCount)"
        }.joined(separator: " ")
    }
}
