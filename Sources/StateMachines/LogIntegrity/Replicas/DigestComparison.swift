public import Model
public import Records

/// A comparison of another replica's batches with the digests of a local segment. It finds the range in which the two
/// replicas diverge.
///
/// Replicas compact independently, and the gaps remain even if compaction is later disabled for the topic. A range is
/// therefore compared only if both replicas have a record at every offset in it.
public struct DigestComparison: Sendable {
    private let marks: [RangeDigest]
    private var index = 0
    private var digest = BatchDigest()
    /// The start offset of the range that is being compared.
    private var start: Offset
    /// True if the other replica's batches have had no offset gap in the range that is being compared.
    private var hasAllRecords = true
    /// The expected base offset of the other replica's next batch.
    public private(set) var next: Offset

    public init(from start: Offset, marks: [RangeDigest]) {
        self.marks = marks
        self.start = start
        next = start
    }

    public var isDone: Bool { index == marks.count }

    /// Advances the comparison past the records that the other replica has deleted. `logStartOffset` is that replica's
    /// log start offset.
    ///
    /// The comparison uses one digest for each offset range. Computing a digest requires all batches of the range, so
    /// this method skips the whole range even if only some of its batches are unavailable.
    public mutating func skipRanges(below logStartOffset: Offset) {
        while !isDone, next < logStartOffset { finishRanges(upTo: marks[index].end) }
    }

    /// Processes the other replica's next batch. Returns the offset range in which the replicas differ, or nil if no
    /// difference has been found.
    public mutating func compare(_ batch: RecordBatchHeader) -> Range<Offset>? {
        // Skip the ranges in which the other replica has no further batches.
        finishRanges(upTo: batch.baseOffset)
        guard !isDone else { return nil }
        if batch.baseOffset > next || !batch.hasAllRecords { hasAllRecords = false }
        digest.add(batch)
        next = batch.nextOffset
        let mark = marks[index]
        guard next >= mark.end else { return nil }
        let isSame = next == mark.end && digest == mark.digest
        if !isSame, hasAllRecords, mark.hasAllRecords { return start..<mark.end }
        finishRanges(upTo: next)
        // The batch extends into the next range, so that range cannot be compared.
        if start < next { hasAllRecords = false }
        return nil
    }

    private mutating func finishRanges(upTo offset: Offset) {
        while !isDone, marks[index].end <= offset {
            start = marks[index].end
            next = max(next, start)
            digest = BatchDigest()
            hasAllRecords = true
            index += 1
        }
    }
}
