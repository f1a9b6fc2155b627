internal import Bytes
internal import Model
internal import Wire

/// A tagged field with the leader's tombstone removal end (int64). The response to a follower's Fetch request has
/// the field in each compacted partition that is not mirrored. Apache Kafka ignores the field.
struct TombstoneRemovalField: Sendable {
    static let tag: UInt32 = 0x4d58
    private static let size = 8

    let end: Offset

    init(end: Offset) { self.end = end }

    /// Decodes the field, or returns nil if `fields` has no valid field with this tag.
    init?(in fields: [RawTaggedField]) {
        guard let data = fields.first(where: { $0.tag == Self.tag })?.data, data.count >= Self.size
        else { return nil }
        end = Offset(data.integer(at: 0, as: Int64.self))
    }

    func write(to writer: inout ByteWriter) {
        writer.unsignedVarint(Self.tag)
        writer.unsignedVarint(UInt32(Self.size))
        writer.int64(end.rawValue)
    }
}
