internal import Bytes
internal import Model
internal import Records
internal import RemoteLogMetadata

/// A scanner that checks the batches of one remote segment against their checksums, the segment's metadata and its
/// offset index.
///
/// A checksum does not cover a batch's base offset and leader epoch, so the scanner compares both with the metadata.
/// Offsets may have gaps, because a topic may have been compacted before it was tiered.
struct RemoteSegmentScanner: Sendable {
    /// The reason why a segment is not intact.
    struct Damage: Error, Equatable {
        let description: String
    }

    private static let indexEntrySize = 8

    private let segment: RemoteSegmentMetadata
    /// The offset index entries that the scan has not reached yet. The key is the position of an entry, and the value
    /// is its relative offset.
    private var indexEntries: [Int: Int64] = [:]
    private var nextOffset: Offset
    /// The position of the first batch that has not been checked completely.
    private var batchStart = 0
    /// The pieces of an incomplete batch header that have been received so far. The header belongs to the batch at
    /// `batchStart`.
    private var headerPieces: [SharedBytes] = []
    /// The header of the batch at `batchStart`, and the checksum of that batch's bytes that have been received so far.
    private var current: (header: RecordBatchHeader, checksum: UInt32)?
    /// The number of bytes that `scan` has received.
    private(set) var position = 0

    var isFinished: Bool { position == Int(segment.size) }

    init(_ segment: RemoteSegmentMetadata, offsetIndex index: SharedBytes) {
        (self.segment, nextOffset) = (segment, segment.startOffset)
        for start in stride(
            from: 0, through: index.count - Self.indexEntrySize, by: Self.indexEntrySize)
        {
            let position = Int(index.integer(at: start + 4, as: Int32.self))
            indexEntries[position] = Int64(index.integer(at: start, as: Int32.self))
        }
        // An entry for position 0 needs no check, because a lookup that finds no entry also starts at position 0.
        indexEntries[0] = nil
    }

    /// Checks the next bytes of the segment. The bytes may end anywhere, even inside a batch or its header. The scanner
    /// buffers at most one batch header between calls.
    ///
    /// - Parameter checked: Receives the header of each batch that has passed the checks.
    mutating func scan(_ bytes: SharedBytes, checked: (RecordBatchHeader) -> Void = { _ in })
        throws(Damage)
    {
        var index = 0
        while index < bytes.count {
            let neededEnd = batchStart + (current?.header.sizeInBytes ?? RecordBatchHeader.size)
            let end = min(index + neededEnd - position, bytes.count)
            if let checksum = current?.checksum {
                current?.checksum = bytes.crc32c(index..<end, from: checksum)
            } else {
                headerPieces.append(bytes[index..<end])
            }
            (position, index) = (position + end - index, end)
            if current == nil, position == neededEnd { try decodeHeader() }
            if let (header, checksum) = current, position == batchStart + header.sizeInBytes {
                try check(header, checksum: checksum)
                checked(header)
                (batchStart, nextOffset, current) = (position, header.nextOffset, nil)
            }
        }
        guard isFinished else { return }
        guard batchStart == position else { throw damage("is invalid: it is truncated") }
        if let stray = indexEntries.keys.min() {
            throw Damage(
                description: "the offset index has position \(stray), where no batch starts")
        }
    }

    private mutating func decodeHeader() throws(Damage) {
        let bytes = SharedBytes(joining: headerPieces)
        headerPieces.removeAll(keepingCapacity: true)
        let checksum = bytes.crc32c(RecordBatchHeader.FieldOffset.attributes..<bytes.count)
        do { current = (try RecordBatchHeader(bytes), checksum) } catch {
            throw damage("is invalid: \(error)")
        }
    }

    private mutating func check(_ batch: RecordBatchHeader, checksum: UInt32) throws(Damage) {
        guard checksum == batch.crc else {
            let mismatch = RecordBatchError.crcMismatch(stored: batch.crc, computed: checksum)
            throw damage("is invalid: \(mismatch)")
        }
        guard batch.baseOffset >= nextOffset, batch.lastOffset <= segment.endOffset else {
            throw damage(
                "has offsets \(batch.baseOffset.rawValue) to \(batch.lastOffset.rawValue), "
                    + "which are out of order or outside the segment")
        }
        if let expected = segment.leaderEpochs.last(where: { $0.startOffset <= batch.baseOffset }),
            expected.epoch != batch.partitionLeaderEpoch
        {
            throw damage(
                "has leader epoch \(batch.partitionLeaderEpoch.rawValue), but the metadata has "
                    + "\(expected.epoch.rawValue)")
        }
        // A lookup would skip records if an entry pointed to a batch that starts after the entry's offset.
        if let relativeOffset = indexEntries.removeValue(forKey: batchStart),
            relativeOffset < batch.baseOffset - segment.startOffset
        {
            throw damage("starts after the offset that the offset index has for this position")
        }
    }

    private func damage(_ problem: String) -> Damage {
        Damage(description: "the batch at position \(batchStart) \(problem)")
    }
}
