internal import LogIntegrity
internal import Model
internal import ProducerState
internal import Records

/// The metadata of a newly written sealed segment. It lets the log use the segment without reading its files.
struct SealedSegmentInfo: Sendable {
    let baseOffset: Offset
    let nextOffset: Offset
    var spans: SegmentSpans
    var size = 0
    var maxTimestamp = Timestamp.none
    var offsetOfMaxTimestamp: Offset
    var firstTimestamp: Timestamp?
    var offsetEntries = 0
    var lastOffsetEntry: OffsetIndex.Entry?
    var timeEntries = 0
    var lastTimeEntry: TimeIndex.Entry?
    var aborted: [AbortedTransaction] = []

    init(at base: Offset, next: Offset) {
        baseOffset = base
        nextOffset = next
        spans = SegmentSpans(in: base)
        offsetOfMaxTimestamp = base
    }
}
