internal import Bytes

/// The format of one sector of the journal's ring buffer: 508 bytes of journal data, followed by their CRC-32C. An
/// unused sector has 508 zeros and their checksum, so it differs from a sector that the disk has zeroed.
///
/// A disk writes a sector atomically, so a power loss leaves each sector with either its old or its new contents. The
/// checksum is valid in both cases. An invalid checksum therefore proves that the disk has damaged the journal, even in
/// the journal's most recent write (docs/design/storage.md).
enum JournalSector {
    /// The size of a sector in bytes.
    static let size = 512
    /// The number of bytes of journal data in one disk sector, without the sector's checksum.
    static let payloadSize = size - 4
    private static let unusedSectorChecksum = SharedBytes([UInt8](repeating: 0, count: payloadSize))
        .crc32c(0..<payloadSize)

    /// Appends `bytes` to `writer`, split into disk sectors. At the end of each full sector, this method leaves space
    /// for the sector's checksum.
    static func append(_ bytes: SharedBytes, to writer: inout ByteWriter) {
        var start = 0
        while start < bytes.count {
            let end = min(bytes.count, start + payloadSize - writer.count % size)
            writer.bytes(bytes[start..<end])
            if writer.count % size == payloadSize { writer.zeros(size - payloadSize) }
            start = end
        }
    }

    /// Stores the checksum of each sector. All bytes of `sectors` after the first `usedBytes` must be zeros.
    static func storeChecksums(in sectors: SharedBytes, usedBytes: Int) {
        var start = 0
        while start < sectors.count {
            let end = start + payloadSize
            sectors.overwrite(
                start < usedBytes ? sectors.crc32c(start..<end) : unusedSectorChecksum, at: end)
            start += size
        }
    }

    /// Returns the contents of the complete sectors in `sectors`, without their checksums.
    static func payload(of sectors: SharedBytes) -> SharedBytes {
        var writer = ByteWriter(capacity: sectors.count)
        for index in 0..<sectors.count / size {
            writer.bytes(sectors[index * size..<index * size + payloadSize])
        }
        return writer.finish()
    }

    /// Returns true if `sector` is complete and has the right checksum.
    static func isValid(_ sector: SharedBytes) -> Bool {
        sector.count == size && sector.crc32c(0..<payloadSize) == sector.integer(at: payloadSize)
    }
}
