public import LogDirectories
public import Model
public import Records

extension LogSlice {
    /// An iterator over the batch headers of the slice.
    public var batches: SliceBatchIterator { SliceBatchIterator(self) }

    /// Returns the sub-slice at byte `range`, which must contain the complete batches from `offset` up to `end`.
    public func subslice(_ range: Range<Int>, from offset: Offset, upTo end: Offset) -> LogSlice {
        precondition(
            range.lowerBound >= 0 && range.upperBound <= count,
            "the range must lie within the slice")
        return LogSlice(
            start: LogPosition(
                offset: offset, segmentBaseOffset: start.segmentBaseOffset,
                position: start.position + range.lowerBound),
            end: end, count: range.count, file: range.isEmpty ? nil : file)
    }
}

/// An iterator over the batches of a slice. It reads from the file as needed and may block on disk I/O.
public struct SliceBatchIterator {
    private var scanner: BatchScanner?
    private let start: Int

    init(_ slice: LogSlice) {
        start = slice.start.position
        scanner = slice.file.map {
            BatchScanner(
                $0, from: slice.start.position, to: slice.start.position + slice.count,
                window: LogLimits.headerWindow)
        }
    }

    /// Returns the next batch header and its byte range within the slice, or nil at the end.
    public mutating func next() throws(LogError) -> (header: RecordBatchHeader, bytes: Range<Int>)?
    {
        guard let header = try scanner?.header(), let position = scanner?.position else {
            if let fault = scanner?.batchError { throw .corruptBatch(fault) }
            return nil
        }
        scanner?.skip(header)
        let begin = position - start
        return (header, begin..<begin + header.sizeInBytes)
    }
}
