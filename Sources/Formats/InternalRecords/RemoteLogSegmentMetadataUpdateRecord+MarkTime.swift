public import Bytes
public import Model
internal import Wire

/// Martlet's own tagged field that stores the time at which the broker marked a remote segment for deletion. To mark a
/// segment, the broker writes an empty marker object to the bucket. The segment is removed only after a grace period,
/// which starts at that time (docs/design/tiered-storage.md).
extension RemoteLogSegmentMetadataUpdateRecord {
    private static let markTimeTag: UInt32 = 0x4d65

    /// Returns the time at which the segment was marked for deletion in the bucket, or nil if the record has no such
    /// field. Throws if the field is invalid.
    public func markTime() throws(DecodeError) -> Timestamp? {
        guard let field = unknownTaggedFields.first(where: { $0.tag == Self.markTimeTag }) else {
            return nil
        }
        var reader = ByteReader(field.data)
        let time = try reader.int64()
        guard time >= 0 else { throw .invalidValue("time of a deletion mark") }
        return Timestamp(time)
    }

    /// Appends the tagged field with the time at which the segment was marked for deletion. Tagged fields must be in
    /// ascending order, so all fields that are already in `unknownTaggedFields` must have lower tags.
    public mutating func setMarkTime(_ time: Timestamp) {
        var field = ByteWriter()
        field.int64(time.rawValue)
        unknownTaggedFields += [RawTaggedField(tag: Self.markTimeTag, data: field.finish())]
    }
}
