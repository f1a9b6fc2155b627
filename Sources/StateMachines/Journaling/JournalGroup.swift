public import Bytes

/// The format of a group, which holds the entries of one sync.
///
///     checksum: UInt32 | position: Int64 | size of the entries: UInt32 | entries | zeros up to a multiple of 4 KiB
///
/// The CRC-32C starts from the journal's salt, and covers the other fields and the entries. A group from an earlier
/// pass over the ring has a lower position, and a group of an earlier process has another salt.
public enum JournalGroup {
    static let headerSize = 16
    /// The largest size of a group in bytes.
    static let sizeMax = 1 << 20

    /// Returns the size in bytes of a group whose entries have `entryBytes` bytes.
    static func size(entryBytes: Int) -> Int {
        let block = JournalHeader.blockSize
        return (headerSize + entryBytes + block - 1) / block * block
    }

    /// Encodes a group.
    ///
    /// - Parameter entries: Buffers that each contain whole entries, as `JournalEntry.encode` writes them.
    public static func encode(_ entries: [SharedBytes], at position: Int, salt: UInt32)
        -> SharedBytes
    {
        let count = entries.reduce(0) { $0 + $1.count }
        let size = size(entryBytes: count)
        var writer = ByteWriter(capacity: size)
        writer.integer(0 as UInt32)
        writer.integer(Int64(position))
        writer.integer(UInt32(count))
        for part in entries { writer.bytes(part) }
        writer.zeros(size - headerSize - count)
        let group = writer.finish()
        group.overwrite(group.crc32c(4..<headerSize + count, from: salt), at: 0)
        return group
    }

    /// Returns the size of the group that starts with `prefix`, or nil if `prefix` is not the start of a group that
    /// was written at `position`.
    static func size(ofGroupStartingWith prefix: SharedBytes, at position: Int) -> Int? {
        guard prefix.count >= headerSize, prefix.integer(at: 4) == Int64(position) else {
            return nil
        }
        let count = Int(prefix.integer(at: 12) as UInt32)
        return (1...sizeMax - headerSize).contains(count) ? size(entryBytes: count) : nil
    }

    /// Returns the entries of a group, or nil if the group is torn, corrupt or from another process.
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
            // A corrupt group can have a matching checksum, so an undecodable group counts as corrupt.
            return nil
        }
        return entries
    }
}
