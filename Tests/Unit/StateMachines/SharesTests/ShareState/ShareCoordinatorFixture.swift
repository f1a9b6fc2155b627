import InternalRecords
import Model

@testable import Shares

/// A test fixture that drives a `ShareCoordinatorShard` with an in-memory log. Writes are appended immediately.
final class ShareCoordinatorFixture {
    var shard: ShareCoordinatorShard
    var now = Instant.zero
    private(set) var log: [(offset: Offset, record: ShareStateRecord)] = []
    private(set) var end = Offset.zero
    /// The offset below which the share coordinator last asked to delete its log records.
    private(set) var prunedBelow: Offset?
    /// Partitions that were deleted.
    var deletedPartitions: Set<PartitionKey> = []
    private var replies: [RequestTicket: ShareStateReply] = [:]
    private var tickets: UInt64 = 0

    init(_ settings: ShareStateSettings = ShareStateSettings()) {
        shard = ShareCoordinatorShard(settings: settings)
        shard.loaded(now: now)
        advanceTime(.zero)
    }

    var time: Timestamp { Timestamp(now.nanoseconds / 1_000_000) }

    /// Simulates a failover: returns a new coordinator that has loaded the unpruned part of the log.
    func failOver() -> ShareCoordinatorFixture {
        let next = ShareCoordinatorFixture(shard.settings)
        (next.now, next.log, next.end, next.deletedPartitions) = (now, log, end, deletedPartitions)
        for (offset, record) in log where offset >= prunedBelow ?? .zero {
            next.shard.load(record, at: offset)
        }
        next.shard.loaded(now: now)
        next.advanceTime(.zero)
        return next
    }

    func advanceTime(_ length: Duration) {
        let end = now + length
        while let due = shard.nextDeadline, due <= end {
            now = max(now, due)
            perform(shard.timePassed(now: now, time: time) { !deletedPartitions.contains($0) })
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
        submit { shard, ticket in
            shard.initialize(
                Self.key(partition), stateEpoch: epoch, startOffset: Offset(start), ticket,
                time: time)
        }
    }

    @discardableResult
    func read(_ partition: Int32 = 0, leader: Int32 = 0) -> ShareStateReply? {
        submit { shard, ticket in
            shard.read(Self.key(partition), leaderEpoch: LeaderEpoch(leader), ticket, time: time)
        }
    }

    @discardableResult
    func write(
        _ partition: Int32 = 0, leader: Int32 = 0, epoch: Int32 = 0, start: Int64 = -1,
        complete: Int32 = -1, _ batches: String = "", all: [PersisterStateBatch]? = nil
    ) -> ShareStateReply? {
        let write = ShareStateWrite(
            stateEpoch: epoch, leaderEpoch: LeaderEpoch(leader), startOffset: Offset(start),
            deliveryCompleteCount: complete, batches: all ?? Self.batches(batches))
        return submit { shard, ticket in
            shard.write(Self.key(partition), write, ticket, time: time)
        }
    }

    @discardableResult
    func delete(_ partition: Int32 = 0) -> ShareStateReply? {
        submit { shard, ticket in shard.delete(Self.key(partition), ticket) }
    }

    func truncate(at end: Int64, leader: Int32) {
        for key in shard.keys(of: Self.topic) {
            _ = submit { shard, ticket in
                shard.truncate(
                    key, at: Offset(end), leaderEpoch: LeaderEpoch(leader), ticket, time: time)
            }
        }
    }

    func summary(_ partition: Int32 = 0) -> ShareStateReply? {
        submit { shard, ticket in shard.summarize(Self.key(partition), ticket) }
    }

    private func submit(
        _ body: (inout ShareCoordinatorShard, RequestTicket) -> [ShareStateEffect]
    ) -> ShareStateReply? {
        tickets += 1
        let ticket = RequestTicket(tickets)
        perform(body(&shard, ticket))
        return replies[ticket]
    }

    // MARK: Driver

    private func perform(_ effects: [ShareStateEffect]) {
        for effect in effects {
            switch effect {
            case .reply(let ticket, let reply): replies[ticket] = reply
            case .write(let changes, let response):
                for change in changes {
                    log.append((end, change.record))
                    end = end.next
                }
                shard.appended(changes, upTo: end)
                if let response { replies[response.ticket] = response.reply }
            case .prune(let offset): prunedBelow = offset
            }
        }
    }

    /// Formats a share partition's state as `stateEpoch/leaderEpoch startOffset+deliveryCompleteCount batches`.
    func formattedState(_ partition: Int32 = 0) -> String? {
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
    static func batches(_ text: String) -> [PersisterStateBatch] {
        text.split(separator: " ").compactMap { part in
            let numbers = part.split { ":-x".contains($0) }.compactMap { Int64($0) }
            return PersisterStateBatch(
                first: Offset(numbers[0]), last: Offset(numbers[numbers.count - 3]),
                deliveryState: Int8(numbers[numbers.count - 2]),
                deliveryCount: Int16(numbers[numbers.count - 1]))
        }
    }

    static func text(_ batches: PersisterStateBatches) -> String {
        batches.list.map { batch in
            let (first, last) = (batch.first.rawValue, batch.last.rawValue)
            let offsets = first == last ? "\(first)" : "\(first)-\(last)"
            return "\(offsets):\(batch.deliveryState)x\(batch.deliveryCount)"
        }.joined(separator: " ")
    }
}
