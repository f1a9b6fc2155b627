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
    /// The spans of the log's older batches. The newest spans are in `head`.
    ///
    /// A span can remain in this array after its batches were deleted or truncated. `head.body.claimed` is the index
    /// range of the spans that are still claimed.
    public private(set) var body: [LogSpan] = []

    /// Creates the manifest of an empty log. `segment` is the base offset of the log's first segment.
    public init(logID: LogIdentity, startingAt segment: Offset) {
        head = ManifestHead(logID: logID, startingAt: segment)
    }

    /// Creates a manifest from the head and the body of its file. `body` is nil if the body is damaged. The manifest
    /// then covers only the segments that the head lists.
    public init(head: ManifestHead, body: [LogSpan]?) {
        self.head = head
        if let body, body.count == head.body.spanCount {
            self.body = body
            if Self.areOrdered(spans) { return }
        }
        dropBody()
        // A span stores only its end, and starts at the end of the previous span. `dropBody` has just discarded the
        // older spans, so the start of the oldest remaining span is now unknown. Mark that span as unverified.
        if head.recentSpans[0].end.position > 0 { self.head.recentSpans[0].kind = .unverified }
    }

    /// The claimed spans, in ascending order.
    public var spans: [LogSpan] { body[head.body.claimed] + head.recentSpans }

    /// The end of the body's last claimed span, or nil if `body` has no claimed spans.
    public var bodyEnd: LogPoint? { body[head.body.claimed].last?.end }

    /// Records in the manifest that the log is synced up to the end of `last`. The new synced position may be lower
    /// than the previous position.
    ///
    /// This method stores all spans that follow the body in the head. If the head is too small, the method omits the
    /// newest spans, and a later call can add them.
    ///
    /// - Parameter earlier: A function that receives the log position at which `body` ends. It returns the spans
    ///   between that position and the start of `last`.
    public mutating func claim(upTo last: LogSpan, earlier: (_ after: LogPoint?) -> [LogSpan]) {
        removeBodySpans { !$0.end.precedes(last.end) }
        head.lastSyncedSegment = max(head.lastSyncedSegment, last.end.segment)
        head.recentSpans = earlier(bodyEnd) + [last]
        guard head.recentSpans.count > ManifestHead.spansMax else { return }
        head.recentSpans.removeSubrange(ManifestHead.spansMax...)
        head.unlistedEnd = max(head.unlistedEnd, last.end.offset)
    }

    /// Withdraws the claims of all segments with a base offset below `segment`. Recovery then no longer expects these
    /// segments to exist.
    ///
    /// This method updates only the body. The caller must update the head afterwards by calling `claim(upTo:earlier:)`.
    public mutating func withdraw(below segment: Offset) {
        let claimed = head.body.claimed
        let count = body[claimed].prefix { $0.end.segment < segment }.count
        head.body.claimed = claimed.lowerBound + count..<claimed.upperBound
    }

    /// Removes spans from the end of the body until `isRemoved` returns false.
    ///
    /// Call `claim(upTo:earlier:)` afterwards to update the head.
    public mutating func removeBodySpans(where isRemoved: (LogSpan) -> Bool) {
        while let last = body[head.body.claimed].last, isRemoved(last) {
            head.body.claimed = head.body.claimed.dropLast()
        }
    }

    /// Replaces the body with `spans`. The new body must already be durable.
    ///
    /// Call `claim(upTo:earlier:)` afterwards to update the head.
    public mutating func replaceBody(_ spans: [LogSpan], at reference: ManifestHead.BodyReference) {
        (body, head.body) = (spans, reference)
    }

    /// Empties the manifest's body.
    ///
    /// Call `claim(upTo:earlier:)` afterwards to update the head.
    public mutating func dropBody() { replaceBody([], at: ManifestHead.BodyReference()) }

    /// Returns true if the given spans are in ascending order, both by file position and by offset.
    static func areOrdered(_ spans: [LogSpan]) -> Bool {
        zip(spans, spans.dropFirst()).allSatisfy { earlier, later in
            earlier.end.precedes(later.end)
                && (earlier.end.segment < later.end.segment
                    || earlier.end.offset <= later.end.offset)
        }
    }
}
