internal import CCRC

/// CRC-32C (Castagnoli), the checksum of record batches (KIP-98) and producer snapshots.
public enum CRC32C {
    /// The checksum of `bytes`; `from` continues an earlier one.
    public static func checksum(_ bytes: UnsafeRawBufferPointer, from: UInt32 = 0) -> UInt32 {
        guard let base = bytes.baseAddress else { return from }
        return unsafe martlet_crc32c(from, base, bytes.count)
    }

    /// The ways in which this processor can compute it: 0 is by table, the oracle in tests.
    public static var ways: Range<Int> { 0..<Int(martlet_crc32c_ways()) }

    /// The same checksum in one of `ways`.
    public static func checksum(
        _ bytes: UnsafeRawBufferPointer, from: UInt32 = 0, way: Int
    ) -> UInt32 {
        precondition(ways.contains(way), "the processor has the instructions")
        guard let base = bytes.baseAddress else { return from }
        return unsafe martlet_crc32c_by(Int32(way), from, base, bytes.count)
    }

    /// The checksum of an array's bytes.
    public static func checksum(_ bytes: [UInt8]) -> UInt32 {
        unsafe bytes.withUnsafeBytes { unsafe checksum($0) }
    }
}
