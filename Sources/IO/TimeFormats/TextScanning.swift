/// Parsing primitives. Each method consumes the text that it recognizes.
extension ArraySlice<UInt8> {
    /// Consumes `text`, if it comes next.
    mutating func take(_ text: String, ignoringCase: Bool = false) -> Bool {
        let matches = starts(with: text.utf8) {
            $0 == $1 || (ignoringCase && $0 | 0x20 == $1 | 0x20)
        }
        if matches { removeFirst(text.utf8.count) }
        return matches
    }

    /// Consumes from one to `digitsMax` digits, where `digitsMax` is at most 18.
    mutating func takeNumber(digitsMax: Int) -> Int64? {
        let digits = prefix(digitsMax).prefix { $0 &- UInt8(ascii: "0") < 10 }
        removeFirst(digits.count)
        return digits.isEmpty ? nil : digits.reduce(0) { $0 * 10 + Int64($1 - UInt8(ascii: "0")) }
    }

    /// Consumes an offset such as `+2`, `-0530` or `+05:30`, and returns it in milliseconds.
    mutating func takeZoneOffset() -> Int64? {
        let isNegative = take("-")
        guard isNegative || take("+"), let hours = takeNumber(digitsMax: 2), hours < 24 else {
            return nil
        }
        guard let minutes = take(":") ? takeNumber(digitsMax: 2) : takeNumber(digitsMax: 2) ?? 0,
            minutes < 60
        else { return nil }
        return (isNegative ? -60_000 : 60_000) * (hours * 60 + minutes)
    }
}
