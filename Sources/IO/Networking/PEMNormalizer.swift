/// A normalizer for PEM keys and certificates (RFC 7468). Properties files often contain PEM on one line, with spaces
/// instead of line breaks. Kafka accepts that form, but OpenSSL does not.
enum PEMNormalizer {
    private static let dashes = Array("-----".utf8)
    private static let lineLength = 64

    /// Returns the PEM blocks with standard line breaks. Text outside a block is dropped, and a block with headers is
    /// not rewrapped.
    static func rewrapped(_ text: [UInt8]) -> [UInt8] {
        var result: [UInt8] = []
        var rest = text[...]
        while let begin = block(in: rest, "BEGIN ") {
            let label = rest[begin]
            rest = rest[begin.upperBound...].dropFirst(dashes.count)
            guard let end = block(in: rest, "END ") else { break }
            let body = rest[..<(end.lowerBound - dashes.count - 4)]
            result += dashes + Array("BEGIN ".utf8) + label + dashes + [newline]
            result += body.contains(UInt8(ascii: ":")) ? trimmed(body) : wrapped(body)
            result += dashes + Array("END ".utf8) + label + dashes + [newline]
            rest = rest[end.upperBound...].dropFirst(dashes.count)
        }
        return result
    }

    private static let newline = UInt8(ascii: "\n")

    /// Returns the range of the label in the next `-----BEGIN label-----` or `-----END label-----` marker.
    private static func block(in text: ArraySlice<UInt8>, _ word: String) -> Range<Int>? {
        guard let mark = find(dashes + Array(word.utf8), in: text) else { return nil }
        guard let end = find(dashes, in: text[mark.upperBound...]) else { return nil }
        return mark.upperBound..<end.lowerBound
    }

    private static func find(_ wanted: [UInt8], in text: ArraySlice<UInt8>) -> Range<Int>? {
        var at = text.startIndex
        while at + wanted.count <= text.endIndex {
            if text[at] == wanted[0], text[at..<(at + wanted.count)].elementsEqual(wanted) {
                return at..<(at + wanted.count)
            }
            at += 1
        }
        return nil
    }

    private static func isBlank(_ byte: UInt8) -> Bool { byte <= 0x20 }

    private static func trimmed(_ body: ArraySlice<UInt8>) -> [UInt8] {
        body.drop(while: isBlank) + (body.last == newline ? [] : [newline])
    }

    private static func wrapped(_ body: ArraySlice<UInt8>) -> [UInt8] {
        var lines: [UInt8] = []
        var column = 0
        for byte in body where !isBlank(byte) {
            lines.append(byte)
            column += 1
            if column == lineLength {
                lines.append(newline)
                column = 0
            }
        }
        if column > 0 { lines.append(newline) }
        return lines
    }
}
