package import Model
internal import SchemaFormats

extension UUID {
    /// The 16 bytes in big-endian order.
    package var bigEndianBytes: [UInt8] {
        (low.littleEndianBytes + high.littleEndianBytes).reversed()
    }

    /// The text form of RFC 9562, which Iceberg uses in metadata and in file names.
    package var hyphenated: String { SchemaIdentifier.uuidText(bigEndianBytes) }

    /// Parses the UTF-8 bytes of the text form of RFC 9562, in upper or lower case.
    package init?(hyphenated text: some Collection<UInt8>) {
        guard text.count == 36 else { return nil }
        var bits: UInt128 = 0
        for (position, byte) in text.enumerated() {
            if position == 8 || position == 13 || position == 18 || position == 23 {
                guard byte == UInt8(ascii: "-") else { return nil }
                continue
            }
            guard let digit = Character(Unicode.Scalar(byte)).hexDigitValue else { return nil }
            bits = bits << 4 | UInt128(digit)
        }
        self.init(high: UInt64(bits >> 64), low: UInt64(truncatingIfNeeded: bits))
    }
}
