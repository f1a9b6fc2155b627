public import Model

/// The description of what a log must contain (decision 0300). The manifest *claims* a part of a segment by listing the
/// spans of that part. The *synced point* is the end of the last claimed span.
///
/// The manifest claims only synced bytes. The log adds a claim after it has synced the bytes, and withdraws a claim
/// durably before it changes them. A crash can therefore leave a log with more than its manifest claims, but never with
/// less.
public struct LogManifest: Hashable, Sendable {
    public var head: ManifestHead
    /// All spans of the stored body, including the spans that are no longer claimed.
    public private(set) var body: [LogSpan] = []

    /// Creates a manifest without a body.
    public init(logID: LogIdentity, startingAt segment: Offset) {
        head = ManifestHead(logID: logID, startingAt: segment)
    }

    /// Combines a head with its body. If `body` is nil because it is damaged, the manifest claims only the segments
    /// that the head describes.
    public init(head: ManifestHead, body: [LogSpan]?) {
        self.head = head
        if let body, body.count == head.body.spanCount {
            self.body = body
            if Self.areOrdered(spans) { return }
        }
        dropBody()
        // The earlier spans of the head's first segment may have been in the dropped body. The head's first span would
        // then seem to cover their batches too, so it becomes unverified.
        if head.recentSpans[0].end.position > 0 { self.head.recentSpans[0].kind = .unverified }
    }

    /// The claimed spans in ascending order.
    public var spans: [LogSpan] { body[head.body.claimed] + head.recentSpans }

    /// The end of the last claimed span of the body, or nil if the body has no claimed span.
    public var bodyEnd: LogPoint? { body[head.body.claimed].last?.end }

    /// Moves the synced point to the end of `last`, which may be below the previous synced point. If the head has no
    /// space for all spans, the synced point stays behind until the body is replaced.
    ///
    /// - Parameter earlier: Returns the log's spans that end after a point and before the end of `last`.
    public mutating func claim(upTo last: LogSpan, earlier: (_ after: LogPoint?) -> [LogSpan]) {
        removeBodySpans { !$0.end.precedes(last.end) }
        head.lastSyncedSegment = max(head.lastSyncedSegment, last.end.segment)
        head.recentSpans = earlier(bodyEnd) + [last]
        guard head.recentSpans.count > ManifestHead.spansMax else { return }
        head.recentSpans.removeSubrange(ManifestHead.spansMax...)
        head.unlistedEnd = max(head.unlistedEnd, last.end.offset)
    }

    /// Withdraws the claims on the segments below `segment`. Call `claim` afterwards.
    public mutating func withdraw(below segment: Offset) {
        let claimed = head.body.claimed
        let count = body[claimed].prefix { $0.end.segment < segment }.count
        head.body.claimed = claimed.lowerBound + count..<claimed.upperBound
    }

    /// Removes the last spans of the body, as long as they satisfy `isRemoved`. Call `claim` afterwards.
    public mutating func removeBodySpans(where isRemoved: (LogSpan) -> Bool) {
        while let last = body[head.body.claimed].last, isRemoved(last) {
            head.body.claimed = head.body.claimed.dropLast()
        }
    }

    /// Switches to a new body, which must be durable. Call `claim` afterwards.
    public mutating func replaceBody(_ spans: [LogSpan], at reference: ManifestHead.BodyReference) {
        (body, head.body) = (spans, reference)
    }

    /// Forgets the body. Call `claim` afterwards.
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
