public import Model

/// A batch boundary in a log.
public struct LogPoint: Hashable, Sendable {
    /// The base offset of the segment.
    public var segment: Offset
    /// The byte position in the segment file.
    public var position: Int
    /// The log offset at this batch boundary. Between two batches, it is the last offset of the earlier batch plus one.
    /// At the start of a segment, it is the segment's base offset.
    public var offset: Offset

    public init(segment: Offset, position: Int, offset: Offset) {
        self.segment = segment
        self.position = position
        self.offset = offset
    }

    /// Creates the position of the first byte of the segment with the base offset `segment`.
    public init(startOf segment: Offset) {
        self.init(segment: segment, position: 0, offset: segment)
    }

    /// Returns true if this point is in an earlier segment than `other`, or at a lower position in the same segment.
    public func precedes(_ other: LogPoint) -> Bool {
        (segment, position) < (other.segment, other.position)
    }
}

/// The identity of one copy of a log. The ID survives renames of the log's directory. A new log of the same partition
/// has a different ID.
public struct LogIdentity: Hashable, Sendable {
    public let uuid: UUID

    public init(_ uuid: UUID) { self.uuid = uuid }
}
