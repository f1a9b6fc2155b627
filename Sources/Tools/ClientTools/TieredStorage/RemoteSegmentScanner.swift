internal import Bytes
internal import Model
internal import Records
internal import RemoteLogMetadata

/// A scanner that checks the batches of one remote segment against their checksums, the segment's metadata and its
/// offset index.
///
/// A checksum does not cover a batch's base offset and leader epoch, so the scanner compares both with the metadata.
/// Offsets may have gaps, because a topic may have been compacted before it was tiered.
struct RemoteSegmentScanner {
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
    /// The position of the first batch that has not been checked.
    private(set) var position = 0
    /// The number of bytes from `position` on that the next call of `scan` needs.
    private(set) var neededBytes = RecordBatchHeader.size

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

    /// Checks the complete batches in `bytes`, which start at `position`.
    mutating func scan(_ bytes: SharedBytes) throws(Damage) {
        let start = position
        neededBytes = RecordBatchHeader.size
        while position - start < bytes.count {
            let batch: RecordBatchView
            do {
                batch = try RecordBatchView(bytes, at: position - start)
                try batch.checkCRC()
            } catch .truncated(let needed, _) where needed <= Int(segment.size) - position {
                neededBytes = needed
                return
            } catch {
                throw damage("is invalid: \(error)")
            }
            try check(batch)
            (position, nextOffset) = (position + batch.sizeInBytes, batch.nextOffset)
        }
        if isFinished, let stray = indexEntries.keys.min() {
            throw Damage(
                description: "the offset index has position \(stray), where no batch starts")
        }
    }

    private mutating func check(_ batch: RecordBatchView) throws(Damage) {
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
        if let relativeOffset = indexEntries.removeValue(forKey: position),
            relativeOffset < batch.baseOffset - segment.startOffset
        {
            throw damage("starts after the offset that the offset index has for this position")
        }
    }

    private func damage(_ problem: String) -> Damage {
        Damage(description: "the batch at position \(position) \(problem)")
    }
}
