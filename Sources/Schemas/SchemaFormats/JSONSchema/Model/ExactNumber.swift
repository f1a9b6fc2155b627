internal import TextFormats

/// A JSON number without rounding. Its magnitude is `digits` times ten to the power of `exponent`.
struct ExactNumber: Hashable, Comparable, Sendable {
    /// The maximum number of significant digits of a divisor, so that remainders fit in 128 bits.
    static let divisorDigitsMax = 36
    /// The cap on an exponent. The cap is larger than the digit count of any input, and small enough to avoid overflow.
    private static let exponentMax = 1 << 48

    /// The sign of the number: -1, 0 or 1.
    let sign: Int
    /// The significant digits, without leading or trailing zeros.
    let digits: [UInt8]
    let exponent: Int

    init(_ number: JSONNumber) {
        let text = Array(number.text.utf8)
        let mantissa = text.prefix { $0 | 0x20 != UInt8(ascii: "e") }
        let power = text[mantissa.endIndex...]
        let magnitude = Self.digits(in: power).reduce(0) {
            min($0 * 10 + Int($1), Self.exponentMax)
        }
        let decimalPlaces = mantissa.drop { $0 != UInt8(ascii: ".") }.dropFirst().count
        let significant = Self.digits(in: mantissa).drop { $0 == 0 }
        let zeros = significant.reversed().prefix { $0 == 0 }.count
        digits = Array(significant.dropLast(zeros))
        sign = digits.isEmpty ? 0 : text.first == UInt8(ascii: "-") ? -1 : 1
        exponent =
            sign == 0
            ? 0
            : (power.contains(UInt8(ascii: "-")) ? -magnitude : magnitude) - decimalPlaces + zeros
    }

    private static func digits(in text: ArraySlice<UInt8>) -> [UInt8] {
        text.map { $0 &- UInt8(ascii: "0") }.filter { $0 < 10 }
    }

    var isInteger: Bool { exponent >= 0 }

    static func < (a: Self, b: Self) -> Bool {
        guard a.sign == b.sign else { return a.sign < b.sign }
        let (small, large) = a.sign < 0 ? (b, a) : (a, b)
        let (smallOrder, largeOrder) = (
            small.digits.count + small.exponent, large.digits.count + large.exponent
        )
        return smallOrder == largeOrder
            ? small.digits.lexicographicallyPrecedes(large.digits) : smallOrder < largeOrder
    }

    /// Returns whether this number is an integer multiple of `divisor`, which is positive and has at most
    /// `divisorDigitsMax` digits.
    func isMultiple(of divisor: ExactNumber) -> Bool {
        guard sign != 0 else { return true }
        guard exponent >= divisor.exponent else { return false }
        let modulus = divisor.digits.reduce(UInt128(0)) { $0 * 10 + UInt128($1) }
        // 128 zeros suffice, because each zero adds the factors 2 and 5, and the modulus has fewer than 128 of each.
        let scaled = digits + repeatElement(0, count: min(exponent - divisor.exponent, 128))
        return scaled.reduce(UInt128(0)) { ($0 * 10 + UInt128($1)) % modulus } == 0
    }
}

/// The value of a numeric JSON Schema keyword, such as `minimum`.
struct NumericBound: Sendable {
    let value: ExactNumber
    let written: JSONNumber

    init(_ number: JSONNumber) { (value, written) = (ExactNumber(number), number) }
}
