public import Model

/// The reason why one record failed validation (KIP-467). One invalid record causes the whole batch to be rejected.
public struct RecordRejection: Hashable, Sendable {
    public enum Reason: Hashable, Sendable {
        /// The record has no key, which a compacted topic requires.
        case missingKey
        /// The record's timestamp is too far from the leader's clock.
        case timestampOutOfRange(Timestamp, allowed: ClosedRange<Timestamp>)
        /// The producer set the timestamp type to `LogAppendTime`.
        case appendTimeFromProducer
    }

    /// The zero-based index of the record in its batch.
    public let index: Int32
    public let reason: Reason

    /// The record's error message in the Produce response.
    public var message: String {
        switch reason {
        case .missingKey:
            "the topic is compacted, so each record needs a key"
        case .timestampOutOfRange(let time, let allowed):
            "timestamp \(time.rawValue) is not within [\(allowed.lowerBound.rawValue), "
                + "\(allowed.upperBound.rawValue)]"
        case .appendTimeFromProducer:
            "a producer may not set the timestamp type to LogAppendTime"
        }
    }

    /// True for a timestamp error, which makes the batch's error code INVALID_TIMESTAMP instead of INVALID_RECORD.
    public var isTimestampError: Bool {
        switch reason {
        case .missingKey: false
        case .timestampOutOfRange, .appendTimeFromProducer: true
        }
    }
}
