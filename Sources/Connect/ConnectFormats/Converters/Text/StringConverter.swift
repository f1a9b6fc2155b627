public import ConnectAPI

/// The converter that writes any value as text, and reads every record as an optional string.
public final class StringConverter: Converter, HeaderConverter {
    enum Encoding: String, CaseIterable {
        case utf8 = "UTF-8"
        case latin1 = "ISO-8859-1"
        case ascii = "US-ASCII"
        case utf16 = "UTF-16"
        case utf16BigEndian = "UTF-16BE"
        case utf16LittleEndian = "UTF-16LE"
    }

    static let encoding = ConfigKey.string(
        "converter.encoding", default: "UTF-8", "The character encoding of the serialized text."
    )
    .map { name throws(InvalidValue) in
        let letters = name.uppercased().filter { $0 != "-" && $0 != "_" }
        guard
            let match = Encoding.allCases.first(where: {
                $0.rawValue.filter { $0 != "-" } == letters
            })
        else {
            let names = Encoding.allCases.map(\.rawValue).joined(separator: ", ")
            throw InvalidValue("The value must be one of: \(names).")
        }
        return match
    }
    static let descriptor = PluginDescriptor(
        className: "org.apache.kafka.connect.storage.StringConverter",
        summary: "Converts values to and from text.",
        config: [encoding], usage: SettingUsage())

    private let encoding: Encoding

    /// Creates a converter for UTF-8.
    public convenience init() { self.init(encoding: .utf8) }

    init(encoding: Encoding) { self.encoding = encoding }

    public func encode(_ data: SchemaAndValue, topic: String) -> [UInt8]? {
        guard !data.value.isNull else { return nil }
        let text = data.value.javaText
        switch encoding {
        case .utf8: return Array(text.utf8)
        case .latin1, .ascii:
            let limit: UInt32 = encoding == .ascii ? 0x80 : 0x100
            return text.unicodeScalars.map {
                $0.value < limit ? UInt8($0.value) : UInt8(ascii: "?")
            }
        case .utf16, .utf16BigEndian, .utf16LittleEndian:
            let units = (encoding == .utf16 && !text.isEmpty ? [0xFEFF] : []) + Array(text.utf16)
            return units.map { encoding == .utf16LittleEndian ? $0.byteSwapped : $0 }
                .flatMap { [UInt8($0 >> 8), UInt8($0 & 0xFF)] }
        }
    }

    /// Decodes the text. As in Java, U+FFFD replaces invalid bytes.
    public func decode(_ bytes: [UInt8]?, topic: String) -> SchemaAndValue {
        SchemaAndValue(.optionalString, bytes.map { .string(decodeText(from: $0)) } ?? .null)
    }

    private func decodeText(from bytes: [UInt8]) -> String {
        switch encoding {
        case .utf8: return String(decoding: bytes, as: UTF8.self)
        case .latin1: return String(decoding: bytes.map(UInt16.init), as: UTF16.self)
        case .ascii: return String(decoding: bytes, as: Unicode.ASCII.self)
        case .utf16, .utf16BigEndian, .utf16LittleEndian:
            var units = stride(from: 1, to: bytes.count, by: 2).map {
                UInt16(bytes[$0 - 1]) << 8 | UInt16(bytes[$0])
            }
            if encoding == .utf16LittleEndian || (encoding == .utf16 && units.first == 0xFFFE) {
                units = units.map(\.byteSwapped)
            }
            if encoding == .utf16, units.first == 0xFEFF { units.removeFirst() }
            return String(decoding: units + (bytes.count % 2 == 1 ? [0xFFFD] : []), as: UTF16.self)
        }
    }
}

/// The default header converter. It writes values as text, and infers their types when it reads them (KIP-145).
public final class SimpleHeaderConverter: HeaderConverter {
    static let descriptor = PluginDescriptor(
        className: "org.apache.kafka.connect.storage.SimpleHeaderConverter",
        summary: "Converts header values to text, and infers the type of the text that it reads.",
        usage: SettingUsage())

    public init() {}

    public func encodeHeader(_ header: Header, topic: String) -> [UInt8]? {
        header.value.value.isNull ? nil : Array(header.value.value.literalText.utf8)
    }

    public func decodeHeader(_ bytes: [UInt8]?, key: String, topic: String) -> SchemaAndValue {
        bytes.map { SchemaAndValue(inferringFrom: String(decoding: $0, as: UTF8.self)) } ?? .null
    }
}
