public import Bytes
public import Model
internal import Wire

/// Access to a Martlet-specific tagged field of this record. A partition leader stores its log start offset and its
/// leader epoch in the field (docs/design/tiered-storage.md).
extension RemoteLogSegmentMetadataUpdateRecord {
    private static let logStartTag: UInt32 = 0x4d62

    /// Returns the contents of the field, or nil if the record lacks the field. Throws if the field is invalid.
    public func logStart() throws(DecodeError) -> (offset: Offset, leaderEpoch: LeaderEpoch)? {
        guard let field = unknownTaggedFields.first(where: { $0.tag == Self.logStartTag }) else {
            return nil
        }
        var reader = ByteReader(field.data)
        let (epoch, offset) = (try reader.int32(), try reader.int64())
        guard offset >= 0, offset < .max else { throw .invalidValue("log start offset") }
        return (Offset(offset), LeaderEpoch(epoch))
    }

    /// Adds the field to a record that has no other unknown tagged fields.
    public mutating func setLogStart(_ offset: Offset, leaderEpoch: LeaderEpoch) {
        var field = ByteWriter()
        field.int32(leaderEpoch.rawValue)
        field.int64(offset.rawValue)
        unknownTaggedFields = [RawTaggedField(tag: Self.logStartTag, data: field.finish())]
    }
}
