/// An unsigned integer of any size, with only the operations that converting a `BigDecimal` needs.
struct BigUnsignedInteger: Hashable, Sendable {
    /// The digits in base 2^32, least significant first, without leading zeros.
    private(set) var limbs: [UInt32] = []

    init(_ value: UInt64) {
        limbs = [UInt32(truncatingIfNeeded: value), UInt32(value >> 32)]
        trim()
    }

    init(bigEndian bytes: [UInt8]) {
        limbs = Array(repeating: 0, count: (bytes.count + 3) / 4)
        for (position, byte) in bytes.reversed().enumerated() {
            limbs[position / 4] |= UInt32(byte) << UInt32(position % 4 * 8)
        }
        trim()
    }

    init(digits: some Collection<UInt8>) {
        var (chunk, factor): (UInt32, UInt32) = (0, 1)
        for digit in digits {
            (chunk, factor) = (chunk * 10 + UInt32(digit - UInt8(ascii: "0")), factor * 10)
            guard factor == 1_000_000_000 else { continue }
            multiply(by: factor, adding: chunk)
            (chunk, factor) = (0, 1)
        }
        multiply(by: factor, adding: chunk)
    }

    var low64: UInt64 { limbs.prefix(2).reversed().reduce(0) { $0 << 32 | UInt64($1) } }

    /// The big-endian bytes of the number. Leading zeros pad the length to a multiple of four.
    var bigEndian: [UInt8] {
        limbs.reversed().flatMap { limb in
            [24, 16, 8, 0].map { UInt8(truncatingIfNeeded: limb >> $0) }
        }
    }

    var decimalText: String {
        var rest = self
        var chunks: [String] = []
        repeat {
            let text = String(rest.divide(by: 1_000_000_000))
            chunks.append(
                rest.limbs.isEmpty
                    ? text : String(repeating: "0", count: 9 - text.utf8.count) + text)
        } while !rest.limbs.isEmpty
        return chunks.reversed().joined()
    }

    mutating func multiply(by factor: UInt32, adding addend: UInt32) {
        var carry = UInt64(addend)
        for index in limbs.indices {
            carry += UInt64(limbs[index]) * UInt64(factor)
            limbs[index] = UInt32(truncatingIfNeeded: carry)
            carry >>= 32
        }
        if carry > 0 { limbs.append(UInt32(carry)) }
    }

    private mutating func divide(by divisor: UInt64) -> UInt64 {
        var remainder: UInt64 = 0
        for index in limbs.indices.reversed() {
            let dividend = remainder << 32 | UInt64(limbs[index])
            limbs[index] = UInt32(dividend / divisor)
            remainder = dividend % divisor
        }
        trim()
        return remainder
    }

    private mutating func trim() {
        while limbs.last == 0 { limbs.removeLast() }
    }
}
