internal import Bytes
internal import Model
internal import Wire

/// A tagged field of a partition in a Fetch request, which shows that the follower is rebuilding its log from the
/// leader (decision 0350). Apache Kafka ignores the field.
///
/// The leader retains its tombstones and transaction markers until the fetch offset reaches `end`. The leader also
/// returns uncommitted records below `end`, because the follower may have to replace damaged records that the leader
/// cannot commit without that follower.
package struct LogCopyField: Sendable {
    /// The tag of the field. The field's data is the follower's broker ID as an int32, followed by `end` as an int64.
    static let tag: UInt32 = 0x4d56
    private static let size = 12

    let follower: BrokerID
    /// The offset up to which the follower copies the leader's log.
    let end: Offset

    init(follower: BrokerID, end: Offset) { (self.follower, self.end) = (follower, end) }

    /// Decodes the field, or returns nil if `fields` has no valid field with this tag.
    init?(in fields: [RawTaggedField]) {
        guard let data = fields.first(where: { $0.tag == Self.tag })?.data, data.count >= Self.size
        else { return nil }
        follower = BrokerID(data.integer(at: 0, as: Int32.self))
        end = Offset(data.integer(at: 4, as: Int64.self))
    }

    var field: RawTaggedField {
        var writer = ByteWriter(capacity: Self.size)
        writer.int32(follower.rawValue)
        writer.int64(end.rawValue)
        return RawTaggedField(tag: Self.tag, data: writer.finish())
    }
}
