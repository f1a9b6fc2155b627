internal import Bytes
internal import LogDirectories
internal import Model

/// The `.timeindex` file. No record at or below an entry's offset has a timestamp greater than the entry's.
typealias TimeIndex = SparseIndex<TimeIndexEntry>

/// A time index entry: a timestamp (int64) and an offset relative to the segment's base offset (int32).
struct TimeIndexEntry: IndexEntry {
    static let size = 12

    let timestamp: Timestamp
    let offset: Offset

    init(timestamp: Timestamp, offset: Offset) {
        self.timestamp = timestamp
        self.offset = offset
    }

    init(_ bytes: SharedBytes, at: Int, base: Offset) {
        timestamp = Timestamp(bytes.integer(at: at, as: Int64.self))
        offset = base + Int64(bytes.integer(at: at + 8, as: Int32.self))
    }

    func encode(to writer: inout ByteWriter, base: Offset) {
        writer.int64(timestamp.rawValue)
        writer.int32(Int32(truncatingIfNeeded: offset - base))
    }

    func isPadding(after base: Offset) -> Bool { offset == base && timestamp.rawValue == 0 }

    func isPlausibleEnd(after base: Offset) -> Bool {
        !isPadding(after: base) && offset >= base
    }

    func isOrderedAfter(from previous: Self?, base: Offset) -> Bool {
        timestamp > previous?.timestamp ?? .none && offset >= previous?.offset ?? base
    }
}

extension SparseIndex<TimeIndexEntry> {
    /// Whether another entry would exceed `segment.index.bytes`. One slot is reserved for the final entry that sealing
    /// the segment adds.
    func isFull(limit: Int) -> Bool { count >= limit / Self.entrySize - 1 }

    /// Returns the last index entry at or below `timestamp`.
    mutating func floor(_ timestamp: Timestamp) throws(LogError) -> Entry? {
        try last { $0.timestamp > timestamp }
    }

    /// Adds an entry for the largest timestamp so far and its offset, unless the timestamp has not increased.
    mutating func append(_ timestamp: Timestamp, offset: Offset) {
        guard timestamp > Timestamp(0) else { return }
        guard offset - baseOffset <= Int64(Int32.max), offset >= baseOffset else { return }
        if let last, timestamp <= last.timestamp || offset < last.offset { return }
        append(TimeIndexEntry(timestamp: timestamp, offset: offset))
    }
}
