internal import Model

/// The state of the probes of one log. A probe is a fetch with which the backup examines the leader's log at some
/// offset, instead of copying the next records.
struct LogProbes {
    /// A single fetch that tests whether the leader has the records at a certain offset. The backup sends these fetches
    /// after it has copied the log up to the high watermark.
    enum Check {
        /// Tests whether the leader still has the last batch of an earlier backup copy of the partition
        /// (docs/design/backup.md).
        case earlierCopy(EarlierCopy, lastBatch: BatchFingerprint)
        /// Tests whether the leader can now serve an offset in a range that the backup has skipped as unreadable
        /// (docs/design/backup.md).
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
    /// The pending fetches that test whether the leader still has a batch that was copied earlier, or can now serve
    /// offsets that were skipped as unreadable.
    var checks: [Check] = []
    /// The number of empty responses that the backup has received while retrying offsets that it had skipped as
    /// unreadable. After a few empty responses, the backup postpones the retries. `planChecks` resets the count to
    /// zero.
    var emptyResponseCount = 0
    /// The time at which the backup last checked whether the leader serves the skipped offsets again.
    var gapCheckTime: Timestamp?
    /// The fetch offset of the latest failed fetch of new records, and the time at which a fetch at that offset first
    /// failed.
    var failure: (offset: Offset, since: Timestamp)?
    /// The running search for the next readable offset after an unreadable offset. No records are copied during the
    /// search.
    var search: GapSearch?
}

/// The search for the first readable offset after a range of offsets that the leader cannot serve (a gap). The search
/// fetches at 1, 2, 4, 8, ... offsets after the start of the gap, until a fetch succeeds. It then runs a binary search
/// between the last failed offset and the successful offset.
struct GapSearch {
    private let start: Offset
    private let end: Offset
    /// The highest offset whose fetch has failed.
    private var unreadable: Offset
    /// The lowest offset after the gap that the search has fetched successfully, or nil if no such offset is known yet.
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

    /// Records that a fetch at `offset` has succeeded.
    ///
    /// - Parameter baseOffset: The base offset of the first batch that the fetch has returned.
    /// - Returns: True if the search is complete, because no offset remains to be tried between the highest unreadable
    ///   offset and the fetched batch.
    mutating func receiveBatch(_ baseOffset: Offset, fetchedAt offset: Offset) -> Bool {
        let first = min(baseOffset, offset)
        readable = first
        return first <= unreadable.next
    }
}
