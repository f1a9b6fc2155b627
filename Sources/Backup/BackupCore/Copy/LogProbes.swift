internal import Model

/// The state of the probes of one log. A probe is a fetch with which a copy pass examines the leader's log at another
/// offset than the position of the copy.
struct LogProbes {
    /// A probe that a copy pass sends after it has copied the log up to the high watermark.
    enum Check {
        /// Compares the last batch of an earlier copy with the leader's log (docs/design/backup.md).
        case earlierCopy(EarlierCopy, lastBatch: BatchFingerprint)
        /// Tests whether the leader can serve an offset of a gap again (docs/design/backup.md).
        case gap(Range<Offset>, at: Offset)

        var offset: Offset {
            switch self {
            case .earlierCopy(_, let lastBatch): lastBatch.lastOffset
            case .gap(_, let offset): offset
            }
        }
    }

    /// The high watermark of the current copy pass.
    var highWatermark = Offset.zero
    /// The checks that the current copy pass has not completed yet.
    var checks: [Check] = []
    /// The number of responses without records that the probes of skipped offsets have received in this copy pass.
    var emptyResponseCount = 0
    /// The time at which a copy pass last checked whether the leader serves the skipped offsets again.
    var gapCheckTime: Timestamp?
    /// The offset at which the copy has last failed, and the time of the first failure at that offset.
    var failure: (offset: Offset, since: Timestamp)?
    /// The running search for the end of a gap. The copy does not advance during the search.
    var search: GapSearch?
}

/// The search for the end of a gap, which is the first offset that the leader can serve again. The search doubles its
/// distance from the start of the gap until a fetch succeeds, and then bisects the remaining range.
struct GapSearch {
    private let start: Offset
    private let end: Offset
    /// The highest offset whose fetch has failed.
    private var unreadable: Offset
    /// The lowest offset above `unreadable` that the leader has served.
    private var readable: Offset?

    /// - Parameter offsets: The range from the unreadable offset to the high watermark.
    init(_ offsets: Range<Offset>) {
        (start, end, unreadable) = (offsets.lowerBound, offsets.upperBound, offsets.lowerBound)
    }

    /// The offset of the next fetch, or nil if the leader has served no offset below the high watermark.
    var nextOffset: Offset? {
        if let readable { return unreadable + max((readable - unreadable) / 2, 1) }
        guard unreadable.next < end else { return nil }
        return unreadable + min(max(unreadable - start, 1), end - unreadable.next)
    }

    mutating func receiveFailure(at offset: Offset) {
        unreadable = offset
        if readable == offset { readable = nil }
    }

    /// Receives the base offset of the first batch that a fetch has returned. Returns true if that batch ends the gap.
    mutating func receiveBatch(_ baseOffset: Offset, fetchedAt offset: Offset) -> Bool {
        let first = min(baseOffset, offset)
        readable = first
        return first <= unreadable.next
    }
}
