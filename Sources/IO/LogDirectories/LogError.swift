public import Model
public import Ports
public import ProducerState
public import Records

/// An error from an operation on a log or on a file in a log directory.
public enum LogError: Error, Hashable, Sendable {
    /// An offset below the log start or above the log end (OFFSET_OUT_OF_RANGE).
    case offsetOutOfRange(requested: Offset, start: Offset, end: Offset)
    /// Replicated batches do not start at the expected offset. Nothing was written.
    case unexpectedOffset(expected: Offset, found: Offset)
    /// The batch's leader epoch is older than the log's latest leader epoch. Nothing was written.
    case staleLeaderEpoch(last: LeaderEpoch, found: LeaderEpoch)
    /// A batch's leader epoch does not match the local leader epoch cache at that offset.
    case unexpectedEpoch(LeaderEpoch, at: Offset)
    /// Data passed to an append, or read from a segment, is not a valid batch.
    case corruptBatch(RecordBatchError)
    /// The batch failed validation against the producer state. Nothing was written.
    case producer(ProducerStateError)
    /// The batch is too large for any segment (RECORD_LIST_TOO_LARGE). Nothing was written.
    case batchTooLarge(size: Int, limit: Int)
    /// The disk failed or is full.
    case file(FileError)
    /// The file at `path` is corrupt: its contents do not match the expected format.
    case corruptFile(path: String, reason: String)
    /// The log contains message format v0 or v1, which Kafka wrote before 0.11. Its files were not modified.
    case oldFormat(path: String)
    /// A log that has no other copy is corrupt in the middle. Its files were not modified.
    case midLogCorruption(MidLogCorruption)
    /// The segment files that held these offsets were deleted, emptied or shortened.
    case missingRecords(Range<Offset>)
    /// The directory belongs to a different topic with the same name (INCONSISTENT_TOPIC_ID).
    case topicIDMismatch(path: String, found: TopicID, expected: TopicID)
    /// An earlier write failed and its partial data could not be truncated, so appends are rejected.
    case partialWrite(path: String)
    /// The log was closed or deleted.
    case closed

    /// True if the error indicates corrupt or missing batch data.
    public var isCorruption: Bool {
        switch self {
        case .corruptBatch, .unexpectedOffset, .staleLeaderEpoch, .unexpectedEpoch,
            .midLogCorruption, .missingRecords:
            true
        case .offsetOutOfRange, .producer, .batchTooLarge, .file, .corruptFile, .oldFormat,
            .topicIDMismatch, .partialWrite, .closed:
            false
        }
    }

    /// True if the disk is full. No data was lost, and a retry may succeed.
    public var isNoSpace: Bool { kind == .noSpace }

    /// True if the disk is full or no file descriptor is free, so that a retry may succeed.
    public var isResourceShortage: Bool { kind == .noSpace || kind == .tooManyOpenFiles }

    /// True if a file or directory does not exist.
    public var isNotFound: Bool { kind == .notFound }

    private var kind: FileError.Kind? {
        guard case .file(let error) = self else { return nil }
        return error.kind
    }
}

extension LogError: CustomStringConvertible {
    public var description: String {
        switch self {
        case .offsetOutOfRange(let requested, let start, let end):
            "offset \(requested.rawValue) is outside the log's range \(start.rawValue) to \(end.rawValue)"
        case .unexpectedOffset(let expected, let found):
            "expected offset \(expected.rawValue), but found \(found.rawValue)"
        case .staleLeaderEpoch(let last, let found):
            "leader epoch \(found.rawValue) is older than the log's latest epoch \(last.rawValue)"
        case .unexpectedEpoch(let epoch, let offset):
            "the batch at offset \(offset.rawValue) has unexpected leader epoch \(epoch.rawValue)"
        case .corruptBatch(let fault): "corrupt batch: \(fault)"
        case .producer(let error): "producer state validation failed: \(error)"
        case .batchTooLarge(let size, let limit):
            "a batch of \(size) bytes exceeds the segment size limit of \(limit) bytes"
        case .file(let error): error.description
        case .corruptFile(let path, let reason): "\(path): \(reason)"
        case .oldFormat(let path):
            "\(path) uses message format v0 or v1 (before Kafka 0.11). The log stays offline and unchanged. "
                + "Stop the node, and run `martlet storage convert-message-format`"
        case .midLogCorruption(let midLogCorruption):
            "\(midLogCorruption.path) is corrupt at byte \(midLogCorruption.position), and valid records follow"
        case .missingRecords(let offsets):
            "the segment files lack offsets \(offsets.lowerBound.rawValue) to \(offsets.upperBound.rawValue - 1)"
        case .topicIDMismatch(let path, let found, let expected):
            "\(path) holds topic id \(found), not \(expected). It belongs to a deleted topic of the same name"
        case .partialWrite(let path):
            "\(path): the partial data of a failed write could not be truncated"
        case .closed: "the log is closed"
        }
    }
}
