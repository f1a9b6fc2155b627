internal import Bytes
internal import Model
internal import Ports
internal import Records

/// Verifies the record batches of a segment file while the file is uploaded.
///
/// All replicas delete their local copies of a segment after the leader has uploaded the segment. Without this check,
/// the leader could upload a corrupt copy, and the followers would then delete their intact copies (decision 0254).
struct SegmentVerifier {
    private let source: SegmentUpload.Source
    private let path: String
    private let endOffset: Offset
    /// The position of the first batch that has not been verified.
    private var position = 0
    private var nextOffset: Offset
    private let onCorruption: (@Sendable (Offset) -> Void)?
    private var headerCheck: (any BatchHeaderCheck)?
    private(set) var indexBuilder: SegmentIndexBuilder?

    /// Returns nil if the segment is not read from a file.
    init?(_ upload: SegmentUpload) {
        guard case .file(let file, _) = upload.log else { return nil }
        (source, path, endOffset) = (upload.log, file.path, upload.summary.endOffset)
        (nextOffset, onCorruption) = (upload.name.startOffset, upload.onCorruption)
        headerCheck = upload.headerCheck
        indexBuilder = upload.indexInterval.map {
            SegmentIndexBuilder(baseOffset: upload.name.startOffset, interval: $0)
        }
    }

    /// Verifies the batches that start in `piece`, which holds the file's bytes from position `start`. The caller must
    /// pass consecutive pieces. If a batch extends beyond the piece, this method reads the batch from the file.
    mutating func verify(_ piece: SharedBytes, at start: Int) throws(ObjectStorageError) {
        let end = start + piece.count
        func bytes(_ range: Range<Int>) throws(ObjectStorageError) -> SharedBytes {
            guard range.upperBound <= end else { return try source.read(range) }
            return piece[range.lowerBound - start..<range.upperBound - start]
        }
        func header(at position: Int) throws(ObjectStorageError) -> RecordBatchHeader {
            let head = try bytes(position..<min(position + RecordBatchHeader.size, source.size))
            do { return try RecordBatchHeader(head) } catch {
                throw corruption(at: position, error.description)
            }
        }
        while position < end {
            let batch = try header(at: position)
            let batchEnd = position + batch.sizeInBytes
            guard batchEnd <= source.size else { throw corruption(at: position, "it is truncated") }
            // A corrupt batch length could cause a huge read. If the batch extends beyond the piece, first check that a
            // valid header follows the batch.
            if batchEnd > end, batchEnd < source.size { _ = try header(at: batchEnd) }
            let checked = RecordBatchHeader.FieldOffset.attributes..<batch.sizeInBytes
            guard try bytes(position..<batchEnd).crc32c(checked) == batch.crc else {
                throw corruption(at: position, "its CRC does not match its bytes")
            }
            // The CRC does not cover the base offset.
            guard batch.baseOffset >= nextOffset, batch.lastOffset <= endOffset else {
                throw corruption(at: position, "its offsets are out of order")
            }
            guard headerCheck?.accepts(batch) != false else {
                throw corruption(
                    at: position, "a base offset or a leader epoch contradicts the manifest")
            }
            indexBuilder?.add(batch, at: position)
            (position, nextOffset) = (batchEnd, batch.nextOffset)
        }
    }

    private func corruption(at position: Int, _ reason: String) -> ObjectStorageError {
        onCorruption?(nextOffset)
        return ObjectStorageError(
            .unreadableContent,
            "The batch at position \(position) of \(path) is corrupt: \(reason).")
    }
}
