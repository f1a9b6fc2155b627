/// The unscaled value of a decimal, which is a big-endian two's complement integer of any length.
struct UnscaledDecimal: Comparable {
    /// The powers of ten up to the highest precision. The index is the exponent.
    private static let powersOfTen: [UnscaledDecimal] = {
        var powers = [UnscaledDecimal([1])]
        for exponent in 0..<ParquetDecimalType.precisionMax {
            var (product, carry) = ([0] + Array(powers[exponent].bytes), 0)
            for index in product.indices.reversed() {
                carry += Int(product[index]) * 10
                product[index] = UInt8(truncatingIfNeeded: carry)
                carry >>= 8
            }
            powers.append(UnscaledDecimal(product[...]))
        }
        return powers
    }()

    /// The shortest encoding of the integer.
    let bytes: ArraySlice<UInt8>

    /// Creates an integer from at least one byte, and removes leading bytes that only extend the sign.
    init(_ encoded: ArraySlice<UInt8>) {
        var start = encoded.startIndex
        while start + 1 < encoded.endIndex,
            encoded[start] == (encoded[start + 1] >= 0x80 ? 0xFF : 0)
        {
            start += 1
        }
        bytes = encoded[start...]
    }

    /// Returns the number of bytes that every integer of `precision` digits fits in.
    static func byteCount(precision: Int) -> Int { powersOfTen[precision].bytes.count }

    /// Appends the integer to `output`, with its sign extended to `size` bytes.
    func append(to output: inout [UInt8], size: Int) {
        output += repeatElement(isNegative ? 0xFF : 0, count: size - bytes.count)
        output += bytes
    }

    private var isNegative: Bool { bytes[bytes.startIndex] >= 0x80 }

    /// Returns true if the integer has at most `precision` decimal digits.
    func fits(precision: Int) -> Bool {
        let limit = Self.powersOfTen[precision]
        if bytes.count < limit.bytes.count { return true }
        guard isNegative else { return self < limit }
        // Negate the integer. The extra leading byte is needed because negating the lowest integer would overflow.
        var magnitude = [0] + bytes.map { ~$0 }
        for index in magnitude.indices.reversed() {
            magnitude[index] &+= 1
            if magnitude[index] != 0 { break }
        }
        return UnscaledDecimal(magnitude[...]) < limit
    }

    static func < (left: Self, right: Self) -> Bool {
        guard left.isNegative == right.isNegative else { return left.isNegative }
        guard left.bytes.count == right.bytes.count else {
            return (left.bytes.count < right.bytes.count) != left.isNegative
        }
        return left.bytes.lexicographicallyPrecedes(right.bytes)
    }
}
