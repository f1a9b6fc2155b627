internal import Bytes
internal import Model
internal import Records

/// A builder of a segment's offset index and time index, in Kafka's formats.
struct SegmentIndexBuilder {
    private let baseOffset: Offset
    private let interval: Int
    private var offsetIndex: [UInt8] = []
    private var timeIndex: [UInt8] = []
    private var indexedPosition = 0
    private var indexedTimestamp = Timestamp.none
    private var newest = (timestamp: Timestamp.none, offset: Offset.none)

    /// - Parameter interval: The number of bytes between two entries of the offset index.
    init(baseOffset: Offset, interval: Int) {
        (self.baseOffset, self.interval) = (baseOffset, interval)
    }

    /// Adds the next batch of the segment.
    mutating func add(_ batch: RecordBatchHeader, at position: Int) {
        if batch.maxTimestamp > newest.timestamp { newest = (batch.maxTimestamp, batch.lastOffset) }
        guard position - indexedPosition > interval,
            let relative = Int32(exactly: batch.lastOffset - baseOffset)
        else { return }
        offsetIndex += Self.encoded(relative) + Self.encoded(Int32(position))
        addTimeEntry()
        indexedPosition = position
    }

    /// Returns the indexes. The last entry of the time index has the segment's largest timestamp.
    func finish() -> [RemoteIndexKind: SegmentUpload.Source] {
        var last = self
        last.addTimeEntry()
        return [
            .offset: .bytes(SharedBytes(offsetIndex)),
            .timestamp: .bytes(SharedBytes(last.timeIndex)),
        ]
    }

    private mutating func addTimeEntry() {
        guard newest.timestamp > indexedTimestamp,
            let relative = Int32(exactly: newest.offset - baseOffset)
        else { return }
        timeIndex += Self.encoded(newest.timestamp.rawValue) + Self.encoded(relative)
        indexedTimestamp = newest.timestamp
    }

    private static func encoded(_ value: some FixedWidthInteger) -> [UInt8] {
        var writer = ByteWriter(capacity: 8)
        writer.integer(value)
        return writer.finish().array
    }
}
