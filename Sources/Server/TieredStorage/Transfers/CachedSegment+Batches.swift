internal import Bytes
internal import Model
internal import ProducerState
internal import Records
internal import RemoteLogMetadata
internal import RemoteStorage
internal import Replicas

/// The position of a reader in a remote segment.
struct SegmentCursor {
    let segment: UUID
    /// The position of the next batch.
    var position = 0
    /// The lowest base offset that the next batch may have.
    var nextOffset: Offset
    /// The highest last offset that the next batch may have, if the position comes from the offset index.
    var indexedOffset: Offset?
    /// The number of bytes that this reader has read or skipped sequentially, without a seek, up to this position.
    var sequentialBytes = 0
    /// The number of bytes that were downloaded for this reader, but that the reader has neither read nor skipped yet.
    var unreadBytes = 0

    /// Creates a cursor at the start of `metadata`.
    init(_ metadata: RemoteSegmentMetadata) {
        (segment, nextOffset) = (metadata.id, metadata.startOffset)
    }

    mutating func advance(past batch: RecordBatchHeader) {
        position += batch.sizeInBytes
        (nextOffset, indexedOffset) = (batch.nextOffset, nil)
        sequentialBytes += batch.sizeInBytes
        unreadBytes = max(unreadBytes - batch.sizeInBytes, 0)
    }
}

/// Reads and verifies the batches and indexes of a remote segment.
///
/// A batch's checksum does not cover its base offset, and the indexes have no checksums. The offsets of each batch are
/// therefore compared with its neighbours' offsets, so that a corrupt object cannot make a consumer skip records.
extension CachedSegment {
    private static let offsetEntrySize = 8
    private static let timeEntrySize = 12

    /// Returns a cursor at a batch that ends below `offset`, or at the start of the segment.
    func cursor(before offset: Offset) throws(ReadInterruption) -> SegmentCursor {
        var cursor = SegmentCursor(metadata)
        guard offset > metadata.startOffset else { return cursor }
        let relative = offset - metadata.startOffset
        let index = try index(.offset)
        guard
            let entry = Self.lastEntry(
                in: index, size: Self.offsetEntrySize,
                where: { Int64(index.integer(at: $0, as: Int32.self)) < relative })
        else { return cursor }
        let position = Int(index.integer(at: entry + 4, as: Int32.self))
        guard position > 0, position < size else { return cursor }
        cursor.position = position
        cursor.indexedOffset =
            metadata.startOffset + Int64(index.integer(at: entry, as: Int32.self))
        return cursor
    }

    /// Returns the last entry of the time index whose timestamp is below `target`, or nil if there is no such entry
    /// within the segment's offsets. Unless the entry is corrupt, no record up to its offset has a larger timestamp.
    func timeIndexEntry(before target: Timestamp) throws(ReadInterruption)
        -> (timestamp: Timestamp, offset: Offset)?
    {
        let index = try index(.timestamp)
        let entry = Self.lastEntry(in: index, size: Self.timeEntrySize) {
            index.integer(at: $0, as: Int64.self) < target.rawValue
        }
        guard let entry else { return nil }
        let relative = Int64(index.integer(at: entry + 8, as: Int32.self))
        guard relative >= 0, relative <= metadata.endOffset - metadata.startOffset else {
            return nil
        }
        let timestamp = Timestamp(index.integer(at: entry, as: Int64.self))
        return timestamp < target ? (timestamp, metadata.startOffset + relative) : nil
    }

    /// Returns the byte position of the last index entry for which the monotonic predicate `isBefore` is true.
    private static func lastEntry(in index: SharedBytes, size: Int, where isBefore: (Int) -> Bool)
        -> Int?
    {
        var (low, high) = (0, index.count / size)
        while low < high {
            let middle = low + (high - low) / 2
            if isBefore(middle * size) { low = middle + 1 } else { high = middle }
        }
        return low == 0 ? nil : (low - 1) * size
    }

    /// Verifies the batch at `cursor` and returns its header, or nil at the end of the segment. If the cursor came from
    /// an invalid entry of the offset index, the cursor is reset to the start of the segment.
    mutating func batch(at cursor: inout SegmentCursor) throws(ReadInterruption)
        -> RecordBatchHeader?
    {
        guard cursor.position < size else { return nil }
        if let indexed = cursor.indexedOffset,
            try plausibleHeader(at: cursor.position)?.lastOffset ?? Offset(.max) > indexed
        {
            cursor = SegmentCursor(metadata)
        }
        let header = try header(at: cursor.position)
        let positions = cursor.position..<cursor.position + header.sizeInBytes
        if !isVerifiedBatch(at: positions) { try verifyChecksum(of: header, at: positions) }
        var isInOrder =
            header.baseOffset >= cursor.nextOffset && header.lastOffset <= metadata.endOffset
            && header.partitionLeaderEpoch <= metadata.lastEpoch
        // A gap in the offsets is valid in a topic that was compacted earlier (KAFKA-15388). It indicates corruption
        // only if the next batch overlaps this batch.
        if isInOrder, header.baseOffset > cursor.nextOffset, positions.upperBound < size {
            isInOrder = try self.header(at: positions.upperBound).baseOffset >= header.nextOffset
        }
        guard isInOrder else {
            throw corruption(
                "the batch at position \(cursor.position) is out of order", at: positions)
        }
        return header
    }

    /// Verifies a batch that the download threads have not verified, such as a batch that spans two downloads.
    private mutating func verifyChecksum(of header: RecordBatchHeader, at positions: Range<Int>)
        throws(ReadInterruption)
    {
        try load(positions)
        let covered = positions.dropFirst(RecordBatchHeader.FieldOffset.attributes)
        let computed = slices(at: covered).reduce(0) { $1.crc32c(0..<$1.count, from: $0) }
        guard computed != header.crc else { return }
        let mismatch = RecordBatchError.crcMismatch(stored: header.crc, computed: computed)
        throw corruption("\(mismatch) at position \(positions.lowerBound)", at: positions)
    }

    private mutating func header(at position: Int) throws(ReadInterruption) -> RecordBatchHeader {
        guard let header = try plausibleHeader(at: position) else {
            throw corruption("position \(position) has no valid batch", at: position..<position + 1)
        }
        return header
    }

    /// Returns the header at `position`, or nil if it is malformed or its batch does not fit into the segment.
    private mutating func plausibleHeader(at position: Int) throws(ReadInterruption)
        -> RecordBatchHeader?
    {
        let bytes = try bytes(at: position..<min(position + RecordBatchHeader.size, size))
        do throws(RecordBatchError) {
            let header = try RecordBatchHeader(bytes)
            return header.sizeInBytes <= size - position ? header : nil
        } catch {
            return nil
        }
    }

    /// Returns the aborted transactions whose markers are in the segment, in the order of their markers.
    func abortedTransactions() throws(ReadInterruption) -> [AbortedTransaction] {
        guard metadata.hasTransactionIndex else { return [] }
        let bytes = try index(.transaction)
        do throws(DecodeError) {
            return try metadata.abortedTransactions(in: bytes)
        } catch {
            throw corruption("its transaction index has \(error)", in: [.index(.transaction)])
        }
    }
}
