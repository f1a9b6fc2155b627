internal import Bytes
internal import ClientCore
package import Model
package import Records
internal import Synchronization

/// The record batch from which the application is currently consuming records.
///
/// `take` hands out the next record cheaply, with one atomic operation and without a lock. It returns only the record's
/// location in the batch, which avoids a reference-counted object for each record (docs/design/client.md).
package final class OpenBatch: Sendable {
    /// The bit of `cursor` that prevents the application from taking further records.
    private static var closedBit: Int { 1 << 62 }

    package let partition: TopicPartition
    fileprivate let records: IndexedBatch
    /// The number of records that have been taken, and `closedBit` once the batch is closed.
    private let cursor = Atomic(0)

    fileprivate init(_ records: IndexedBatch, of partition: TopicPartition) {
        self.records = records
        self.partition = partition
    }

    /// Takes the next record. Returns nil if the batch has no more records or has been closed.
    package func take() -> RecordLocation? {
        var index = cursor.load(ordering: .relaxed)
        while index < records.locations.count {
            let result = cursor.compareExchange(
                expected: index, desired: index + 1, ordering: .relaxed)
            if result.exchanged { return records.locations[index] }
            index = result.original
        }
        return nil
    }

    /// Returns a copy of the key or the value of a record.
    package func bytes(in range: Range<Int>) -> [UInt8] { records.bytes[range].array }

    /// Decodes the headers of a record.
    package func headers(of location: RecordLocation) -> [RecordHeader] {
        Record(location, in: records.bytes).headers
    }

    fileprivate var takenCount: Int { cursor.load(ordering: .relaxed) & ~Self.closedBit }

    /// The offset of the first record that has not been taken, or nil if all records have been taken.
    fileprivate var nextOffset: Offset? {
        let index = takenCount
        return index < records.locations.count ? records.locations[index].offset : nil
    }

    /// Makes `take` return nil. `takenCount` no longer increases once this method has returned.
    fileprivate func close() { cursor.bitwiseOr(Self.closedBit, ordering: .relaxed) }

    fileprivate func putBackLastRecord() { cursor.subtract(1, ordering: .relaxed) }
}

/// A buffer of polled records that the application has not requested yet. The application has not seen these records,
/// so their offsets must not be committed.
///
/// The batches stay encoded until the application reaches them. One task reads, by calling `OpenBatch.take` until it
/// returns nil and then `nextBatch`. Any thread may call the other methods.
final class UnreadRecords: Sendable {
    /// A batch that has not been decoded. Its records below `firstOffset` are skipped.
    private struct PendingBatch {
        let partition: TopicPartition
        let batch: RecordBatchView
        var firstOffset: Offset
    }

    private struct State {
        var open: OpenBatch?
        /// The number of records of `open` whose processing has ended. A record after those may be in process.
        var finishedCount = 0
        var pending: ArraySlice<PendingBatch> = []
        /// True if the consumer must poll before it returns another record.
        var isExpired = false
        var generation: UInt64 = 0

        var firstOffsets: [TopicPartition: Offset] {
            var found: [TopicPartition: Offset] = [:]
            if let open, let offset = open.nextOffset { found[open.partition] = offset }
            for item in pending where found[item.partition] == nil {
                found[item.partition] = item.firstOffset
            }
            return found
        }

        /// Decodes pending batches until a batch has records, and opens that batch.
        mutating func openNextBatch() throws(ClientError) {
            (open, finishedCount) = (nil, 0)
            while open == nil, let next = pending.first {
                let records = IndexedBatch(next.batch, from: next.firstOffset)
                if !records.locations.isEmpty { open = OpenBatch(records, of: next.partition) }
                guard let error = records.error else {
                    pending.removeFirst()
                    continue
                }
                // A corrupt batch stays unread from its first invalid record, so that the consumer never skips it.
                guard let last = records.locations.last else {
                    isExpired = true
                    throw .corruptBatch(
                        next.partition, offset: next.batch.baseOffset, reason: "\(error)")
                }
                pending[pending.startIndex].firstOffset = last.offset + 1
            }
        }
    }

    private let state = Mutex(State())

    /// Marks the records that have been taken as processed, and returns the batch with the next record. Returns nil if
    /// the buffer is empty or has expired.
    ///
    /// - Throws: `corruptBatch` once the records before the corruption have been taken. The buffer then expires.
    func nextBatch() throws(ClientError) -> OpenBatch? {
        try state.withLock { (state) throws(ClientError) in
            state.finishedCount = state.open?.takenCount ?? 0
            guard !state.isExpired else { return nil }
            if state.open?.nextOffset == nil { try state.openNextBatch() }
            return state.open
        }
    }

    /// Ends the processing of the record that was taken last. An unprocessed record becomes unread again.
    func finishLast(isProcessed: Bool) {
        state.withLock { state in
            guard let open = state.open else { return }
            if !isProcessed, open.takenCount > state.finishedCount { open.putBackLastRecord() }
            state.finishedCount = open.takenCount
        }
    }

    /// Replaces the buffer's contents, and returns their generation for `expire`.
    @discardableResult
    func fill(with chunks: [FetchedChunk]) -> UInt64 {
        var pending: [PendingBatch] = []
        for chunk in chunks {
            for batch in chunk.batches where batch.recordCount != 0 {
                let first = max(chunk.firstOffset, batch.baseOffset)
                pending.append(
                    PendingBatch(partition: chunk.partition, batch: batch, firstOffset: first))
            }
        }
        return state.withLock { [pending] state in
            state.open?.close()
            state = State(pending: pending[...], generation: state.generation + 1)
            return state.generation
        }
    }

    /// Withholds all records until the next `fill`, unless the buffer has been filled since `generation`.
    func expire(_ generation: UInt64) {
        state.withLock { state in
            guard state.generation == generation else { return }
            state.isExpired = true
            state.open?.close()
        }
    }

    /// The offset of the first buffered record of each partition.
    var firstOffsets: [TopicPartition: Offset] { state.withLock { $0.firstOffsets } }

    /// Returns the offset of each partition's first buffered record, and empties the buffer.
    func takeFirstOffsets() -> [TopicPartition: Offset] {
        state.withLock { state in
            state.open?.close()
            defer { state = State(generation: state.generation) }
            return state.firstOffsets
        }
    }

    /// Discards the buffered records of a partition after a seek.
    func discard(_ partition: TopicPartition) {
        state.withLock { state in
            state.pending.removeAll { $0.partition == partition }
            if state.open?.partition == partition { state.open.take()?.close() }
        }
    }
}
