internal import Bytes
internal import Model
internal import Wire

/// A tagged field that a follower adds to a partition in a Fetch request while the follower rebuilds its log. To
/// rebuild the log, the follower copies the leader's log up to the offset `end` (decision 0350). Apache Kafka ignores
/// the field.
///
/// The field has two effects on the leader:
///
/// - The leader retains its tombstones and transaction markers until the fetch offset reaches `end`.
/// - The leader returns the records below `end` even if they are not committed yet. Waiting for the commit could take
///   forever: if the follower's copy of these records is damaged, the leader may be unable to commit them until the
///   follower has fetched them again.
package struct LogCopyField: Sendable {
    /// The tag number of this tagged field in a Fetch request. The field contains the follower's broker ID (int32),
    /// followed by the offset up to which the follower copies the leader's log (int64).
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
