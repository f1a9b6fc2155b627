/// A cursor over the text form of a database value.
public struct TextScanner {
    @usableFromInline let text: ArraySlice<UInt8>
    @usableFromInline var index: Int

    @inlinable public init(_ text: ArraySlice<UInt8>) {
        self.text = text
        index = text.startIndex
    }

    @inlinable public var isAtEnd: Bool { index == text.endIndex }

    /// Returns the next byte and moves past it.
    @inlinable public mutating func next() -> UInt8? {
        guard !isAtEnd else { return nil }
        index += 1
        return text[index - 1]
    }

    /// Advances past `character` and returns true if that ASCII character is the next byte.
    @inlinable public mutating func skip(_ character: Unicode.Scalar) -> Bool {
        guard !isAtEnd, UInt32(text[index]) == character.value else { return false }
        index += 1
        return true
    }

    /// Returns the bytes up to the first byte that does not satisfy `condition`, and moves past the returned bytes.
    @inlinable public mutating func take(while condition: (UInt8) -> Bool) -> ArraySlice<UInt8> {
        let start = index
        while !isAtEnd, condition(text[index]) { index += 1 }
        return text[start..<index]
    }

    /// Reads an unsigned number of 1 to `digitsMax` digits, or returns nil. `digitsMax` must not exceed 18.
    @inlinable public mutating func number(digitsMax: Int) -> Int64? {
        let start = index
        var value: Int64 = 0
        while !isAtEnd, text[index] &- 48 < 10 {
            value = value &* 10 &+ Int64(text[index] &- 48)
            index += 1
        }
        return index > start && index - start <= digitsMax ? value : nil
    }

    /// Reads an optional fraction of a second, such as `.25`, as microseconds. Further digits are dropped.
    @inlinable public mutating func fraction() -> Int64 {
        guard skip(".") else { return 0 }
        var (value, unit): (Int64, Int64) = (0, 100_000)
        while !isAtEnd, text[index] &- 48 < 10 {
            value += unit * Int64(text[index] &- 48)
            unit /= 10
            index += 1
        }
        return value
    }
}

extension ArraySlice<UInt8> {
    /// Parses a decimal integer with an optional minus sign.
    @inlinable public var integer: Int64? {
        var scanner = TextScanner(self)
        let isNegative = scanner.skip("-")
        guard let magnitude = scanner.number(digitsMax: 18), scanner.isAtEnd else {
            return Int64(string)
        }
        return isNegative ? -magnitude : magnitude
    }

    /// The bytes as UTF-8 text. Invalid sequences become U+FFFD.
    @inlinable public var string: String { String(decoding: self, as: UTF8.self) }

    /// Decodes PostgreSQL's hexadecimal format of `bytea`, such as `\x00ff`.
    public var byteaContents: [UInt8]? {
        guard starts(with: #"\x"#.utf8), count % 2 == 0 else { return nil }
        func nibble(_ digit: UInt8) -> UInt8 { (digit & 15) + (digit > 57 ? 9 : 0) }
        return stride(from: startIndex + 2, to: endIndex, by: 2).map {
            nibble(self[$0]) << 4 | nibble(self[$0 + 1])
        }
    }
}

extension [UInt8] {
    /// Appends the decimal digits of a number, with leading zeros up to `width` digits.
    @inlinable public mutating func append(decimal number: UInt64, width: Int = 1) {
        let start = count
        var rest = number
        while rest > 0 || count - start < width {
            append(48 + UInt8(rest % 10))
            rest /= 10
        }
        self[start...].reverse()
    }
}
