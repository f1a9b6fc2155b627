internal import Model
public import Records

/// A verifier that compares the base offsets and leader epochs of a segment's batches with the log's manifest. The
/// caller must pass all batches of the segment in order.
public struct SpanVerifier: Sendable {
    private let spans: SegmentSpans
    private var point: LogPoint
    /// The sum of the hashes (`LogSpan.digest(of:)`) of the batches that have been read in the current span.
    private var digest: UInt64 = 0

    public init(_ spans: SegmentSpans) {
        self.spans = spans
        point = LogPoint(startOf: spans.end.segment)
    }

    /// Returns true if `batch`, which must be the segment's next batch, matches the manifest. For a run of batches with
    /// offset gaps, the manifest has only one hash of the whole run. This method may therefore detect a corrupt batch
    /// in such a run only when it receives the run's last batch.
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
