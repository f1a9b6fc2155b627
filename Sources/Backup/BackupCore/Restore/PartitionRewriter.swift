package import Bytes
internal import Compression
package import Model
package import Records

/// The state machine that restores one partition into a running cluster (docs/design/backup.md). It packs the committed
/// records from the backup into new record batches. It also translates each consumer group's committed offset to the
/// corresponding offset in the restored partition.
///
/// The restore acts as one idempotent producer, and uses each batch's offset in the restored partition as the sequence
/// number. A resent batch thus has the same sequence number, even after the restore was interrupted and resumed, so the
/// leader does not write the batch twice.
package struct PartitionRewriter: Sendable {
    /// A record batch that the restore produces to the cluster, and the base offset that the partition leader is
    /// expected to assign to the batch.
    package struct Batch: Sendable {
        package let baseOffset: Offset
        package let bytes: SharedBytes
    }

    /// A restore can keep the records' original offsets only if the partition's end offset is at most this value.
    ///
    /// To keep the offsets, the restore fills the new log with empty batches from offset 0 up to the first record. Each
    /// empty batch covers at most `batchOffsetsMax` offsets, so a partition with higher offsets could need too many
    /// batches.
    package static let keptOffsetMax = Offset(1 << 42)
    /// The target size of a batch in bytes, before compression. Once a batch has reached this size, the next record
    /// starts a new batch.
    private static let batchBytesTarget = 512 << 10
    /// The maximum number of offsets that one batch covers.
    ///
    /// Each offset uses up one producer sequence number, and sequence numbers wrap around at 2^31. The leader detects
    /// duplicates by comparing a batch's sequence numbers with the producer's previous five batches. With much larger
    /// batches, the numbers could repeat within five batches, and the leader would discard a new batch as a duplicate.
    private static let batchOffsetsMax: Int64 = 1 << 28

    /// The number of committed records that have been added to this rewriter for the restored log. See `add(_:)`.
    package private(set) var recordCount: Int64 = 0
    private let producerID: ProducerID
    private let keepsOffsets: Bool
    private let cut: Range<Offset>
    /// The offset at which the next batch from `takeBatches` will start in the restored log.
    private var written: Offset
    private var pending: [Record] = []
    /// The consumer groups whose committed offset has not been translated to the restored log yet, because the offset
    /// is beyond all records added so far. The array is in descending order of the offsets.
    private var waitingGroups: [(group: Identifier, offset: GroupOffset)]
    private var translated: [Identifier: GroupOffset] = [:]

    /// Creates the rewriter that restores one partition from a backup.
    ///
    /// - Parameters:
    ///   - cut: The range of offsets to restore.
    ///   - groups: The offsets that consumer groups have committed for the partition.
    ///   - keepsOffsets: If true, the records keep their offsets. If false, they are numbered from 0 without gaps.
    ///   - written: The current end offset of the target log. Records before this offset are not written again.
    package init(
        _ cut: Range<Offset>, groups: [Identifier: GroupOffset], producerID: ProducerID,
        keepsOffsets: Bool, written: Offset
    ) {
        (self.cut, self.producerID) = (cut, producerID)
        (self.keepsOffsets, self.written) = (keepsOffsets, written)
        waitingGroups = groups.sorted { ($0.value.offset, $0.key) > ($1.value.offset, $1.key) }
            .map { (group: $0.key, offset: $0.value) }
    }

    /// The end offset of the restored log. The value is valid only after all records have been added.
    package var endOffset: Offset { keepsOffsets ? cut.upperBound : Offset(recordCount) }

    /// The committed offset of each consumer group, translated to the offsets of the restored log. The value is valid
    /// only after all records have been added.
    package var groupOffsets: [Identifier: GroupOffset] {
        var offsets = translated
        for (group, var offset) in waitingGroups {
            offset.offset = keepsOffsets ? min(offset.offset, endOffset) : endOffset
            offsets[group] = offset
        }
        return offsets
    }

    /// Adds the next committed record from the backup, and returns the record's offset in the restored log. If the
    /// record is below the offset range to restore, the method skips the record and returns nil.
    package mutating func add(_ record: Record) -> Offset? {
        guard record.offset >= cut.lowerBound else { return nil }
        let offset = keepsOffsets ? record.offset : Offset(recordCount)
        while var next = waitingGroups.last, next.offset.offset <= record.offset {
            waitingGroups.removeLast()
            if !keepsOffsets { next.offset.offset = offset }
            translated[next.group] = next.offset
        }
        recordCount += 1
        if offset >= max(written, pending.last?.offset.next ?? .zero) {
            pending.append(
                Record(
                    offset: offset, timestamp: record.timestamp, key: record.key,
                    value: record.value, headers: record.headers))
        }
        return offset
    }

    /// Returns the batches for the records that were added since the last call.
    ///
    /// - Parameter isLast: True if no more records will be added. In that case, the returned batches cover all
    ///   remaining offsets below `endOffset`, including offsets that have no record.
    package mutating func takeBatches(isLast: Bool) throws(BackupError) -> [Batch] {
        let end = max(pending.last?.offset.next ?? written, isLast ? endOffset : .zero)
        var records = pending[...]
        var batches: [Batch] = []
        pending = []
        while written < end {
            var options = RecordBatchBuilder.Options()
            (options.baseOffset, options.compression) = (written, .lz4)
            (options.producerID, options.producerEpoch) = (producerID, 0)
            options.baseSequence = Int32(written.rawValue & Int64(Int32.max))
            var builder = RecordBatchBuilder(options)
            let limit = min(end, written + Self.batchOffsetsMax)
            while builder.sizeInBytes < Self.batchBytesTarget, let record = records.first,
                record.offset < limit
            {
                builder.append(records.removeFirst())
            }
            let next = min(limit, records.first?.offset ?? limit)
            do {
                var batch = try RecordBatchView(builder.finish(lastOffset: next - 1))
                batch.stamp(baseOffset: .zero)
                batches.append(Batch(baseOffset: written, bytes: batch.bytes))
            } catch {
                throw BackupError("A record batch cannot be encoded: \(error).")
            }
            written = next
        }
        return batches
    }
}
