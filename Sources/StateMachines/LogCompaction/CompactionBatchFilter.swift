package import Bytes
internal import Compression
package import Model
internal import ProducerState
package import Records

/// The filter that decides which records of a batch survive compaction. It follows the rules of Kafka's `Cleaner` and
/// `MemoryRecords.filterTo`.
///
/// - The latest record of each key is retained, as are all records beyond the range of the offset map. Records without
///   a key are removed.
/// - A tombstone is retained until the delete horizon, which is set on its batch at the first compaction (KIP-534).
/// - Records of aborted transactions are removed. A transaction marker is removed after its records, once its own
///   delete horizon has passed.
/// - A batch that carries the last sequence number of an active producer is retained, if necessary as an empty batch.
///   So is the last batch of the compaction round, which marks the end of the cleaned range.
package struct CompactionBatchFilter {
    /// The result of filtering one batch.
    package enum Decision {
        case unchanged
        case rewritten(SharedBytes)
        case discarded
    }

    let map: OffsetMap
    /// The epoch and last data offset of each active producer, by producer ID.
    let producers: [ProducerID: LastProducerRecord]
    /// The delete horizon for tombstones that are compacted for the first time in this compaction round.
    let horizon: Timestamp
    let now: Timestamp
    /// The exclusive end offset of this compaction round.
    let end: Offset

    /// A producer's current epoch and the offset of its last data record.
    package struct LastProducerRecord: Sendable {
        let epoch: Int16
        /// The offset of the producer's last data record, or nil if only a transaction marker is known.
        let lastDataOffset: Offset?

        package init(epoch: Int16, lastDataOffset: Offset?) {
            self.epoch = epoch
            self.lastDataOffset = lastDataOffset
        }

        /// Returns true if `batch`, which belongs to this producer, carries the producer's last sequence number, or its
        /// epoch if only a transaction marker is known.
        fileprivate func isStored(in batch: RecordBatchHeader) -> Bool {
            guard let lastDataOffset else { return batch.isControl && batch.producerEpoch == epoch }
            return batch.lastOffset == lastDataOffset
        }
    }

    package init(
        map: OffsetMap, producers: [ProducerID: LastProducerRecord],
        horizon: Timestamp, now: Timestamp, end: Offset
    ) {
        self.map = map
        self.producers = producers
        self.horizon = horizon
        self.now = now
        self.end = end
    }

    /// Returns true if compaction retains the batch even without records, because the batch is the last batch of its
    /// producer or of the compaction round.
    ///
    /// - Parameters:
    ///   - producer: The last record of the batch's producer, or nil if that producer is not active.
    ///   - end: The exclusive end offset of the compaction round.
    package static func mustRetain(
        _ batch: RecordBatchHeader, of producer: LastProducerRecord?, inRoundEndingAt end: Offset
    ) -> Bool {
        producer?.isStored(in: batch) == true || batch.nextOffset == end
    }

    /// Returns true if compaction may remove the batch's tombstones or its transaction marker (KIP-534).
    package func isPastHorizon(_ batch: RecordBatchHeader) -> Bool {
        batch.deleteHorizon.map { $0 <= now } ?? false
    }

    /// Decides on one batch. The method holds no decoded records, because a batch can have millions of them.
    ///
    /// - Parameters:
    ///   - isFinished: The result of `CleanedTransactionMetadata.onBatchRead` for the batch.
    ///   - limit: The number of bytes up to which the batch is decompressed.
    package func decision(on batch: RecordBatchView, isFinished: Bool, limit: Int)
        throws(RecordBatchError) -> Decision
    {
        let header = batch.header
        let dropsRecords = isFinished && (!header.isControl || isPastHorizon(header))
        let mustRetainBatch = Self.mustRetain(
            header, of: producers[header.producerID], inRoundEndingAt: end)
        guard mustRetainBatch || !dropsRecords else { return .discarded }

        let records = try dropsRecords ? nil : batch.records(limit: limit)
        let survivors = try records.map { records throws(RecordBatchError) in
            try self.survivors(of: records, in: header)
        }
        let count = survivors?.count ?? 0
        let retainsAllRecords = count == Int(header.recordCount)
        guard var records, let survivors, count > 0 else {
            guard mustRetainBatch else { return .discarded }
            return retainsAllRecords ? .unchanged : .rewritten(Self.emptyBatch(header))
        }
        let isFirstCleaning =
            header.deleteHorizon == nil
            && (survivors.hasTombstones || (isFinished && header.isControl))
        if retainsAllRecords, !isFirstCleaning { return .unchanged }
        let until = isFirstCleaning ? horizon : header.deleteHorizon
        var builder = RecordBatchBuilder(
            Self.options(rebuilding: header, deleteHorizon: until),
            capacity: survivors.batchBytesMax)
        var index = 0
        while let location = try records.nextLocation() {
            if survivors.indices.contains(index) {
                builder.append(Record(location, in: records.decompressed))
            }
            index += 1
        }
        do throws(CompressionError) {
            return .rewritten(try builder.finish(lastOffset: header.lastOffset))
        } catch {
            throw .compression(error)
        }
    }

    /// The records of one batch that compaction retains.
    private struct Survivors {
        var indices = BitSet()
        var count = 0
        var batchBytesMax = RecordBatchHeader.size
        var hasTombstones = false
    }

    private func survivors(of records: RecordCursor, in batch: RecordBatchHeader)
        throws(RecordBatchError) -> Survivors
    {
        var (records, survivors, index) = (records, Survivors(), 0)
        let (bytes, dropsTombstones) = (records.decompressed, isPastHorizon(batch))
        while let record = try records.nextLocation() {
            defer { index += 1 }
            let isTombstone = record.value == nil
            if !batch.isControl, record.offset <= map.latestOffset {
                guard let key = record.key, !(isTombstone && dropsTombstones),
                    !map.isSuperseded(record.offset, key: key, in: bytes)
                else { continue }
            }
            survivors.indices.insert(index)
            survivors.count += 1
            // A delete horizon as the base timestamp makes each timestamp delta longer.
            survivors.batchBytesMax += Int(record.sizeInBytes) + 10
            if isTombstone { survivors.hasTombstones = true }
        }
        return survivors
    }

    /// Returns the options for a batch that keeps the base offset, the producer and the codec of `header`.
    private static func options(rebuilding header: RecordBatchHeader, deleteHorizon: Timestamp?)
        -> RecordBatchBuilder.Options
    {
        var options = RecordBatchBuilder.Options()
        options.baseOffset = header.baseOffset
        options.partitionLeaderEpoch = header.partitionLeaderEpoch
        options.compression = header.compression
        options.timestampType = header.timestampType
        options.isTransactional = header.isTransactional
        options.isControl = header.isControl
        options.producerID = header.producerID
        options.producerEpoch = header.producerEpoch
        options.baseSequence = header.baseSequence
        options.deleteHorizon = deleteHorizon
        if header.timestampType == .logAppendTime { options.maxTimestamp = header.maxTimestamp }
        return options
    }

    /// Builds an empty batch whose header preserves the offsets, the producer state and the timestamp.
    private static func emptyBatch(_ header: RecordBatchHeader) -> SharedBytes {
        RecordBatchBuilder.emptyBatch(header)
    }
}
