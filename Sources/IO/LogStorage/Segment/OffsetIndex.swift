internal import Bytes
internal import LogDirectories
internal import Model

/// The `.index` file, which maps offsets to batch positions with one entry per few KiB of log.
typealias OffsetIndex = SparseIndex<OffsetIndexEntry>

/// An offset index entry: a batch's last offset relative to the segment's base offset, and its byte position.
struct OffsetIndexEntry: IndexEntry {
    static let size = 8

    let offset: Offset
    let position: Int

    init(offset: Offset, position: Int) {
        self.offset = offset
        self.position = position
    }

    init(_ bytes: SharedBytes, at: Int, base: Offset) {
        offset = base + Int64(bytes.integer(at: at, as: Int32.self))
        position = Int(bytes.integer(at: at + 4, as: Int32.self))
    }

    func encode(to writer: inout ByteWriter, base: Offset) {
        writer.int32(Int32(truncatingIfNeeded: offset - base))
        writer.int32(Int32(truncatingIfNeeded: position))
    }

    func isPadding(after base: Offset) -> Bool { offset == base && position == 0 }

    func isPlausibleEnd(after base: Offset) -> Bool { position > 0 && offset >= base }

    func isOrderedAfter(from previous: Self?, base: Offset) -> Bool {
        position > previous?.position ?? -1 && offset > previous?.offset ?? (base - 1)
    }
}

extension SparseIndex<OffsetIndexEntry> {
    /// Whether another entry would exceed `segment.index.bytes`.
    func isFull(limit: Int) -> Bool { count >= limit / Self.entrySize }

    /// Returns the last index entry at or below `offset`.
    mutating func floor(offset: Offset) throws(LogError) -> Entry? {
        try last { $0.offset > offset }
    }

    /// Returns the last index entry whose batch begins at or below `position`.
    mutating func floor(position: Int) throws(LogError) -> Entry? {
        try last { $0.position > position }
    }

    /// Adds an entry for the batch at `position` whose last offset is `offset`. An entry that does not ascend or
    /// overflows its fields is skipped, which is safe because the index is sparse.
    mutating func append(offset: Offset, position: Int) {
        guard offset - baseOffset <= Int64(Int32.max), position <= Int(Int32.max) else { return }
        if let last, offset <= last.offset || position <= last.position { return }
        append(OffsetIndexEntry(offset: offset, position: position))
    }
}
