public import Model

/// The description of the segments and batches that a log must contain, with which recovery detects lost data (decision
/// 0300).
///
/// The manifest lists *spans*, which are runs of batches in one segment. To *claim* a span is to state that the log has
/// these batches on disk. The *synced point* is the end of the last claimed span.
///
/// The log claims bytes only after it has synced them, and durably withdraws a claim before it changes these bytes. A
/// crash can therefore leave a log with more data than its manifest claims, but never with less.
public struct LogManifest: Hashable, Sendable {
    public var head: ManifestHead
    /// The older runs of batches (`LogSpan`), which the manifest file stores outside its fixed-size head. The array
    /// also has the spans that the manifest no longer requires. `head.body.claimed` selects the required spans.
    public private(set) var body: [LogSpan] = []

    /// Creates the manifest of an empty log that starts at `segment`.
    public init(logID: LogIdentity, startingAt segment: Offset) {
        head = ManifestHead(logID: logID, startingAt: segment)
    }

    /// Creates a manifest from the two parts of its file: the fixed-size head and the body with the older spans. If
    /// `body` is nil because it is damaged, the manifest covers only the segments that the head describes.
    public init(head: ManifestHead, body: [LogSpan]?) {
        self.head = head
        if let body, body.count == head.body.spanCount {
            self.body = body
            if Self.areOrdered(spans) { return }
        }
        dropBody()
        // The first span (run of batches) in the manifest's head starts where the previous span ends, and that previous
        // span may have been in the discarded body. The first span would now wrongly seem to begin at the start of its
        // segment, so mark the span as unverified.
        if head.recentSpans[0].end.position > 0 { self.head.recentSpans[0].kind = .unverified }
    }

    /// The runs of batches that the log must contain according to this manifest, in ascending order.
    public var spans: [LogSpan] { body[head.body.claimed] + head.recentSpans }

    /// The end of the last span (run of batches) in the manifest's body that the log must still contain, or nil if the
    /// body has no such span.
    public var bodyEnd: LogPoint? { body[head.body.claimed].last?.end }

    /// Records in the manifest that the log is synced up to the end of `last`, which is a span (run of batches). The
    /// new synced point may be below the previous synced point. If the manifest's head has no space for all new spans,
    /// the manifest shows an earlier synced point until its body is rewritten.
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

    /// Updates the manifest so that it no longer requires the segments below the base offset `segment`. Call `claim`
    /// afterwards to update the manifest's head.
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

    /// Replaces the manifest's body, which holds the older spans. The new body must already be durable. Call `claim`
    /// afterwards to update the manifest's head.
    public mutating func replaceBody(_ spans: [LogSpan], at reference: ManifestHead.BodyReference) {
        (body, head.body) = (spans, reference)
    }

    /// Discards the manifest's body, which holds the older spans. Call `claim` afterwards to update the manifest's
    /// head.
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
