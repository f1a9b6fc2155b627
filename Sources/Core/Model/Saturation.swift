extension FixedWidthInteger {
    /// Converts `value` to an integer, clamped to the range of this type. NaN becomes zero, as in a Java cast.
    ///
    /// Use this for any number that derives from a quota or a config, because `init(_:)` traps out of range.
    public init(saturating value: Double) {
        if value.isNaN {
            self = 0
        } else {
            self = Self(exactly: value.rounded(.towardZero)) ?? (value < 0 ? .min : .max)
        }
    }
}

extension String {
    /// The longest prefix of whole Unicode scalars that takes at most `byteCount` bytes in UTF-8.
    public func truncated(toBytes byteCount: Int) -> String {
        guard utf8.count > byteCount else { return self }
        var end = utf8.index(utf8.startIndex, offsetBy: Swift.max(byteCount, 0))
        while UTF8.isContinuation(utf8[end]) { end = utf8.index(before: end) }
        return String(decoding: utf8[..<end], as: UTF8.self)
    }
}
