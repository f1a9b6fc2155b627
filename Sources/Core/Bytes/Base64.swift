/// Base64 encoding (RFC 4648): the standard alphabet with padding, and the URL-safe alphabet without padding.
extension SharedBytes {
    /// The bytes as base64, padded to a multiple of four.
    public var base64: String {
        var digits = digits(in: .standard)
        while digits.count % 4 != 0 { digits.append(UInt8(ascii: "=")) }
        return String(decoding: digits, as: UTF8.self)
    }

    /// The bytes as URL-safe base64 without padding.
    public var base64URL: String { String(decoding: digits(in: .url), as: UTF8.self) }

    /// Decodes padded base64. Returns nil for invalid input.
    public init?(base64 text: some StringProtocol) {
        let digits = Array(text.utf8)
        guard digits.count % 4 == 0 else { return nil }
        let padding = digits.reversed().prefix { $0 == UInt8(ascii: "=") }.count
        guard padding <= 2 else { return nil }
        self.init(digits.dropLast(padding), in: .standard)
    }

    /// Decodes URL-safe base64 without padding. Returns nil for invalid input.
    public init?(base64URL text: some StringProtocol) {
        self.init(Array(text.utf8)[...], in: .url)
    }

    private func digits(in alphabet: Base64Alphabet) -> [UInt8] {
        var digits: [UInt8] = []
        digits.reserveCapacity((count + 2) / 3 * 4)
        for start in stride(from: 0, to: count, by: 3) {
            let left = min(3, count - start)
            var group: UInt32 = 0
            for index in 0..<3 {
                group = group << 8 | (index < left ? UInt32(self[start + index]) : 0)
            }
            for shift in [18, 12, 6, 0].prefix(left + 1) {
                digits.append(alphabet.digits[Int(group >> UInt32(shift) & 63)])
            }
        }
        return digits
    }

    private init?(_ digits: ArraySlice<UInt8>, in alphabet: Base64Alphabet) {
        var bytes: [UInt8] = []
        bytes.reserveCapacity(digits.count / 4 * 3 + 2)
        var group: UInt32 = 0
        var bits = 0
        for digit in digits {
            guard let value = alphabet.value(of: digit) else { return nil }
            group = group << 6 | value
            bits += 6
            guard bits >= 8 else { continue }
            bits -= 8
            bytes.append(UInt8(truncatingIfNeeded: group >> UInt32(bits)))
        }
        // Require the canonical encoding: fewer than six leftover bits, all of them zero.
        guard bits < 6, group & (1 << UInt32(bits) - 1) == 0 else { return nil }
        self.init(bytes)
    }
}

private struct Base64Alphabet {
    static let standard = Base64Alphabet("+/")
    static let url = Base64Alphabet("-_")

    let digits: [UInt8]

    /// - Parameter last: the characters for the values 62 and 63.
    private init(_ last: String) {
        digits = Array(
            ("ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789" + last).utf8)
    }

    func value(of digit: UInt8) -> UInt32? {
        switch digit {
        case UInt8(ascii: "A")...UInt8(ascii: "Z"): UInt32(digit - UInt8(ascii: "A"))
        case UInt8(ascii: "a")...UInt8(ascii: "z"): UInt32(digit - UInt8(ascii: "a")) + 26
        case UInt8(ascii: "0")...UInt8(ascii: "9"): UInt32(digit - UInt8(ascii: "0")) + 52
        case digits[62]: 62
        case digits[63]: 63
        default: nil
        }
    }
}
