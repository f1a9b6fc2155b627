public import Bytes
internal import Wire

/// The private tagged field in which a leader records the CRC-32C of a segment's transaction index
/// (docs/design/tiered-storage.md).
extension RemoteLogSegmentMetadataRecord {
    private static let checksumTag: UInt32 = 0x4d64

    /// Returns the checksum, or nil if the record lacks the field. Throws if the field is too short.
    public func transactionIndexChecksum() throws(DecodeError) -> UInt32? {
        guard let field = unknownTaggedFields.first(where: { $0.tag == Self.checksumTag }) else {
            return nil
        }
        var reader = ByteReader(field.data)
        return UInt32(bitPattern: try reader.int32())
    }

    /// Adds the field to a record that has no other unknown tagged fields.
    public mutating func setTransactionIndexChecksum(_ checksum: UInt32) {
        var field = ByteWriter()
        field.int32(Int32(bitPattern: checksum))
        unknownTaggedFields = [RawTaggedField(tag: Self.checksumTag, data: field.finish())]
    }
}
