internal import Bytes
internal import Model
internal import Ports
internal import Records

/// The correction of a flipped bit in a batch header, without a copy from another replica.
///
/// The CRC identifies a flipped bit in the fields that it covers, and it confirms a corrected length. The base offset
/// and the leader epoch are not covered, so the neighbouring batches determine them.
struct BatchHeaderRepair {
    private typealias Field = RecordBatchHeader.FieldOffset

    /// A batch that passed verification.
    struct VerifiedBatch {
        let position: Int
        let header: RecordBatchHeader
        /// The offset at which the preceding batch ended.
        let expectedOffset: Offset
    }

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

        /// Applies the patch to the segment file and syncs the file.
        func write(to file: any File) throws(LogError) {
            try syncing { () throws(FileError) in
                try file.write([bytes], at: Int64(batch.lowerBound + position))
                try file.sync()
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
    /// Up to two batches that precede `position`, in log order.
    let preceding: [VerifiedBatch]
    /// The base offset of the next segment, or nil for the last segment.
    let nextSegmentOffset: Offset?
    /// True if an offset gap may precede the batch at `position` or its predecessor. `expectedOffset` alone then does
    /// not determine the batch's base offset.
    var isNearOffsetGap = false

    /// Returns the patch that repairs the batch at `position` or its predecessor. Returns nil if a single corrupt field
    /// does not explain the failed verification.
    func patch() throws(LogError) -> Patch? {
        guard let header = try search.headerBytes(at: position) else {
            return position == search.end ? predecessorOffsetPatch(next: nextSegmentOffset) : nil
        }
        let length: Int32 = header.integer(at: Field.batchLength)
        if let batch = try batchBytes(length: length) {
            let range = position..<position + batch.count
            let syndrome = Self.syndrome(of: batch)
            if syndrome == 0 { return try uncoveredFieldPatch(header, range) }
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

    // MARK: Fields that the CRC verifies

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

    // MARK: Fields that the CRC does not cover

    private func uncoveredFieldPatch(
        _ header: SharedBytes, _ range: Range<Int>
    ) throws(LogError) -> Patch? {
        guard header[Field.magic] == 2 else { return Patch(range, at: Field.magic, UInt8(2)) }
        let next = try search.header(at: range.upperBound)
        let baseOffset = Offset(header.integer(at: Field.baseOffset))
        let epoch = LeaderEpoch(header.integer(at: Field.partitionLeaderEpoch))
        guard epoch >= preceding.last?.header.partitionLeaderEpoch ?? .none else {
            return baseOffset < expectedOffset ? nil : epochPatch(epoch, range, next: next)
        }
        if let patch = predecessorOffsetPatch(next: baseOffset) { return patch }
        guard baseOffset != expectedOffset else { return nil }
        let lastOffsetDelta: Int32 = header.integer(at: Field.lastOffsetDelta)
        let nextOffset =
            next?.baseOffset ?? (range.upperBound == search.end ? nextSegmentOffset : nil)
        let isConfirmed =
            nextOffset.map { $0 - expectedOffset == Int64(lastOffsetDelta) + 1 }
            ?? (!isNearOffsetGap
                && (baseOffset.rawValue ^ expectedOffset.rawValue).nonzeroBitCount == 1)
        return isConfirmed ? Patch(range, at: Field.baseOffset, expectedOffset.rawValue) : nil
    }

    /// Repairs a preceding batch whose base offset is too high. Verification accepted that offset as a gap that
    /// compaction left, and then failed at the offset `next` that follows the batch.
    private func predecessorOffsetPatch(next: Offset?) -> Patch? {
        guard let last = preceding.last, last.header.baseOffset != last.expectedOffset,
            next == last.expectedOffset + Int64(last.header.lastOffsetDelta) + 1
        else { return nil }
        return Patch(last.position..<position, at: Field.baseOffset, last.expectedOffset.rawValue)
    }

    /// Repairs a decrease of the leader epoch. Either this batch's epoch is too low, or its predecessor's is too high.
    private func epochPatch(
        _ epoch: LeaderEpoch, _ range: Range<Int>, next: RecordBatchHeader?
    ) -> Patch? {
        func patch(_ range: Range<Int>, _ stored: LeaderEpoch, _ neighbours: [LeaderEpoch?])
            -> Patch?
        {
            neighbours.compactMap { $0?.rawValue }
                .first { ($0 ^ stored.rawValue).nonzeroBitCount == 1 }
                .map { Patch(range, at: Field.partitionLeaderEpoch, $0) }
        }
        let nextEpoch = next?.partitionLeaderEpoch
        guard let last = preceding.last else {
            return patch(range, epoch, [nextEpoch, LeaderEpoch(epoch.rawValue & .max)])
        }
        let lastEpoch = last.header.partitionLeaderEpoch
        let earlierEpoch = preceding.dropLast().last?.header.partitionLeaderEpoch
        if epoch >= earlierEpoch ?? .zero, nextEpoch ?? epoch < lastEpoch {
            return patch(last.position..<position, lastEpoch, [earlierEpoch, epoch])
        }
        // Several batches with a lower epoch are stale data from a truncation that a power failure undid.
        guard nextEpoch ?? lastEpoch >= lastEpoch else { return nil }
        return patch(range, epoch, [lastEpoch, nextEpoch])
    }
}
