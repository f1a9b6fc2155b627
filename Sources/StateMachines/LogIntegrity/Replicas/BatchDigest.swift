public import Model
public import Records

/// An order-sensitive hash over the offsets, leader epochs, sizes and CRCs of batches. Replicas with identical batches
/// have identical digests.
public struct BatchDigest: Hashable, Sendable {
    private var value: UInt64 = 0

    public init() {}

    public mutating func add(_ batch: RecordBatchHeader) {
        mix(UInt64(bitPattern: batch.baseOffset.rawValue))
        mix(UInt64(bitPattern: batch.lastOffset.rawValue))
        mix(UInt64(bitPattern: Int64(batch.partitionLeaderEpoch.rawValue)))
        mix(UInt64(batch.crc) << 32 | UInt64(UInt32(truncatingIfNeeded: batch.sizeInBytes)))
    }

    /// Mixes one 64-bit word into the digest. The step is invertible, so a difference in a single word always changes
    /// the digest.
    private mutating func mix(_ word: UInt64) {
        value = (value ^ word) &* 0x9E37_79B9_7F4A_7C15
        value ^= value >> 32
    }
}

/// The digest of one offset range of a segment.
public struct RangeDigest: Hashable, Sendable {
    /// The exclusive end offset of the range.
    public let end: Offset
    public let digest: BatchDigest
    /// True if the range has a record at every offset, which means that compaction has removed none.
    public let hasAllRecords: Bool

    public init(end: Offset, digest: BatchDigest, hasAllRecords: Bool) {
        self.end = end
        self.digest = digest
        self.hasAllRecords = hasAllRecords
    }
}
