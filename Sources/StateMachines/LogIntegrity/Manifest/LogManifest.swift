public import Model

/// The manifest of a partition log, which lists the segments and batches that the log must contain. Recovery compares
/// the log with its manifest to detect lost data (decision 0300).
///
/// The manifest lists *spans*, which are runs of batches in one segment. To *claim* a span is to state that the log has
/// these batches on disk. The *synced point* is the end of the last claimed span.
///
/// The log claims bytes only after it has synced them. Before the log changes claimed bytes, it removes the claim and
/// syncs the manifest. A crash can therefore leave a log with more data than its manifest claims, but never with less.
public struct LogManifest: Hashable, Sendable {
    public var head: ManifestHead
    /// The older spans (runs of batches), which the manifest file stores outside its fixed-size head. The array can
    /// also contain spans whose batches have since been deleted or truncated. `head.body.claimed` has the indexes of
    /// the spans that the log must still contain.
    public private(set) var body: [LogSpan] = []

    /// Creates the manifest of an empty log that starts at `segment`.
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
        // A span (run of batches) stores only its end, and starts where the previous span ends. The span before the
        // head's first span may have been in the discarded body. The head's first span would then wrongly seem to begin
        // at the start of its segment, so mark that span as unverified.
        if head.recentSpans[0].end.position > 0 { self.head.recentSpans[0].kind = .unverified }
    }

    /// The runs of batches that the log must contain according to this manifest, in ascending order.
    public var spans: [LogSpan] { body[head.body.claimed] + head.recentSpans }

    /// The manifest's body lists the log's older spans (runs of batches). This value is the end of the last of these
    /// spans that the log must still contain, or nil if the body has no such span.
    public var bodyEnd: LogPoint? { body[head.body.claimed].last?.end }

    /// Records in the manifest that the log is synced up to the end of the span (run of batches) `last`. That end may
    /// be below the end that the manifest has recorded before. If the manifest's fixed-size head has no space for all
    /// new spans, the manifest records an earlier end until the manifest's body is rewritten.
    ///
    /// - Parameter earlier: Returns the log's spans that end after the given point and before the end of `last`.
    public mutating func claim(upTo last: LogSpan, earlier: (_ after: LogPoint?) -> [LogSpan]) {
        removeBodySpans { !$0.end.precedes(last.end) }
        head.lastSyncedSegment = max(head.lastSyncedSegment, last.end.segment)
        head.recentSpans = earlier(bodyEnd) + [last]
        guard head.recentSpans.count > ManifestHead.spansMax else { return }
        head.recentSpans.removeSubrange(ManifestHead.spansMax...)
        head.unlistedEnd = max(head.unlistedEnd, last.end.offset)
    }

    /// Removes the segments below the base offset `segment` from the list of segments that the log must contain. This
    /// method changes only the list in the manifest's body. Call `claim` afterwards to update the list in the
    /// manifest's head.
    public mutating func withdraw(below segment: Offset) {
        let claimed = head.body.claimed
        let count = body[claimed].prefix { $0.end.segment < segment }.count
        head.body.claimed = claimed.lowerBound + count..<claimed.upperBound
    }

    /// Removes spans (runs of batches) from the end of the manifest's body, and stops at the first span for which
    /// `isRemoved` returns false. Call `claim` afterwards to update the manifest's head.
    public mutating func removeBodySpans(where isRemoved: (LogSpan) -> Bool) {
        while let last = body[head.body.claimed].last, isRemoved(last) {
            head.body.claimed = head.body.claimed.dropLast()
        }
    }

    /// Replaces the manifest's body, which lists the log's older spans (runs of batches). The new body must already be
    /// durable. Call `claim` afterwards to update the newer spans, which the manifest's head lists.
    public mutating func replaceBody(_ spans: [LogSpan], at reference: ManifestHead.BodyReference) {
        (body, head.body) = (spans, reference)
    }

    /// Discards the manifest's body, which lists the log's older spans (runs of batches). Call `claim` afterwards to
    /// update the newer spans, which the manifest's head lists.
    public mutating func dropBody() { replaceBody([], at: ManifestHead.BodyReference()) }

    /// Returns true if the positions and the offsets of the spans ascend.
    static func areOrdered(_ spans: [LogSpan]) -> Bool {
        zip(spans, spans.dropFirst()).allSatisfy { earlier, later in
            earlier.end.precedes(later.end)
                && (earlier.end.segment < later.end.segment
                    || earlier.end.offset <= later.end.offset)
        }
    }
}
