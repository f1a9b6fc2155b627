internal import Bytes
internal import Model
internal import Records
internal import WireMessages

/// A decoder that extracts the acquired records from the batches of a ShareFetch response. The batches may contain
/// records that were not acquired, and an acquired offset may have no readable record.
struct AcquiredRecords {
    /// A range of consecutive acquired offsets.
    struct Lent: Hashable, Sendable {
        let first: Offset
        let last: Offset
        let deliveryCount: Int16

        init(first: Offset, last: Offset, deliveryCount: Int16) {
            self.first = first
            self.last = last
            self.deliveryCount = deliveryCount
        }

        init(_ wire: ShareFetchResponse.AcquiredRecords) {
            self.init(
                first: Offset(wire.firstOffset), last: Offset(wire.lastOffset),
                deliveryCount: wire.deliveryCount)
        }
    }

    private let partition: TopicPartition
    /// The acquired ranges, in ascending order and without overlaps.
    private let lent: [Lent]
    private let checksCRC: Bool
    private var items: [HeldOffsets] = []
    /// The index of the range that contains `next`.
    private var index = 0
    /// The next acquired offset that has not been classified yet.
    private var next = Offset.zero
    /// The first decoding error, which is reported to the application.
    private(set) var damage: ClientError?

    init(_ partition: TopicPartition, _ lent: [Lent], checksCRC: Bool) {
        self.partition = partition
        self.checksCRC = checksCRC
        var end = Offset.none
        // Ignore invalid ranges and ranges that overlap an earlier one.
        self.lent = lent.sorted { $0.first < $1.first }.filter { range in
            guard range.first > end, range.last >= range.first, range.last < Offset(.max) else {
                return false
            }
            end = range.last
            return true
        }
        next = self.lent.first?.first ?? .zero
    }

    /// Returns all acquired offsets in ascending order: records, gaps, and corrupt ranges marked for release or
    /// rejection.
    mutating func read(_ bytes: SharedBytes?) -> [HeldOffsets] {
        var sequence = RecordBatchSequence(bytes ?? [])
        do {
            while let batch = try sequence.next() {
                if !batch.isControl { take(batch) }
            }
            pass(to: Offset(.max), .gap)
        } catch {
            // The start of the next batch is unknown. Release the remaining offsets, because another member may be able
            // to read them.
            note(at: next, "\(error)")
            pass(to: Offset(.max), .given(.release))
        }
        return items
    }

    private mutating func take(_ batch: RecordBatchView) {
        do {
            if checksCRC { try batch.checkCRC() }
            var cursor = try batch.records()
            while let record = try cursor.next() {
                pass(to: record.offset, .gap)
                guard index < lent.count, lent[index].first <= record.offset,
                    next == record.offset
                else { continue }
                let read = ConsumerRecord(
                    partition: partition, offset: record.offset, timestamp: record.timestamp,
                    timestampType: batch.timestampType, leaderEpoch: batch.partitionLeaderEpoch,
                    key: record.key, value: record.value, headers: record.headers)
                let count = lent[index].deliveryCount
                add(
                    to: record.offset, .pending, ShareRecord(read, deliveryCount: count))
            }
        } catch {
            // Reject the corrupt batch, because a redelivery would fail too.
            note(at: batch.baseOffset, "\(error)")
            pass(to: batch.nextOffset, .given(.reject))
        }
    }

    private mutating func note(at offset: Offset, _ reason: String) {
        damage = damage ?? .damagedBatch(partition, offset: offset, reason: reason)
    }

    /// Applies `mark` to all unclassified acquired offsets below `offset`.
    private mutating func pass(to offset: Offset, _ mark: HeldOffsets.Mark) {
        while index < lent.count, next < offset {
            add(to: min(lent[index].last, offset - 1), mark, nil)
        }
    }

    /// Adds an item for the offsets from `next` through `last`, which must lie in one acquired range.
    private mutating func add(to last: Offset, _ mark: HeldOffsets.Mark, _ record: ShareRecord?) {
        items.append(HeldOffsets(first: next, last: last, mark: mark, record: record))
        guard last == lent[index].last else {
            next = last.next
            return
        }
        index += 1
        if index < lent.count { next = lent[index].first }
    }
}
