internal import Model
public import Records

/// A verifier that compares the base offsets and leader epochs of a segment's batches with the log's manifest. The
/// caller must pass all batches of the segment in order.
public struct SpanVerifier: Sendable {
    private let spans: SegmentSpans
    private var point: LogPoint
    /// The sum of the hashes of the batches read so far in the current span (see `LogSpan.digest(of:)`).
    private var digest: UInt64 = 0

    public init(_ spans: SegmentSpans) {
        self.spans = spans
        point = LogPoint(startOf: spans.end.segment)
    }

    /// Returns true if `batch` matches its description in the log's manifest file. The caller must pass the segment's
    /// batches in order.
    ///
    /// Corruption may be detected late in a sparse span. The manifest stores one hash for that whole span, and this
    /// method can check the hash only at the span's last batch.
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
