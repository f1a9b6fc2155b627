internal import ClientRuntime
internal import Model

/// A position in a partition.
public enum SeekPosition: Hashable, Sendable {
    /// The oldest record that the partition retains.
    case beginning
    /// The position of the next record to be written.
    case end
    /// The record with this offset, or the next record if compaction has removed that record.
    case offset(Int64)
    /// The first record at or after this time in milliseconds since the Unix epoch, or the end if there is none.
    case timestamp(Int64)

    func validated() throws(KafkaError) -> StartPosition {
        switch self {
        case .beginning: return .reset(.earliest)
        case .end: return .reset(.latest)
        case .offset(let offset) where offset >= 0: return .offset(Offset(offset))
        case .timestamp(let time) where time >= 0: return .reset(.timestamp(Timestamp(time)))
        case .offset(let number), .timestamp(let number):
            throw KafkaError(.invalidArgument, "The offset or timestamp \(number) is negative.")
        }
    }
}
