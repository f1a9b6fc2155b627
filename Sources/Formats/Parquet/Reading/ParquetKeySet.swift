internal import Bytes

/// A set of keys for scans, in which most lookups miss. A bit table rejects most other keys before the secure hash of
/// `Set` is computed.
package struct ParquetKeySet: Sendable {
    private let keys: Set<ParquetKey>
    /// One bit for each hash value. At most one bit in 32 is set.
    private var words: [UInt64]

    package init(_ keys: [ParquetKey]) {
        self.keys = Set(keys)
        words = Array(
            repeating: 0, count: 1 << (Int.bitWidth - (keys.count / 2).leadingZeroBitCount))
        for key in keys {
            let (word, mask) = bit(of: key)
            words[word] |= mask
        }
    }

    /// Returns the set's own copy of a key, or nil if the set lacks the key.
    package func member(equalTo key: ParquetKey) -> ParquetKey? {
        let (word, mask) = bit(of: key)
        return words[word] & mask == 0 ? nil : keys.firstIndex(of: key).map { keys[$0] }
    }

    private func bit(of key: ParquetKey) -> (word: Int, mask: UInt64) {
        let hash = FNV1a(of: key.bytes).value
        let mixed = (hash ^ hash >> 32) &* 0x9E37_79B9_7F4A_7C15
        return (Int(mixed >> 26) & (words.count - 1), 1 << (mixed >> 58))
    }
}
