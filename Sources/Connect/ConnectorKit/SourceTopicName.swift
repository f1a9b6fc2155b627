internal import Bytes

/// The name of a table's topic from which a sink can recover the table's name: `PREFIX.SCHEMA.TABLE`.
///
/// Each byte other than an ASCII letter, a digit or an underscore becomes a hyphen and two hexadecimal digits. The
/// schema's underscores are escaped too, because Kafka rejects two topics that differ only in dots and underscores.
///
/// If that name would be too long, the topic is `PREFIX.-utf8.DATA` or `PREFIX.-utf16.DATA`, whichever is shorter.
/// `DATA` is the URL-safe base64 of the schema, a NUL and the table.
package enum SourceTopicName {
    /// The longest name of a topic that Kafka accepts.
    package static let lengthMax = 249
    package static let lengthReason =
        "The table's name is too long for the name of a topic. Rename or exclude the table."

    private static let escape = UInt8(ascii: "-")

    package static func topic(prefix: String, schema: String, table: String) -> String {
        let readable =
            "\(prefix).\(encoded(schema, keepsUnderscores: false)).\(encoded(table, keepsUnderscores: true))"
        guard readable.utf8.count > lengthMax else { return readable }
        let text = "\(schema)\0\(table)"
        let units = text.utf16.flatMap { [UInt8($0 >> 8), UInt8(truncatingIfNeeded: $0)] }
        return units.count < text.utf8.count
            ? "\(prefix).-utf16.\(SharedBytes(units).base64URL)"
            : "\(prefix).-utf8.\(SharedBytes(utf8: text).base64URL)"
    }

    /// Returns the table of a topic, or nil unless `topic(prefix:schema:table:)` returns this name for some table.
    package static func table(ofTopic name: String, prefix: String) -> (
        schema: String, table: String
    )? {
        let parts = name.utf8.dropFirst(prefix.utf8.count + 1).split(separator: UInt8(ascii: "."))
        guard parts.count == 2 else { return nil }
        let names =
            decodedFromBase64(parts.map { String(decoding: $0, as: UTF8.self) })
            ?? parts.compactMap { decoded(Array($0)) }
        guard names.count == 2, topic(prefix: prefix, schema: names[0], table: names[1]) == name
        else { return nil }
        return (names[0], names[1])
    }

    /// Returns the names in the two last parts of a topic with base64, or nil for a topic of the other form.
    private static func decodedFromBase64(_ parts: [String]) -> [String]? {
        guard ["-utf8", "-utf16"].contains(parts[0]),
            let bytes = SharedBytes(base64URL: parts[1])?.array
        else { return nil }
        let units = stride(from: 1, to: bytes.count, by: 2).map {
            UInt16(bytes[$0 - 1]) << 8 | UInt16(bytes[$0])
        }
        let text =
            parts[0] == "-utf8"
            ? String(decoding: bytes, as: UTF8.self) : String(decoding: units, as: UTF16.self)
        return text.unicodeScalars.split(separator: "\0").map { String($0) }
    }

    private static func encoded(_ name: String, keepsUnderscores: Bool) -> String {
        name.hexEscaped(with: "-") { scalar, _ in
            scalar.isASCIILetterOrDigit || (keepsUnderscores && scalar == "_")
        }
    }

    private static func decoded(_ text: [UInt8]) -> String? {
        var (bytes, rest) = ([UInt8](), text[...])
        while let byte = rest.popFirst() {
            guard byte == escape else {
                bytes.append(byte)
                continue
            }
            guard let value = UInt8(String(decoding: rest.prefix(2), as: UTF8.self), radix: 16)
            else { return nil }
            bytes.append(value)
            rest = rest.dropFirst(2)
        }
        return String(validating: bytes, as: UTF8.self)
    }
}
