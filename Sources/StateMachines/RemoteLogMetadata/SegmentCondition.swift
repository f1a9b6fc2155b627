internal import Bytes
public import Model

/// The known state of a remote segment's objects, such as missing or corrupt. The state is recorded in
/// `RemoteLogMetadataTopic`, so that it survives restarts and elections (docs/design/tiered-storage.md). The raw values
/// are stored in these records.
public enum SegmentCondition: Int8, Sendable {
    /// A check has found the segment's objects intact. This condition replaces an earlier report that the objects are
    /// damaged.
    case intact
    case missingObject
    case corruptObject
    /// Another cluster has uploaded the segment. This cluster has different records at the same offsets and leader
    /// epochs.
    case foreign
    /// The remote segment is intact and is listed in the remote log metadata, but conflicts with the local log of the
    /// partition's leader. The leader has found that its own records differ from the segment's records at the same
    /// offsets and leader epochs (docs/design/tiered-storage.md).
    case otherRecords

    /// A placeholder segment ID that no real segment has.
    ///
    /// Martlet records a segment's condition, such as a missing object, in a remote log metadata event. The event uses
    /// this placeholder ID, so that Apache Kafka ignores the event. The real segment ID and the condition are in the
    /// event's custom metadata.
    static let eventID = UUID(high: .max, low: .max - 1)
    private static let encodedSize = 17

    /// Returns the remote log metadata event that records this condition for a segment.
    public func change(of segment: UUID) -> RemoteLogEvent.Change {
        var writer = ByteWriter(capacity: Self.encodedSize)
        writer.uint64(segment.high)
        writer.uint64(segment.low)
        writer.integer(rawValue)
        return .updated(id: Self.eventID, state: .deleteFinished, customMetadata: writer.finish())
    }

    /// Decodes a segment's ID and condition, or returns nil if the bytes are invalid. `change(of:)` encodes these two
    /// values as the custom metadata of a remote log metadata event.
    static func decode(_ bytes: SharedBytes) -> (segment: UUID, condition: SegmentCondition)? {
        guard bytes.count == encodedSize,
            let condition = SegmentCondition(rawValue: bytes.integer(at: 16, as: Int8.self))
        else { return nil }
        let segment = UUID(
            high: bytes.integer(at: 0, as: UInt64.self), low: bytes.integer(at: 8, as: UInt64.self))
        return (segment, condition)
    }
}
