internal import Bytes
internal import LogDirectories
internal import Model
internal import Ports
internal import Records

/// The bytes of a segment file that a `BatchScanner` has read last. The steps of one lookup pass this value from
/// scanner to scanner, so that they share a read. The segment must not change in between.
struct ScanWindow {
    fileprivate var bytes = SharedBytes.empty
    /// The position of `bytes` in the file.
    fileprivate var start = 0
}

/// An iterator over the batches of a segment file, which reads either headers or complete batches.
///
/// The scanner buffers one window of the file at a time. Invalid bytes or a partial batch end the scan and set
/// `batchError`. The scanner does not throw for them, because recovery and reads handle them differently.
struct BatchScanner {
    /// The size up to which a batch is loaded before its CRC has confirmed its length.
    private static let trustedBatchBytes = 2 << 20

    let file: any File
    /// The byte position of the next batch.
    private(set) var position: Int
    /// The byte position at which the scan ends, normally the segment size.
    let end: Int
    /// The error that ended the scan before `end`.
    private(set) var batchError: RecordBatchError?

    /// The number of bytes that the scanner reads at once.
    var windowSize: Int
    private(set) var window: ScanWindow

    init(
        _ file: any File, from position: Int, to end: Int, window: Int,
        reusing: ScanWindow = ScanWindow()
    ) {
        self.window = reusing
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
            let header = try RecordBatchHeader(window.bytes, at: position - window.start)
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
            return try RecordBatchView(window.bytes, at: position - window.start)
        } catch {
            throw .corruptBatch(error)
        }
    }

    /// Like `batch`, but returns nil if the batch's CRC is wrong.
    mutating func validBatch(_ header: RecordBatchHeader) throws(LogError) -> RecordBatchView? {
        guard try computedCRC(header) == header.crc else { return nil }
        return try batch(header)
    }

    /// Computes the CRC of the batch for the header that `header()` just returned. A long batch is read in pieces,
    /// because a corrupt length can make a batch as long as its segment.
    mutating func computedCRC(_ header: RecordBatchHeader) throws(LogError) -> UInt32 {
        guard header.sizeInBytes > Self.trustedBatchBytes else {
            return try batch(header).computedCRC()
        }
        return try file.crc(ofBatchAt: position, size: header.sizeInBytes)
    }

    /// Advances past the batch whose header `header()` just returned.
    mutating func skip(_ header: RecordBatchHeader) { position += header.sizeInBytes }

    /// Ensures that the read buffer holds `count` bytes from `position`, or all bytes up to `end` if there are fewer.
    private mutating func load(atLeast count: Int) throws(LogError) {
        let needed = min(count, end - position)
        let isInside =
            position >= window.start && position + needed <= window.start + window.bytes.count
        guard !isInside else { return }
        window.bytes = try file.readExactly(
            at: Int64(position), count: min(max(windowSize, needed), end - position))
        window.start = position
    }
}

extension File {
    /// Computes the CRC of a batch of `size` bytes, without loading the whole batch.
    func crc(ofBatchAt position: Int, size: Int) throws(LogError) -> UInt32 {
        let (start, end) = (position + RecordBatchHeader.FieldOffset.attributes, position + size)
        var crc: UInt32 = 0
        for next in stride(from: start, to: end, by: LogLimits.scanWindow) {
            let count = min(LogLimits.scanWindow, end - next)
            crc = try readExactly(at: Int64(next), count: count).crc32c(0..<count, from: crc)
        }
        return crc
    }
}
