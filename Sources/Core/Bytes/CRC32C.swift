internal import CCRC

/// CRC-32C (Castagnoli), the checksum of record batches (KIP-98) and producer snapshots.
public enum CRC32C {
    /// Returns the checksum of `bytes`. Pass a previous result as `from` to checksum data incrementally.
    public static func checksum(_ bytes: UnsafeRawBufferPointer, from: UInt32 = 0) -> UInt32 {
        guard let base = bytes.baseAddress else { return from }
        return unsafe martlet_crc32c(from, base, bytes.count)
    }

    /// The indices of the CRC-32C implementations that this CPU supports. Index 0 is the table-based implementation,
    /// which tests use as the reference.
    public static var implementations: Range<Int> { 0..<Int(martlet_crc32c_implementation_count()) }

    /// Returns the CRC-32C computed with `implementation`, which must be in `implementations`.
    public static func checksum(
        _ bytes: UnsafeRawBufferPointer, from: UInt32 = 0, implementation: Int
    ) -> UInt32 {
        precondition(
            implementations.contains(implementation), "the CPU does not support this implementation"
        )
        guard let base = bytes.baseAddress else { return from }
        return unsafe martlet_crc32c_using(Int32(implementation), from, base, bytes.count)
    }

    /// Returns the CRC-32C of a byte array.
    public static func checksum(_ bytes: [UInt8]) -> UInt32 {
        unsafe bytes.withUnsafeBytes { unsafe checksum($0) }
    }
}
