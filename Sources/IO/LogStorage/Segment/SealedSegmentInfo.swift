internal import Model
internal import ProducerState
internal import Records

/// The metadata of a newly written sealed segment. It lets the log use the segment without reading its files.
struct SealedSegmentInfo: Sendable {
    let baseOffset: Offset
    let nextOffset: Offset
    /// The offset after the last batch.
    var recordsEnd: Offset
    var size = 0
    var maxTimestamp = Timestamp.none
    var offsetOfMaxTimestamp: Offset
    var firstTimestamp: Timestamp?
    var offsetEntries = 0
    var lastOffsetEntry: OffsetIndex.Entry?
    var timeEntries = 0
    var lastTimeEntry: TimeIndex.Entry?
    var aborted: [AbortedTransaction] = []

    /// The marker for the offsets after the last batch, or nil if the batches reach the next segment.
    var offsetGap: SegmentMarker? {
        recordsEnd < nextOffset ? SegmentMarker(.offsetGap, recordsEnd..<nextOffset) : nil
    }

    init(at base: Offset, next: Offset) {
        baseOffset = base
        nextOffset = next
        recordsEnd = base
        offsetOfMaxTimestamp = base
    }
}
