public import Bytes
public import Model
public import Ports
public import Records

/// Validates the base offset and the leader epoch of each batch, because a batch's CRC does not cover these header
/// fields. The caller must pass all batches of a segment to `accepts`, in order.
public protocol BatchHeaderCheck: Sendable {
    /// Returns false if the batch, or an earlier batch, has a wrong base offset or leader epoch.
    mutating func accepts(_ batch: RecordBatchHeader) -> Bool
}

/// A sealed segment with its indexes, which is the input of `RemoteStorageManager.upload`.
public struct SegmentUpload: Sendable {
    public typealias Summary = SegmentSummary
    public typealias Epoch = SegmentSummary.Epoch

    /// The place from which the bytes of a segment or of an index are read.
    public enum Source: Sendable {
        case bytes(SharedBytes)
        /// The first `size` bytes of a file, which must stay open and unchanged until the upload completes.
        case file(any File, size: Int)

        var size: Int {
            switch self {
            case .bytes(let bytes): bytes.count
            case .file(_, let size): size
            }
        }

        /// Reads the bytes in `range`, which must be within `size`. May block on disk I/O.
        func read(_ range: Range<Int>) throws(ObjectStorageError) -> SharedBytes {
            switch self {
            case .bytes(let bytes): return bytes[range]
            case .file(let file, let size):
                let bytes: SharedBytes
                do { bytes = try file.read(at: Int64(range.lowerBound), count: range.count) } catch
                {
                    throw ObjectStorageError(
                        .unreadableContent, "The file cannot be read: \(error).")
                }
                guard bytes.count == range.count else {
                    throw ObjectStorageError(
                        .unreadableContent, "The file \(file.path) is shorter than \(size) bytes.")
                }
                return bytes
            }
        }
    }

    public let name: RemoteSegmentName
    public let summary: Summary
    /// The record batches of the segment. If the source is a file, the upload verifies each batch, and fails with
    /// `unreadableContent` if a batch is corrupt.
    public let log: Source
    /// The indexes in Kafka's formats. A missing index is stored as an empty index, except that a missing transaction
    /// index is omitted.
    public let indexes: [RemoteIndexKind: Source]
    /// The number of bytes of record batches per entry in the offset index. If this value is set and `log` is a file,
    /// the upload builds a new offset index and a new time index from the batches in that file.
    public var indexInterval: Int?
    /// An additional check that the upload runs on each batch header when it verifies the batch's CRC. The upload runs
    /// these checks only if the source of the batches (`log`) is a file.
    public var headerCheck: (any BatchHeaderCheck)?
    /// Called if the upload finds a corrupt batch. The argument is the offset at which that batch was expected to
    /// start. The closure runs on a thread of the object store's client.
    public var onCorruption: (@Sendable (Offset) -> Void)?

    public init(
        name: RemoteSegmentName, summary: Summary, log: Source, indexes: [RemoteIndexKind: Source]
    ) {
        self.name = name
        self.summary = summary
        self.log = log
        self.indexes = indexes
    }
}

/// The result of an upload.
public struct UploadedSegment: Hashable, Sendable {
    /// The total size in bytes of the segment's three objects.
    public let storedBytes: Int64
    /// The custom metadata to store with the segment, or nil if the settings select no fields.
    public let customMetadata: SharedBytes?
}
