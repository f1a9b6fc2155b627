internal import Bytes
internal import Model
internal import Records
internal import WireMessages

/// A decoder that extracts the acquired records from the batches of a ShareFetch response. The batches may contain
/// records that were not acquired, and an acquired offset may have no readable record.
struct AcquiredRecordsDecoder {
    /// A range of consecutive acquired offsets.
    struct AcquiredRange: Hashable, Sendable {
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
    private let acquired: [AcquiredRange]
    private let checksCRC: Bool
    private var items: [AcquiredOffsets] = []
    /// The index of the acquired range that the decoder is processing.
    private var index = 0
    /// The next acquired offset that has not been decoded as a record, a gap or corrupt data yet.
    private var next = Offset.zero
    /// The first decoding error, which is reported to the application.
    private(set) var corruption: ClientError?

    init(_ partition: TopicPartition, _ acquired: [AcquiredRange], checksCRC: Bool) {
        self.partition = partition
        self.checksCRC = checksCRC
        var end = Offset.none
        // Ignore invalid ranges and ranges that overlap an earlier one.
        self.acquired = acquired.sorted { $0.first < $1.first }.filter { range in
            guard range.first > end, range.last >= range.first, range.last < Offset(.max) else {
                return false
            }
            end = range.last
            return true
        }
        next = self.acquired.first?.first ?? .zero
    }

    /// Returns all acquired offsets in ascending order: records, gaps, and corrupt ranges marked for release or
    /// rejection.
    mutating func read(_ bytes: SharedBytes?) -> [AcquiredOffsets] {
        var sequence = RecordBatchSequence(bytes ?? [])
        do {
            while let batch = try sequence.next() {
                if !batch.isControl { decodeBatch(batch) }
            }
            markOffsets(to: Offset(.max), .gap)
        } catch {
            // The start of the next batch is unknown. Release the remaining offsets, because another member may be able
            // to read them.
            recordCorruption(at: next, "\(error)")
            markOffsets(to: Offset(.max), .acknowledged(.release))
        }
        return items
    }

    private mutating func decodeBatch(_ batch: RecordBatchView) {
        do {
            if checksCRC { try batch.checkCRC() }
            var cursor = try batch.records()
            while let record = try cursor.next() {
                markOffsets(to: record.offset, .gap)
                guard index < acquired.count, acquired[index].first <= record.offset,
                    next == record.offset
                else { continue }
                let read = ConsumerRecord(
                    partition: partition, offset: record.offset, timestamp: record.timestamp,
                    timestampType: batch.timestampType, leaderEpoch: batch.partitionLeaderEpoch,
                    key: record.key, value: record.value, headers: record.headers)
                let count = acquired[index].deliveryCount
                add(
                    to: record.offset, .pending, ShareRecord(read, deliveryCount: count))
            }
        } catch {
            // Reject the corrupt batch, because a redelivery would fail too.
            recordCorruption(at: batch.baseOffset, "\(error)")
            markOffsets(to: batch.nextOffset, .acknowledged(.reject))
        }
    }

    private mutating func recordCorruption(at offset: Offset, _ reason: String) {
        corruption = corruption ?? .corruptBatch(partition, offset: offset, reason: reason)
    }

    /// Assigns the acknowledgement state `mark` to all remaining acquired offsets below `offset`.
    private mutating func markOffsets(
        to offset: Offset, _ mark: AcquiredOffsets.AcknowledgementState
    ) {
        while index < acquired.count, next < offset {
            add(to: min(acquired[index].last, offset - 1), mark, nil)
        }
    }

    /// Adds a decoded entry for the offsets from `next` through `last`, which must lie in one acquired range.
    private mutating func add(
        to last: Offset, _ mark: AcquiredOffsets.AcknowledgementState, _ record: ShareRecord?
    ) {
        items.append(AcquiredOffsets(first: next, last: last, mark: mark, record: record))
        guard last == acquired[index].last else {
            next = last.next
            return
        }
        index += 1
        if index < acquired.count { next = acquired[index].first }
    }
}
