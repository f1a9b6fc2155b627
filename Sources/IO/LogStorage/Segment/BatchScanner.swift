internal import Bytes
internal import LogDirectories
internal import Model
internal import Ports
internal import Records

/// An iterator over the batches of a segment file, which reads either headers or complete batches.
///
/// The scanner buffers one window of the file at a time. Invalid bytes or a partial batch end the scan and set
/// `batchError`. The scanner does not throw for them, because recovery and reads handle them differently.
struct BatchScanner {
    let file: any File
    /// The byte position of the next batch.
    private(set) var position: Int
    /// The byte position at which the scan ends, normally the segment size.
    let end: Int
    /// The error that ended the scan before `end`.
    private(set) var batchError: RecordBatchError?

    private let windowSize: Int
    private var window = SharedBytes.empty
    private var windowStart = 0

    init(_ file: any File, from position: Int, to end: Int, window: Int) {
        self.file = file
        self.position = position
        self.end = end
        windowSize = max(window, RecordBatchHeader.size)
    }

    /// Returns the next batch's header without advancing. Returns nil at the end of the scan or at an invalid batch.
    mutating func header() throws(LogError) -> RecordBatchHeader? {
        guard position < end, batchError == nil else { return nil }
        try load(atLeast: RecordBatchHeader.size)
        do throws(RecordBatchError) {
            let header = try RecordBatchHeader(window, at: position - windowStart)
            guard header.sizeInBytes <= end - position else {
                throw .truncated(needed: header.sizeInBytes, available: end - position)
            }
            return header
        } catch {
            batchError = error
            return nil
        }
    }

    /// Reads the complete batch for the header that `header()` just returned.
    mutating func batch(_ header: RecordBatchHeader) throws(LogError) -> RecordBatchView {
        try load(atLeast: header.sizeInBytes)
        do throws(RecordBatchError) {
            return try RecordBatchView(window, at: position - windowStart)
        } catch {
            throw .corruptBatch(error)
        }
    }

    /// Advances past the batch whose header `header()` just returned.
    mutating func skip(_ header: RecordBatchHeader) { position += header.sizeInBytes }

    /// Ensures that the read buffer holds `count` bytes from `position`, or all bytes up to `end` if there are fewer.
    private mutating func load(atLeast count: Int) throws(LogError) {
        let needed = min(count, end - position)
        let isInside =
            position >= windowStart && position + needed <= windowStart + window.count
        guard !isInside else { return }
        window = try file.readExactly(
            at: Int64(position), count: min(max(windowSize, needed), end - position))
        windowStart = position
    }
}
