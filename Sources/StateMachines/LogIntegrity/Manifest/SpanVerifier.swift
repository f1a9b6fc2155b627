internal import Model
public import Records

/// The check of a segment's base offsets and leader epochs against its spans, for a caller that reads all batches of
/// the segment in order.
public struct SpanVerifier: Sendable {
    private let spans: SegmentSpans
    private var point: LogPoint
    /// The digest of the batches that have been read in the current span.
    private var digest: UInt64 = 0

    public init(_ spans: SegmentSpans) {
        self.spans = spans
        point = LogPoint(startOf: spans.end.segment)
    }

    /// Returns true if the segment's next batch matches the spans. The digest of a sparse span is compared at the
    /// span's last batch, so a corrupt batch in such a span may be detected only there.
    public mutating func accepts(_ batch: RecordBatchHeader) -> Bool {
        guard let span = spans.span(at: point.position), span.permits(batch, at: point) else {
            return false
        }
        digest &+= LogSpan.digest(of: batch)
        point.position += batch.sizeInBytes
        point.offset = batch.nextOffset
        guard point.position == span.end.position else { return true }
        defer { digest = 0 }
        return digest == span.digest ?? digest
    }
}
