public import Compression
public import Model

/// The reason why a leader rejects a partition's data in a Produce request.
public enum BatchRejection: Error, Hashable, Sendable {
    /// The partition's data contains no record batch.
    case noBatch
    /// More data follows the batch. A Produce request must carry exactly one batch per partition.
    case moreThanOneBatch
    /// The data is not a valid batch, or its records do not match its header.
    case malformed(RecordBatchError)
    /// The base offset is not 0. Only the leader assigns offsets.
    case baseOffsetNotZero(Offset)
    /// The batch has no records, or its record count does not match its offset range.
    case inconsistentCount(records: Int32, lastOffsetDelta: Int32)
    /// The batch is a control batch, which only brokers may write.
    case controlBatch
    /// The batch has a producer id but no valid producer epoch or sequence number.
    case incompleteProducer(epoch: Int16, sequence: Int32)
    /// The batch uses zstd, which the request version does not support.
    case zstdNotAllowed
    /// The batch exceeds `max.message.bytes`, either as received or after recompression.
    case tooLarge(size: Int, max: Int)
    /// The batch exceeds the topic's `segment.bytes`.
    case largerThanSegment(size: Int, segmentBytes: Int)
    /// Some records failed validation. At most `BatchValidator.rejectionsMax` of them are listed.
    case invalidRecords([RecordRejection])
    /// Recompressing the records with the topic's codec failed.
    case recompressionFailed(CompressionError)
    /// The topic is being restored from a backup, and the batch does not come from the restore's producer.
    case topicIsBeingRestored

    /// The error code for the Produce response.
    public var errorCode: ErrorCode {
        switch self {
        case .noBatch, .moreThanOneBatch, .baseOffsetNotZero, .inconsistentCount,
            .controlBatch, .incompleteProducer:
            .invalidRecord
        case .zstdNotAllowed: .unsupportedCompressionType
        case .tooLarge: .messageTooLarge
        case .largerThanSegment: .recordListTooLarge
        case .invalidRecords(let records):
            records.contains(where: \.isTimestampError) ? .invalidTimestamp : .invalidRecord
        case .topicIsBeingRestored: .policyViolation
        case .recompressionFailed: .unknownServerError
        case .malformed(let error): error.errorCodeForProducer
        }
    }

    /// True if the response has the log start offset. Kafka returns that offset if the contents of a batch are invalid.
    public var reportsLogStartOffset: Bool {
        switch self {
        case .baseOffsetNotZero, .inconsistentCount, .controlBatch, .incompleteProducer,
            .invalidRecords, .malformed(.invalidOffsets), .malformed(.invalidRecordCount),
            .malformed(.malformedRecord), .malformed(.trailingBytes):
            true
        case .noBatch, .moreThanOneBatch, .zstdNotAllowed, .tooLarge, .largerThanSegment,
            .topicIsBeingRestored, .recompressionFailed, .malformed:
            false
        }
    }

    /// The invalid records, for the `RecordErrors` field of the response (Produce v8, KIP-467).
    public var recordRejections: [RecordRejection] {
        guard case .invalidRecords(let records) = self else { return [] }
        return records
    }

    /// The text for the `ErrorMessage` field of the response.
    public var message: String {
        switch self {
        case .noBatch: "the request holds no record batch for the partition"
        case .moreThanOneBatch: "the request holds more than one record batch for the partition"
        case .malformed(let error): "the record batch is invalid: \(error)"
        case .baseOffsetNotZero(let offset): "the base offset is \(offset.rawValue), but must be 0"
        case .inconsistentCount(let records, let delta):
            "the batch header declares \(records) records, but a last offset delta of \(delta)"
        case .controlBatch: "clients may not write control records"
        case .incompleteProducer(let epoch, let sequence):
            "the batch has a producer id, but an invalid epoch (\(epoch)) or sequence (\(sequence))"
        case .topicIsBeingRestored:
            "the topic accepts no records until `martlet restore` has finished"
        case .zstdNotAllowed: "zstd needs Produce version 7 or later"
        case .tooLarge(let size, let max):
            "the batch of \(size) bytes exceeds the limit of \(max) bytes"
        case .largerThanSegment(let size, let segmentBytes):
            "the batch of \(size) bytes exceeds the segment size of \(segmentBytes) bytes"
        case .invalidRecords(let records):
            "\(records.count) or more records were rejected. First error: \(records.first?.message ?? "")"
        case .recompressionFailed(let error): "the records could not be recompressed: \(error)"
        }
    }
}

extension RecordBatchError {
    /// The error code for the Produce response.
    fileprivate var errorCodeForProducer: ErrorCode {
        switch self {
        case .crcMismatch, .tooSmall: .corruptMessage
        case .unknownCodec: .unsupportedCompressionType
        case .compression(let error):
            switch error {
            case .corrupt, .truncated: .corruptMessage
            // The Java producer handles this error by splitting the batch, which resolves it.
            case .limitExceeded: .messageTooLarge
            case .invalidLevel, .libraryFailed: .unknownServerError
            }
        // Formats 0 and 1 exist, but a Produce request must not contain them.
        case .unsupportedMagic(let magic):
            (0...1).contains(magic) ? .invalidRecord : .corruptMessage
        case .truncated, .invalidOffsets, .invalidRecordCount, .malformedRecord,
            .trailingBytes, .malformedControlRecord:
            .invalidRecord
        }
    }
}

extension BatchRejection {
    /// True if decompression exceeded `BatchValidationConfig.maxDecompressedBytes`. The batch may be valid under a
    /// higher limit.
    public var exceedsDecompressionLimit: Bool {
        if case .malformed(.compression(.limitExceeded)) = self { true } else { false }
    }

    /// True if every listed record was rejected for a schema that the `SchemaVerifier` does not know. The batch may be
    /// valid once the verifier is up to date.
    public var hasOnlyUnregisteredSchemas: Bool {
        !recordRejections.isEmpty
            && recordRejections.allSatisfy {
                if case .unregisteredSchema = $0.reason { true } else { false }
            }
    }
}
