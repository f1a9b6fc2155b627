public import Model

/// The manifest of a partition log, which lists the segments and batches that the log must contain. Recovery compares
/// the log with its manifest to detect lost data (decision 0300).
///
/// The log adds batches to the manifest only after it has synced them. Before the log changes listed batches, it
/// removes them from the manifest and syncs the manifest. After a crash, the log can therefore have more data than the
/// manifest lists, but never less.
///
/// The code uses these terms:
///
/// - A *span* is a run of batches in one segment.
/// - A span is *claimed* if the manifest lists it as being on disk.
/// - The *synced point* is the end of the last claimed span.
public struct LogManifest: Hashable, Sendable {
    public var head: ManifestHead
    /// The manifest's entries for the log's older batches. Each entry describes a sequence of adjacent batches in one
    /// segment. The entries for the newest batches are in `head`.
    ///
    /// An entry can remain in this array after its batches were deleted or truncated. `head.body.claimed` is the index
    /// range of the entries that are still valid.
    public private(set) var body: [LogSpan] = []

    /// Creates the manifest of an empty log. `segment` is the base offset of the log's first segment.
    public init(logID: LogIdentity, startingAt segment: Offset) {
        head = ManifestHead(logID: logID, startingAt: segment)
    }

    /// Creates a manifest from the two parts of its file: the fixed-size head, which lists the newest batches, and the
    /// body, which lists the older batches. `body` is nil if the body is damaged. The manifest then covers only the
    /// segments that the head lists.
    public init(head: ManifestHead, body: [LogSpan]?) {
        self.head = head
        if let body, body.count == head.body.spanCount {
            self.body = body
            if Self.areOrdered(spans) { return }
        }
        dropBody()
        // Each manifest entry describes a run of batches, but stores only where that run ends. The run starts at the
        // end of the previous entry. `dropBody` has just discarded the older entries, so the start of the oldest
        // remaining entry is now unknown. Mark that entry as unverified.
        if head.recentSpans[0].end.position > 0 { self.head.recentSpans[0].kind = .unverified }
    }

    /// The ranges of consecutive record batches that the log must contain according to this manifest, in ascending
    /// order.
    public var spans: [LogSpan] { body[head.body.claimed] + head.recentSpans }

    /// The log position after the last batch that `body` lists, or nil if `body` has no valid entries. The manifest
    /// lists the log's older batches in `body`, and the newest batches in `head`.
    public var bodyEnd: LogPoint? { body[head.body.claimed].last?.end }

    /// Records in the manifest that the log is synced up to the end of `last`. The new synced position may be lower
    /// than the previous position.
    ///
    /// Each manifest entry (`LogSpan`) describes a sequence of adjacent batches. The older entries are in `body`, and
    /// this method stores all newer entries in the fixed-size `head`. If `head` is too small, the method omits the
    /// newest entries, and a later call can add them.
    ///
    /// - Parameter earlier: A function that receives the log position at which `body` ends. It returns the entries for
    ///   the batches between that position and the start of `last`.
    public mutating func claim(upTo last: LogSpan, earlier: (_ after: LogPoint?) -> [LogSpan]) {
        removeBodySpans { !$0.end.precedes(last.end) }
        head.lastSyncedSegment = max(head.lastSyncedSegment, last.end.segment)
        head.recentSpans = earlier(bodyEnd) + [last]
        guard head.recentSpans.count > ManifestHead.spansMax else { return }
        head.recentSpans.removeSubrange(ManifestHead.spansMax...)
        head.unlistedEnd = max(head.unlistedEnd, last.end.offset)
    }

    /// Removes the manifest's entries for all segments with a base offset below `segment`. Recovery then no longer
    /// expects these segments to exist.
    ///
    /// This method updates only the entries for the log's older batches, which are in `body`. The entries for the
    /// newest batches are in `head`. The caller must update them afterwards by calling `claim(upTo:earlier:)`.
    public mutating func withdraw(below segment: Offset) {
        let claimed = head.body.claimed
        let count = body[claimed].prefix { $0.end.segment < segment }.count
        head.body.claimed = claimed.lowerBound + count..<claimed.upperBound
    }

    /// Shortens the manifest's list of the log's older batches (`body`). The method removes entries from the end of the
    /// list until `isRemoved` returns false.
    ///
    /// The manifest lists the newer batches separately, in `head`. Call `claim(upTo:earlier:)` afterwards to update
    /// that second list.
    public mutating func removeBodySpans(where isRemoved: (LogSpan) -> Bool) {
        while let last = body[head.body.claimed].last, isRemoved(last) {
            head.body.claimed = head.body.claimed.dropLast()
        }
    }

    /// Replaces the manifest's list of the log's older batches (`body`) with `spans`. Each element of `spans` describes
    /// a run of consecutive batches. The new list must already be durable.
    ///
    /// The manifest lists the newer batches separately, in `head`. Call `claim(upTo:earlier:)` afterwards to update
    /// that second list.
    public mutating func replaceBody(_ spans: [LogSpan], at reference: ManifestHead.BodyReference) {
        (body, head.body) = (spans, reference)
    }

    /// Empties the manifest's body. A log's manifest has two parts: the body describes the log's older batches, and the
    /// head describes the newer batches.
    ///
    /// After this method, call `claim(upTo:earlier:)` to update the list of batches in the head.
    public mutating func dropBody() { replaceBody([], at: ManifestHead.BodyReference()) }

    /// Returns true if the given runs of batches are in ascending order, both by file position and by offset.
    static func areOrdered(_ spans: [LogSpan]) -> Bool {
        zip(spans, spans.dropFirst()).allSatisfy { earlier, later in
            earlier.end.precedes(later.end)
                && (earlier.end.segment < later.end.segment
                    || earlier.end.offset <= later.end.offset)
        }
    }
}
