package import Bytes

/// The 32-bit MurmurHash2 with the seed that Kafka's producers use, so that all clients map a key to the same
/// partition.
package enum Murmur2 {
    private static let seed: UInt32 = 0x9747_b28c
    private static let multiplier: UInt32 = 0x5bd1_e995

    static func hash(_ key: SharedBytes) -> UInt32 {
        hash(
            count: key.count, word: { key.integer(at: $0, as: UInt32.self).byteSwapped },
            byte: { key[$0] })
    }

    static func hash(_ key: [UInt8]) -> UInt32 {
        hash(
            count: key.count,
            word: { start in (0..<4).reduce(0) { $0 | UInt32(key[start + $1]) << (8 * $1) } },
            byte: { key[$0] })
    }

    /// Hashes `count` bytes. `word` returns the four bytes at an index as a little-endian integer.
    @inline(__always)
    private static func hash(count: Int, word: (Int) -> UInt32, byte: (Int) -> UInt8) -> UInt32 {
        var hash = seed ^ UInt32(truncatingIfNeeded: count)
        let wholeWords = count / 4
        for index in 0..<wholeWords {
            var mixed = word(index * 4) &* multiplier
            mixed ^= mixed >> 24
            hash = (hash &* multiplier) ^ (mixed &* multiplier)
        }
        let tail = wholeWords * 4
        let left = count - tail
        if left > 2 { hash ^= UInt32(byte(tail + 2)) << 16 }
        if left > 1 { hash ^= UInt32(byte(tail + 1)) << 8 }
        if left > 0 {
            hash ^= UInt32(byte(tail))
            hash = hash &* multiplier
        }
        hash ^= hash >> 13
        hash = hash &* multiplier
        return hash ^ (hash >> 15)
    }

    /// Returns the partition for `key` in a topic with `count` partitions.
    package static func partition(of key: SharedBytes, among count: Int) -> Int32 {
        partition(ofHash: hash(key), among: count)
    }

    /// Returns the partition for `key` in a topic with `count` partitions.
    package static func partition(of key: [UInt8], among count: Int) -> Int32 {
        partition(ofHash: hash(key), among: count)
    }

    private static func partition(ofHash hash: UInt32, among count: Int) -> Int32 {
        precondition(count > 0, "the partition count must be positive")
        return Int32(Int(hash & 0x7fff_ffff) % count)
    }
}
