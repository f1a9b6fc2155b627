internal import ConnectAPI

/// The searches for delete events that precede the start of a task.
///
/// A tombstone needs no route field and no key columns if it follows its delete event. If such a tombstone is a task's
/// first record, the task reads the offsets before it again, and passes their records only to its `ChangeReader`.
struct DeleteEventSearches {
    /// The offsets of the delete event and of a transaction marker.
    private static let offsetsMax: Int64 = 2

    /// The searched offsets, which end at the tombstone. A partition has at most one search after each start.
    private var ranges: [SinkPartition: Range<Int64>] = [:]

    func hasSearched(_ partition: SinkPartition) -> Bool { ranges[partition] != nil }

    /// Begins a search, after which the task must rewind.
    mutating func begin(before tombstone: SinkRecord, logStart: Int64) {
        let first = min(max(tombstone.offset - Self.offsetsMax, logStart), tombstone.offset)
        ranges[tombstone.origin] = first..<tombstone.offset
    }

    mutating func remove(_ partition: SinkPartition) { ranges[partition] = nil }

    /// Returns true if the task receives the record only because of a search.
    func covers(_ record: SinkRecord) -> Bool {
        ranges[record.origin]?.contains(record.offset) ?? false
    }

    /// Returns true if a search has moved the consumer back to `offset`, which the group must not commit.
    func isBeforeTombstone(_ offset: Int64, in partition: SinkPartition) -> Bool {
        offset < ranges[partition]?.upperBound ?? offset
    }

    /// Moves each seek that does not pass a tombstone to the start of that tombstone's search.
    func extending(_ seeks: [SinkPartition: Int64]) -> [SinkPartition: Int64] {
        var seeks = seeks
        for (partition, range) in ranges {
            guard let offset = seeks[partition], offset <= range.upperBound else { continue }
            seeks[partition] = range.lowerBound
        }
        return seeks
    }
}
