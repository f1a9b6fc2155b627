/// A set of row positions in one data file, which takes one bit for each row up to the highest position.
package struct RowPositions: Hashable, Sendable, Sequence {
    /// The number of rows that a data file with deletes may have. A set therefore takes at most 64 MiB.
    package static let rowsMax = 1 << 29

    /// The bits from the lowest position upwards. The last word is never zero.
    private(set) var words: [UInt64] = []

    package init() {}

    package init(_ positions: some Sequence<Int>) throws(IcebergError) {
        for position in positions { try insert(position) }
    }

    package var isEmpty: Bool { words.isEmpty }
    /// The number of positions. The time to compute it is linear in the highest position.
    package var count: Int { words.reduce(0) { $0 + $1.nonzeroBitCount } }

    package func contains(_ position: Int) -> Bool {
        words.indices.contains(position >> 6) && words[position >> 6] >> (position & 63) & 1 == 1
    }

    package mutating func insert(_ position: Int) throws(IcebergError) {
        try insert(bits: 1 << (position & 63), inWord: position >> 6)
    }

    package mutating func formUnion(_ other: RowPositions) {
        words += repeatElement(0, count: Swift.max(other.words.count - words.count, 0))
        for index in other.words.indices { words[index] |= other.words[index] }
    }

    /// Returns the positions in ascending order.
    package func makeIterator() -> AnyIterator<Int> {
        var (index, bits): (Int, UInt64) = (-1, 0)
        return AnyIterator {
            while bits == 0 {
                guard index + 1 < words.count else { return nil }
                index += 1
                bits = words[index]
            }
            defer { bits &= bits - 1 }
            return 64 * index + bits.trailingZeroBitCount
        }
    }

    mutating func insert(bits: UInt64, inWord index: Int) throws(IcebergError) {
        guard bits != 0 else { return }
        guard (0..<Self.rowsMax / 64).contains(index) else {
            throw IcebergError(
                "The position of a deleted row is negative or not below \(Self.rowsMax).")
        }
        if index >= words.count { words += repeatElement(0, count: index + 1 - words.count) }
        words[index] |= bits
    }
}
