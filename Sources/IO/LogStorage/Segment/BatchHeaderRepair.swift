internal import Bytes
internal import Model
internal import Ports
internal import Records

/// Computes a `Patch` that corrects a flipped bit in a batch header. The repair needs no copy of the batch from another
/// replica.
///
/// The way to find the correct value depends on the field:
///
/// - For a field that the batch's CRC covers, the repair searches for the bit that explains the CRC mismatch.
/// - For the length field, the repair searches for a length with which the CRC matches.
/// - For the base offset and the leader epoch, the caller supplies the values from the log's manifest file.
///
/// The result of a search is only a guess. The broker uses a guess only to distinguish corruption from a torn write.
/// Only offline commands, such as `martlet storage accept-loss`, apply a guess to the batch (decision 0507).
struct BatchHeaderRepair {
    private typealias Field = RecordBatchHeader.FieldOffset

    /// The bytes that repair one batch.
    struct Patch {
        /// The byte range of the whole batch in the segment file.
        let batch: Range<Int>
        /// The position of `bytes` within the batch.
        let position: Int
        let bytes: SharedBytes

        init(_ batch: Range<Int>, at position: Int, _ value: some FixedWidthInteger) {
            self.batch = batch
            self.position = position
            bytes = SharedBytes([UInt8](repeating: 0, count: value.bitWidth / 8))
            bytes.overwrite(value, at: 0)
        }

        /// True if the corrected value is only a guess. A guess comes from searching for a value with which the corrupt
        /// batch passes its CRC check.
        ///
        /// False for a correction of the base offset, the leader epoch or the magic byte. The CRC does not cover these
        /// fields, so their correct values do not come from such a search.
        var isGuess: Bool {
            ![Field.baseOffset, Field.partitionLeaderEpoch, Field.magic].contains(position)
        }

        /// Returns the corrected batch without changing the file.
        func correctedBatch(in file: any File) throws(LogError) -> SharedBytes {
            let stored = try file.readExactly(at: Int64(batch.lowerBound), count: batch.count)
            let patched = position..<position + bytes.count
            return SharedBytes(
                (0..<stored.count).map { patched.contains($0) ? bytes[$0 - position] : stored[$0] })
        }

        /// Applies the patch to the segment file and syncs the file.
        ///
        /// If the sync fails, this method undoes the patch by writing the original, corrupt bytes again. After a failed
        /// sync, the patch may exist only in the page cache. If the patch stayed there, a restarted broker would read
        /// an intact batch, and would not repair the corruption on the disk.
        func write(to file: any File) throws(LogError) {
            let start = Int64(batch.lowerBound + position)
            let corruptBytes = try file.readExactly(at: start, count: bytes.count)
            try syncing { () throws(FileError) in
                try file.write([bytes], at: start)
                do throws(FileError) {
                    try file.sync()
                } catch {
                    try file.write([corruptBytes], at: start)
                    throw error
                }
            }
        }
    }

    /// The number of leading bytes of a batch in which a bit is corrected. They include a whole transaction marker.
    /// Random damage looks like one flipped bit in this range with a probability below one in a million. In the
    /// megabyte of a large batch, that probability would be one in 250.
    private static let correctableBytes = 128
    /// The size of the largest batch that is examined.
    private static let maxBatchBytes = 256 << 20
    /// The CRC-32C polynomial in reflected bit order.
    private static let polynomial: UInt32 = 0x82f6_3b78

    let search: BatchSearch
    /// The byte position at which verification stopped.
    let position: Int
    /// The offset that the batch at `position` should have.
    let expectedOffset: Offset

    /// Returns the patch that repairs the invalid batch at `position`, or nil if no single flipped bit explains it.
    func patch() throws(LogError) -> Patch? {
        guard let header = try search.headerBytes(at: position) else { return nil }
        let length: Int32 = header.integer(at: Field.batchLength)
        if let batch = try batchBytes(length: length) {
            let range = position..<position + batch.count
            let syndrome = Self.syndrome(of: batch)
            if syndrome == 0 { return uncoveredFieldPatch(header, range) }
            if syndrome.nonzeroBitCount == 1 {
                return Patch(range, at: Field.crc, header.integer(at: Field.crc) ^ syndrome)
            }
            if let (byte, mask) = Self.flippedBit(in: batch), byte < Self.correctableBytes {
                return Patch(range, at: byte, batch[byte] ^ mask)
            }
        }
        return try lengthPatch(length)
    }

    /// Returns true if the CRC of the batch at `position` points to one flipped bit in a byte that is not zero. An
    /// unwritten sector reads as zeros, so it cannot be the cause.
    func hasFlippedRecordBit() throws(LogError) -> Bool {
        guard let header = try search.headerBytes(at: position),
            let batch = try batchBytes(length: header.integer(at: Field.batchLength)),
            let (byte, _) = Self.flippedBit(in: batch)
        else { return false }
        return batch[byte] != 0
    }

    private func batchBytes(length: Int32) throws(LogError) -> SharedBytes? {
        let size = Int(length) + RecordBatchHeader.lengthPrefix
        guard size >= RecordBatchHeader.size, size <= min(search.end - position, Self.maxBatchBytes)
        else { return nil }
        return try search.file.readExactly(at: Int64(position), count: size)
    }

    /// Returns the bits in which the stored CRC differs from the computed CRC.
    private static func syndrome(of batch: SharedBytes) -> UInt32 {
        batch.integer(at: Field.crc) ^ batch.crc32c(Field.attributes..<batch.count)
    }

    /// Returns the bit whose inversion makes the CRC match. A CRC is linear, so the syndrome of a flipped bit depends
    /// only on the bit's distance from the end of the batch.
    private static func flippedBit(in batch: SharedBytes) -> (byte: Int, mask: UInt8)? {
        let syndrome = syndrome(of: batch)
        var candidate = polynomial
        var bit = batch.count * 8 - 1
        while bit >= Field.attributes * 8 {
            if candidate == syndrome { return (bit / 8, 1 << UInt8(bit % 8)) }
            candidate = (candidate >> 1) ^ (candidate & 1 == 0 ? 0 : polynomial)
            bit -= 1
        }
        return nil
    }

    private func lengthPatch(_ stored: Int32) throws(LogError) -> Patch? {
        for bit in 0..<32 {
            let length = stored ^ Int32(truncatingIfNeeded: 1 << bit)
            let end = position + Int(length) + RecordBatchHeader.lengthPrefix
            guard length > 0, end <= search.end else { continue }
            let isAtFileEnd = search.end - end < RecordBatchHeader.size
            let magic = try search.headerBytes(at: end)?[Field.magic]
            guard isAtFileEnd || magic == 2, let batch = try batchBytes(length: length),
                Self.syndrome(of: batch) == 0
            else { continue }
            return Patch(position..<end, at: Field.batchLength, length)
        }
        return nil
    }

    /// Returns a correction for a batch header that cannot be decoded, or nil if no correction is found.
    ///
    /// The batch's CRC is valid, so the damage must be in a field that the CRC does not cover. This method corrects two
    /// kinds of such damage: a wrong magic byte, and one flipped bit in the base offset.
    private func uncoveredFieldPatch(_ header: SharedBytes, _ range: Range<Int>) -> Patch? {
        guard header[Field.magic] == 2 else { return Patch(range, at: Field.magic, UInt8(2)) }
        let difference = header.integer(at: Field.baseOffset) ^ expectedOffset.rawValue
        return difference.nonzeroBitCount == 1
            ? Patch(range, at: Field.baseOffset, expectedOffset.rawValue) : nil
    }
}
