/// The scalar values of a row's key columns in one byte encoding. Two keys are equal if their values have equal bits.
package struct ParquetKey: Hashable, Sendable {
    /// Each value followed by its length plus 1 in four bytes. A null has no bytes and the length 0.
    var bytes: [UInt8] = []

    /// Creates a key from scalar values. A decimal must be minimal.
    package init(_ values: [ParquetValue]) {
        // The capacity suffices for numbers and UUIDs.
        bytes.reserveCapacity(20 * values.count)
        for value in values {
            let start = bytes.count
            switch value {
            case .null, .group, .list:
                precondition(value == .null, "A key must consist of scalar values.")
                endValue(from: nil)
                continue
            case .boolean(let flag): bytes.append(flag ? 1 : 0)
            case .int32(let number):
                bytes.appendLittleEndian(UInt64(truncatingIfNeeded: number), count: 4)
            case .int64(let number): bytes.appendLittleEndian(UInt64(bitPattern: number), count: 8)
            case .float(let number): bytes.appendLittleEndian(UInt64(number.bitPattern), count: 4)
            case .double(let number): bytes.appendLittleEndian(number.bitPattern, count: 8)
            case .bytes(let value): bytes += value
            case .string(let text): bytes += text.utf8
            }
            endValue(from: start)
        }
    }

    /// Returns the bytes of a value, or nil for a null. A number is little-endian.
    ///
    /// - Parameter following: The number of values after this value.
    package func value(followedBy following: Int) -> [UInt8]? {
        var end = bytes.count
        func length() -> Int { Int(bytes.span.signedInteger(in: end - 4..<end)) }
        for _ in 0..<following { end -= 4 + max(length() - 1, 0) }
        return length() == 0 ? nil : Array(bytes[end - 3 - length()..<end - 4])
    }

    package func hash(into hasher: inout Hasher) {
        // One round for eight bytes is much cheaper than an array's round for each element.
        var word: UInt64 = 0
        for index in bytes.indices {
            word = word << 8 | UInt64(bytes[index])
            if index & 7 == 7 { hasher.combine(word) }
        }
        hasher.combine(word)
    }

    /// Ends the value that starts at `start`, or appends a null.
    mutating func endValue(from start: Int?) {
        let length = start.map { bytes.count - $0 + 1 } ?? 0
        bytes.appendLittleEndian(UInt64(length), count: 4)
    }
}
