internal import Model

/// The state of the probes of one log. A probe is a fetch with which the backup examines the leader's log at some
/// offset, instead of copying the next records.
struct LogProbes {
    /// A probe that checks whether the leader can serve a certain offset. The backup runs these probes after it has
    /// copied the log up to the high watermark.
    enum Check {
        /// Tests whether the leader still has `lastBatch`. The backup has copied this partition before, and that
        /// earlier copy ended with `lastBatch` (docs/design/backup.md).
        case earlierCopy(EarlierCopy, lastBatch: BatchFingerprint)
        /// Tests whether the offset `at` in the given gap has become readable (docs/design/backup.md).
        case gap(Range<Offset>, at: Offset)

        var offset: Offset {
            switch self {
            case .earlierCopy(_, let lastBatch): lastBatch.lastOffset
            case .gap(_, let offset): offset
            }
        }
    }

    /// The high watermark up to which the backup is currently copying the log.
    var highWatermark = Offset.zero
    /// The probes that the backup still has to complete. Each probe tests one of two things:
    ///
    /// - Whether the leader still has a batch that the backup copied earlier.
    /// - Whether a gap has become readable.
    var checks: [Check] = []
    /// The number of empty fetch responses to the probes of gaps.
    ///
    /// After a few empty responses, the backup postpones the remaining probes. `planChecks` resets the count to zero.
    var emptyResponseCount = 0
    /// The time at which the backup last probed the log's gaps.
    var gapCheckTime: Timestamp?
    /// The offset at which the backup has most recently failed to fetch records. `since` is the time of the first
    /// failure at that offset.
    var failure: (offset: Offset, since: Timestamp)?
    /// The running search for the next readable offset after an unreadable offset. No records are copied during the
    /// search.
    var search: GapSearch?
}

/// The search for the first readable offset after a gap. The search fetches at 1, 2, 4, 8, ... offsets after the start
/// of the gap, until a fetch succeeds. It then runs a binary search between the last failed offset and the successful
/// offset.
struct GapSearch {
    private let start: Offset
    private let end: Offset
    /// The highest offset whose fetch has failed.
    private var unreadable: Offset
    /// The lowest offset that this search has found to be readable, or nil if no readable offset is currently known.
    private var readable: Offset?

    /// Creates a search for the first readable offset after an offset that the leader cannot serve.
    ///
    /// - Parameter offsets: The range from the unreadable offset to the high watermark.
    init(_ offsets: Range<Offset>) {
        (start, end, unreadable) = (offsets.lowerBound, offsets.upperBound, offsets.lowerBound)
    }

    /// The next offset to try in the search for a readable offset. The value is nil if the search has reached the high
    /// watermark without finding a readable offset.
    var nextOffset: Offset? {
        if let readable { return unreadable + max((readable - unreadable) / 2, 1) }
        guard unreadable.next < end else { return nil }
        return unreadable + min(max(unreadable - start, 1), end - unreadable.next)
    }

    mutating func receiveFailure(at offset: Offset) {
        unreadable = offset
        if readable == offset { readable = nil }
    }

    /// Records a successful fetch at `offset` during the search for the first readable offset.
    ///
    /// - Parameter baseOffset: The base offset of the first batch in the response.
    /// - Returns: True if the search is complete. That is the case if the fetched records directly follow the
    ///   unreadable offsets.
    mutating func receiveBatch(_ baseOffset: Offset, fetchedAt offset: Offset) -> Bool {
        let first = min(baseOffset, offset)
        readable = first
        return first <= unreadable.next
    }
}
