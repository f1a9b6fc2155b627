/// The conversion between the bytes of a decimal and text such as `-12.30`, for up to 38 digits.
package enum DecimalText {
    private static let digitsMax = 38
    /// The maximum size of a fixed type to which a number is padded.
    private static let sizeMax = 1_024

    /// Formats an unscaled big-endian integer as a decimal. Returns nil if the number does not fit in 128 bits, or the
    /// scale is not between 0 and 38.
    package static func text(unscaled bytes: [UInt8], scale: Int) -> String? {
        let sign: UInt8 = (bytes.first ?? 0) >= 0x80 ? 0xff : 0
        let low = bytes.suffix(16)
        let unscaled = low.reduce(Int128(sign == 0 ? 0 : -1)) { $0 << 8 | Int128($1) }
        guard (0...digitsMax).contains(scale), bytes.dropLast(16).allSatisfy({ $0 == sign }),
            (unscaled < 0) == (sign != 0)
        else {
            return nil
        }
        let magnitude = String(unscaled.magnitude)
        let digits = String(repeating: "0", count: max(scale + 1 - magnitude.count, 0)) + magnitude
        return (unscaled < 0 ? "-" : "") + digits.dropLast(scale)
            + (scale > 0 ? "." + digits.suffix(scale) : "")
    }

    /// Converts decimal text to an unscaled big-endian integer. Returns nil if `text` is not a plain decimal number, or
    /// has more digits than the type allows.
    ///
    /// - Parameter size: The size of a fixed type, or nil for the shortest encoding.
    package static func unscaled(_ text: String, precision: Int, scale: Int, size: Int?) -> [UInt8]?
    {
        let parts = text.split(separator: ".", maxSplits: 1, omittingEmptySubsequences: false)
        let fraction = parts.count == 2 ? parts[1] : ""
        guard scale <= digitsMax, size ?? 0 <= sizeMax, fraction.count <= scale,
            parts[0].last?.isNumber == true,
            let unscaled = Int128(
                parts[0] + fraction + String(repeating: "0", count: scale - fraction.count)),
            String(unscaled.magnitude).count <= precision
        else { return nil }
        let shortest = (128 - (unscaled < 0 ? ~unscaled : unscaled).leadingZeroBitCount) / 8 + 1
        return (0..<(size ?? shortest)).reversed().map {
            UInt8(truncatingIfNeeded: unscaled >> (8 * $0))
        }
    }
}
