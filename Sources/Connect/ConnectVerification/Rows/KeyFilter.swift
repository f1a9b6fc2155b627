/// A Bloom filter of keys with a fixed size of 2 MiB. The filter has no false negatives. With a million inserted keys,
/// its false positive rate is about 1 %.
package struct KeyFilter: Sendable {
    private static let bitCountLog2: UInt64 = 24

    private var words = [UInt64](repeating: 0, count: 1 << (bitCountLog2 - 6))

    package init() {}

    package mutating func insert(_ key: some Hashable) {
        for bit in Self.bits(of: key) { words[Int(bit >> 6)] |= 1 << (bit & 63) }
    }

    package func mayContain(_ key: some Hashable) -> Bool {
        Self.bits(of: key).allSatisfy { words[Int($0 >> 6)] & (1 << ($0 & 63)) != 0 }
    }

    private static func bits(of key: some Hashable) -> [UInt64] {
        let (hash, mask) = (
            UInt64(truncatingIfNeeded: key.hashValue), UInt64(1) << bitCountLog2 - 1
        )
        return [hash & mask, (hash >> bitCountLog2) & mask]
    }
}
