internal import Bytes

/// The distinct values of a column chunk, in the order of their first occurrence.
///
/// The hash table refers to the bytes of the dictionary page, so a value is stored once and needs no allocation.
struct ColumnDictionary {
    /// The maximum size of the dictionary page. The value is the default of Parquet's Java library.
    static let bytesMax = 1 << 20
    /// The maximum number of slots that one lookup visits. The hash function has no secret, so without this limit
    /// crafted values could make lookups slow.
    private static let probesMax = 128

    /// The plain encoding of all values, which is the body of the dictionary page.
    private(set) var page: [UInt8] = []
    /// The end offset of each dictionary value within `page`.
    private var valueEnds: [UInt32] = []
    /// An open-addressing table that is at most half full. A slot holds the index of a value plus 1, or 0 if the slot
    /// is free. The number of slots is a power of two.
    private var slots: [UInt32] = []

    var count: Int { valueEnds.count }

    var memorySize: Int { page.capacity + 4 * (valueEnds.capacity + slots.capacity) }

    /// Returns the index of each value of a page, or nil if the dictionary cannot add one of the values.
    mutating func indexes(of values: PlainValues) -> [UInt32]? {
        var indexes: [UInt32] = []
        var previous: ArraySlice<UInt8>?
        for range in values {
            let value = values.bytes[range.lowerBound - values.prefixSize..<range.upperBound]
            guard let index = value == previous ? indexes.last : index(of: value) else {
                return nil
            }
            indexes.append(index)
            previous = value
        }
        return indexes
    }

    /// Returns the index of a plain-encoded value, and adds the value if it is new. Returns nil if the dictionary is
    /// full, or if the value has too many hash collisions.
    mutating func index(of value: ArraySlice<UInt8>) -> UInt32? {
        if 2 * count >= slots.count { growHashTable() }
        guard let slot = slot(for: value) else { return nil }
        if slots[slot] == 0 {
            guard page.count + value.count <= Self.bytesMax else { return nil }
            page += value
            valueEnds.append(UInt32(page.count))
            slots[slot] = UInt32(count)
        }
        return slots[slot] - 1
    }

    private func value(at index: Int) -> ArraySlice<UInt8> {
        page[(index == 0 ? 0 : Int(valueEnds[index - 1]))..<Int(valueEnds[index])]
    }

    /// Returns the slot that holds `value`, or else the free slot for it. Returns nil after too many collisions.
    private func slot(for value: ArraySlice<UInt8>) -> Int? {
        // The slot is chosen by the upper bits of the hash. In FNV-1a, the last byte of the value barely affects these
        // bits, so the multiplication below mixes the lower bits into the upper bits.
        let hash = FNV1a(of: value).value
        let first = Int(((hash ^ hash >> 32) &* 0x9E37_79B9_7F4A_7C15) >> 40)
        for probe in 0..<Self.probesMax {
            let slot = (first + probe) & (slots.count - 1)
            if slots[slot] == 0 || self.value(at: Int(slots[slot]) - 1) == value { return slot }
        }
        return nil
    }

    /// Doubles the size of the hash table. If a value finds no free slot, its next occurrence adds a duplicate to the
    /// dictionary, which Parquet allows.
    private mutating func growHashTable() {
        slots = Array(repeating: 0, count: max(2 * slots.count, 16))
        for index in 0..<count {
            if let slot = slot(for: value(at: index)) { slots[slot] = UInt32(index + 1) }
        }
    }
}
