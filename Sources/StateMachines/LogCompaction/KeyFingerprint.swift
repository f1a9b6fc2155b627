package import Bytes

/// A 128-bit hash that represents a record key during compaction. It is SipHash-2-4 with 128-bit output (Aumasson and
/// Bernstein, 2012), keyed with a secret that is specific to the compaction.
///
/// A hash collision would make compaction drop a record of a different key. Kafka uses MD5 here. The secret prevents a
/// client from constructing colliding keys.
package struct KeyFingerprint: Hashable, Sendable {
    package let low: UInt64
    package let high: UInt64

    /// The SipHash key, which differs between compactions.
    package struct Secret: Sendable {
        let first: UInt64
        let second: UInt64

        package init(first: UInt64, second: UInt64) {
            self.first = first
            self.second = second
        }
    }

    package init(of key: SharedBytes, _ secret: Secret) {
        var state = State(secret)
        let count = key.count
        var index = 0
        while index + 8 <= count {
            state.absorb(key.integer(at: index, as: UInt64.self).byteSwapped)
            index += 8
        }
        var last = UInt64(truncatingIfNeeded: count & 0xff) << 56
        var shift: UInt64 = 0
        while index < count {
            last |= UInt64(key[index]) << shift
            shift += 8
            index += 1
        }
        state.absorb(last)
        (low, high) = state.finish()
    }

    private struct State {
        private var v0: UInt64
        private var v1: UInt64
        private var v2: UInt64
        private var v3: UInt64

        init(_ secret: Secret) {
            v0 = 0x736f_6d65_7073_6575 ^ secret.first
            v1 = 0x646f_7261_6e64_6f6d ^ secret.second ^ 0xee
            v2 = 0x6c79_6765_6e65_7261 ^ secret.first
            v3 = 0x7465_6462_7974_6573 ^ secret.second
        }

        mutating func absorb(_ word: UInt64) {
            v3 ^= word
            round()
            round()
            v0 ^= word
        }

        mutating func finish() -> (UInt64, UInt64) {
            v2 ^= 0xee
            for _ in 0..<4 { round() }
            let low = v0 ^ v1 ^ v2 ^ v3
            v1 ^= 0xdd
            for _ in 0..<4 { round() }
            return (low, v0 ^ v1 ^ v2 ^ v3)
        }

        private mutating func round() {
            v0 &+= v1
            v1 = Self.rotateLeft(v1, 13) ^ v0
            v0 = Self.rotateLeft(v0, 32)
            v2 &+= v3
            v3 = Self.rotateLeft(v3, 16) ^ v2
            v0 &+= v3
            v3 = Self.rotateLeft(v3, 21) ^ v0
            v2 &+= v1
            v1 = Self.rotateLeft(v1, 17) ^ v2
            v2 = Self.rotateLeft(v2, 32)
        }

        private static func rotateLeft(_ word: UInt64, _ count: UInt64) -> UInt64 {
            word << count | word >> (64 - count)
        }
    }
}
