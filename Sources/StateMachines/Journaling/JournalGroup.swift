public import Bytes

/// The on-disk format of a *group*, which is a set of journal entries that are written and synced together.
///
///     checksum: UInt32 | position: Int64 | size of the entries: UInt32 | entries
///
/// A group is stored in `JournalSector`s, and is padded with unused sectors to a multiple of 4 KiB.
///
/// The journal is a ring buffer, so it can still contain outdated groups. Two fields identify these groups:
///
/// - `position` counts the bytes that were written before the group. A group from an earlier pass over the ring buffer
///   has a lower position than expected.
/// - `checksum` is a CRC-32C of the other fields and the entries. Each broker process chooses a random initial value
///   for the CRC (the salt), so a group from an earlier process fails the checksum.
public enum JournalGroup {
    static let headerSize = 16
    /// The maximum size in bytes of a group.
    static let sizeMax = 1 << 20

    /// A block of journal sectors that have valid checksums but contain no data. Each part of the journal's ring buffer
    /// is filled with these blocks before its first use.
    public static let unusedBlock: SharedBytes = {
        let block = SharedBytes([UInt8](repeating: 0, count: JournalHeader.blockSize))
        JournalSector.storeChecksums(in: block, usedBytes: 0)
        return block
    }()

    /// Returns the size in bytes of a journal write that contains `entryBytes` bytes of entries. The size includes the
    /// header, the sector checksums and the padding.
    static func size(entryBytes: Int) -> Int {
        (headerSize + entryBytes + blockPayloadSize - 1) / blockPayloadSize
            * JournalHeader.blockSize
    }

    /// Returns how many bytes of journal entries fit into one journal write of at most `size` bytes. The header and the
    /// sector checksums take up a part of that size.
    static func entryBytesMax(inGroupOfSize size: Int) -> Int {
        size / JournalHeader.blockSize * blockPayloadSize - headerSize
    }

    private static var blockPayloadSize: Int {
        JournalHeader.blockSize / JournalSector.size * JournalSector.payloadSize
    }

    /// Encodes a group: a header, followed by the entries and padding.
    ///
    /// - Parameter entries: Buffers that each contain whole entries, as `JournalEntry.encode` writes them.
    public static func encode(_ entries: [SharedBytes], at position: Int, salt: UInt32)
        -> SharedBytes
    {
        let count = entries.reduce(0) { $0 + $1.count }
        let size = size(entryBytes: count)
        var writer = ByteWriter(capacity: size)
        writer.uint32(0)
        writer.int64(Int64(position))
        writer.uint32(UInt32(count))
        for part in entries { JournalSector.append(part, to: &writer) }
        let usedBytes = writer.count
        writer.zeros(size - usedBytes)
        let group = writer.finish()
        let checksum = entries.reduce(group.crc32c(4..<headerSize, from: salt)) {
            $1.crc32c(0..<$1.count, from: $0)
        }
        group.overwrite(checksum, at: 0)
        JournalSector.storeChecksums(in: group, usedBytes: usedBytes)
        return group
    }

    /// Reads the header of a group of journal entries from `prefix`, and returns the total size of the group's entries
    /// in bytes. Returns nil if `prefix` is not the start of a group that was written at the journal position
    /// `position`.
    static func entryBytes(ofGroupStartingWith prefix: SharedBytes, at position: Int) -> Int? {
        guard prefix.count >= headerSize, prefix.integer(at: 4) == Int64(position) else {
            return nil
        }
        let count = Int(prefix.integer(at: 12) as UInt32)
        return (1...sizeMax - headerSize).contains(count) ? count : nil
    }

    /// Decodes a group. Returns nil if the group is torn or corrupt, or if it is left over from an earlier broker
    /// process.
    ///
    /// - Parameter group: The bytes of the group. On disk, each sector of the journal also contains a checksum. The
    ///   caller must have removed these sector checksums.
    /// - Parameter salt: The initial value of the checksum that covers the whole group. Each broker process uses a
    ///   different value.
    static func entries(of group: SharedBytes, salt: UInt32) -> [JournalEntry]? {
        guard group.count >= headerSize else { return nil }
        let end = headerSize + Int(group.integer(at: 12) as UInt32)
        guard end <= group.count, group.crc32c(4..<end, from: salt) == group.integer(at: 0) else {
            return nil
        }
        var reader = ByteReader(group[headerSize..<end])
        var entries: [JournalEntry] = []
        do throws(DecodeError) {
            while reader.remaining > 0 { entries.append(try JournalEntry(from: &reader)) }
        } catch {
            // The checksum matches, but the journal entries cannot be decoded. Treat the entries as corrupt, because
            // corrupt bytes can match a checksum by chance.
            return nil
        }
        return entries
    }
}
