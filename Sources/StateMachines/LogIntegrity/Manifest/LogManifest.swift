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
    /// The older entries of the manifest. Each entry (`LogSpan`) describes a run of batches in one segment. The newest
    /// entries are in `head` instead.
    ///
    /// Some entries can be outdated, because their batches have since been deleted or truncated. Only the entries whose
    /// indexes are in the range `head.body.claimed` are still valid.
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
        // Mark the oldest remaining manifest entry as unverified, because its start position is now unknown. An entry
        // stores only its end position, and starts where the previous entry ends. That previous entry was just
        // discarded. Without the mark, the remaining entry would claim to start at the beginning of its segment, which
        // may be wrong.
        if head.recentSpans[0].end.position > 0 { self.head.recentSpans[0].kind = .unverified }
    }

    /// The ranges of consecutive record batches that the log must contain according to this manifest, in ascending
    /// order.
    public var spans: [LogSpan] { body[head.body.claimed] + head.recentSpans }

    /// The log position at which the batches listed in the manifest's body end, or nil if the body is empty. A manifest
    /// file lists the log's older batches in its body, and the newer batches in its head.
    public var bodyEnd: LogPoint? { body[head.body.claimed].last?.end }

    /// Records in the manifest that the log is synced up to the end of `last`. The new synced position can be lower
    /// than the previous synced position.
    ///
    /// The manifest lists the synced batches as *spans*, which are runs of adjacent batches. The manifest file has a
    /// body for the older spans, and a fixed-size head for the newer spans. This method puts the new spans in the head.
    /// If the head is too small, the method leaves out the newest spans. They can be added after older spans have moved
    /// from the head to the body.
    ///
    /// - Parameter earlier: A function that receives the log position at which the body's last span ends. It returns
    ///   the log's spans between that position and `last`.
    public mutating func claim(upTo last: LogSpan, earlier: (_ after: LogPoint?) -> [LogSpan]) {
        removeBodySpans { !$0.end.precedes(last.end) }
        head.lastSyncedSegment = max(head.lastSyncedSegment, last.end.segment)
        head.recentSpans = earlier(bodyEnd) + [last]
        guard head.recentSpans.count > ManifestHead.spansMax else { return }
        head.recentSpans.removeSubrange(ManifestHead.spansMax...)
        head.unlistedEnd = max(head.unlistedEnd, last.end.offset)
    }

    /// Removes the segments whose base offset is below `segment` from the manifest, so that the log is no longer
    /// required to contain them.
    ///
    /// The manifest has two parts: the body lists the log's older batches, and the head lists the newer batches. This
    /// method removes entries only from the body. The caller must then update the head by calling
    /// `claim(upTo:earlier:)`.
    public mutating func withdraw(below segment: Offset) {
        let claimed = head.body.claimed
        let count = body[claimed].prefix { $0.end.segment < segment }.count
        head.body.claimed = claimed.lowerBound + count..<claimed.upperBound
    }

    /// Removes spans from the end of the manifest's body for as long as `isRemoved` returns true. A span describes a
    /// sequence of consecutive record batches, and the body is the part of the manifest that lists the log's older
    /// spans.
    ///
    /// The newer spans are listed in the manifest's head. This method leaves these newer spans unchanged, so the caller
    /// must update them afterwards by calling `claim(upTo:earlier:)`.
    public mutating func removeBodySpans(where isRemoved: (LogSpan) -> Bool) {
        while let last = body[head.body.claimed].last, isRemoved(last) {
            head.body.claimed = head.body.claimed.dropLast()
        }
    }

    /// Replaces the manifest's body with `spans`, which must already be durable. A span describes a sequence of
    /// consecutive record batches.
    ///
    /// The manifest has two parts: the body lists the log's older spans, and the head lists the newer spans. After this
    /// method, call `claim(upTo:earlier:)` to update the spans in the head.
    public mutating func replaceBody(_ spans: [LogSpan], at reference: ManifestHead.BodyReference) {
        (body, head.body) = (spans, reference)
    }

    /// Discards the manifest's list of the log's older batches (the body).
    ///
    /// The manifest has a separate list of the newer batches (the head), which this method does not change. The caller
    /// must then call `claim(upTo:earlier:)` to update the head.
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
