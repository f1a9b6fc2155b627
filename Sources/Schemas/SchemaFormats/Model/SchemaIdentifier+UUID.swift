extension SchemaIdentifier {
    /// Formats the 16 bytes of a UUID as hexadecimal digits in five groups (RFC 9562).
    package static func uuidText(_ bytes: [UInt8]) -> String {
        bytes.enumerated().map { position, byte in
            ([4, 6, 8, 10].contains(position) ? "-" : "") + (byte < 16 ? "0" : "")
                + String(byte, radix: 16)
        }.joined()
    }
}
