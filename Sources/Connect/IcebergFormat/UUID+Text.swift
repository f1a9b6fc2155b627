package import Model

extension UUID {
    /// The 16 bytes in big-endian order.
    package var bigEndianBytes: [UInt8] {
        (low.littleEndianBytes + high.littleEndianBytes).reversed()
    }

    /// The text form of RFC 9562, which Iceberg uses in metadata and in file names.
    package var hyphenated: String { String(uuidBytes: bigEndianBytes) }
}

extension String {
    init(uuidBytes bytes: [UInt8]) {
        self = bytes.enumerated().map { index, byte in
            let separator = [4, 6, 8, 10].contains(index) ? "-" : ""
            return separator + (byte < 16 ? "0" : "") + String(byte, radix: 16)
        }.joined()
    }
}
