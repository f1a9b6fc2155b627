internal import Bytes
package import Model

/// A partition that the backup could not read when it took a restore point, for example because the partition had no
/// leader. For such a partition, the restore point contains only the records that the backup had already copied
/// (docs/design/backup.md).
package struct UnreadPartition: Equatable, Sendable {
    /// The time of the last restore point for which the backup could read the partition, or `.none` if there is no such
    /// restore point.
    package let lastReadTime: Timestamp
    /// The number of the backup chain that contains the restore point taken at `lastReadTime`, or -1 if there is no
    /// such restore point.
    package let lastReadChain: Int64
    /// True if both of these conditions hold:
    ///
    /// - When the backup last reached the partition's leader, the partition had never had a record.
    /// - The partition has had no leader since then.
    package let wasEmpty: Bool
}

extension UnreadPartition: BackupCodable {
    init(from reader: inout ByteReader) throws(DecodeError) {
        self.init(
            lastReadTime: try reader.decode(), lastReadChain: try reader.decode(),
            wasEmpty: try reader.bool())
    }

    func encode(to writer: inout ByteWriter) {
        writer.encode(lastReadTime)
        writer.encode(lastReadChain)
        writer.bool(wasEmpty)
    }
}
