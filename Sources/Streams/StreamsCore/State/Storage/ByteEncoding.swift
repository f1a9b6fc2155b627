extension [UInt8] {
    /// Returns a copy that shares no memory with this array, and does not inherit its unused capacity.
    func compactCopy() -> [UInt8] {
        var copy: [UInt8] = []
        copy.reserveCapacity(count)
        copy.append(contentsOf: self)
        return copy
    }

    package mutating func append(int64 value: Int64) { append(value, byteCount: 8) }

    package mutating func append(int32 value: Int32) { append(Int64(value), byteCount: 4) }

    /// Appends a big-endian 32-bit length, which is -1 for nil, and then the bytes.
    package mutating func append(sized bytes: [UInt8]?) {
        append(int32: bytes.map { Int32(clamping: $0.count) } ?? -1)
        if let bytes { append(contentsOf: bytes) }
    }

    /// Returns the big-endian integer at `index`. The caller must check that the array is long enough.
    package func int64(at index: Int) -> Int64 { bigEndianInteger(at: index, byteCount: 8) }

    /// Returns the big-endian integer at `index`. The caller must check that the array is long enough.
    package func int32(at index: Int) -> Int32 {
        Int32(truncatingIfNeeded: bigEndianInteger(at: index, byteCount: 4))
    }

    /// Appends an integer with its sign bit flipped, so that the encoded bytes sort in numeric order.
    mutating func append(ordered value: Int64) { append(int64: value ^ .min) }

    func orderedInt64(at index: Int) -> Int64 { int64(at: index) ^ .min }

    /// Appends `key` and a terminator, so that the fields after the key do not affect the sort order of keys. Each zero
    /// byte of the key is encoded as `00 FF`, and the terminator is `00 00`.
    mutating func append(escaped key: [UInt8]) {
        if key.contains(0) {
            for byte in key {
                append(byte)
                if byte == 0 { append(0xFF) }
            }
        } else {
            append(contentsOf: key)
        }
        append(0)
        append(0)
    }

    /// Reverses `append(escaped:)` for the bytes in `range`, which includes the terminator.
    func unescapedKey(in range: Range<Int>) -> [UInt8] {
        var key: [UInt8] = []
        key.reserveCapacity(range.count)
        var index = range.lowerBound
        while index < range.upperBound - 2 {
            key.append(self[index])
            index += self[index] == 0 ? 2 : 1
        }
        return key
    }

    @inline(__always)
    private mutating func append(_ value: Int64, byteCount: Int) {
        append(addingCapacity: byteCount) { output in
            for index in (0..<byteCount).reversed() {
                output.append(UInt8(truncatingIfNeeded: value >> (8 * index)))
            }
        }
    }

    @inline(__always)
    private func bigEndianInteger(at index: Int, byteCount: Int) -> Int64 {
        var value: Int64 = 0
        for position in index..<index + byteCount { value = value << 8 | Int64(self[position]) }
        return value
    }
}

/// A reader of big-endian integers and length-prefixed bytes. Each method returns nil if the input is too short.
package struct BigEndianReader {
    private let bytes: [UInt8]
    package private(set) var position: Int

    package init(_ bytes: [UInt8], position: Int = 0) {
        self.bytes = bytes
        self.position = position
    }

    package var remaining: Int { bytes.count - position }

    package mutating func int32() -> Int32? { consumeBytes(4).map(bytes.int32(at:)) }
    package mutating func int64() -> Int64? { consumeBytes(8).map(bytes.int64(at:)) }

    package mutating func bytes(count: Int) -> [UInt8]? {
        consumeBytes(count).map { Array(bytes[$0..<position]) }
    }

    /// Reads a length-prefixed field that `append(sized:)` wrote. The inner optional is nil for the length -1.
    package mutating func readLengthPrefixedBytes() -> [UInt8]?? {
        guard let count = int32() else { return .none }
        if count == -1 { return .some(nil) }
        guard let value = bytes(count: Int(count)) else { return .none }
        return .some(value)
    }

    private mutating func consumeBytes(_ count: Int) -> Int? {
        guard count >= 0, count <= remaining else { return nil }
        position += count
        return position - count
    }
}

extension Int64 {
    /// Returns the sum, clamped to the range of `Int64`. Record timestamps can have any value, so a sum can overflow.
    @inlinable
    package func saturatingAdd(_ other: Int64) -> Int64 {
        let (sum, overflow) = addingReportingOverflow(other)
        return overflow ? (other < 0 ? .min : .max) : sum
    }

    /// Returns the difference, clamped to the range of `Int64`.
    @inlinable
    package func saturatingSubtract(_ other: Int64) -> Int64 {
        let (difference, overflow) = subtractingReportingOverflow(other)
        return overflow ? (other < 0 ? .max : .min) : difference
    }
}
