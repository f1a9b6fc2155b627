internal import Bytes

/// An option of a file, message, field or other element, as it was written.
public struct ProtobufOption: Hashable, Sendable {
    /// The value of an option.
    public enum Value: Hashable, Sendable {
        /// A number, `true`, `false` or the name of an enum constant.
        case token(String)
        /// The bytes of a string literal.
        case string([UInt8])
        /// A list of values in brackets.
        case list([Value])
        /// A message in Protobuf's text format. A repeated field may occur several times.
        case message([ProtobufOption])

        /// The text of a token or a string. The value is nil for a string that exceeds a `UnicodeNormalizationBudget`.
        public var text: String? {
            switch self {
            case .token(let text): return text
            case .string(let bytes):
                var budget = UnicodeNormalizationBudget()
                let text = String(decoding: bytes, as: UTF8.self)
                return budget.charge(text) ? text : nil
            case .list, .message: return nil
            }
        }

        /// The elements of a list. A value that is not a list is returned as the only element.
        var elements: [Value] { if case .list(let elements) = self { elements } else { [self] } }

        /// Returns all values of the field `name` of a message. The elements of a list count as separate values.
        public func values(of name: String) -> [Value] {
            guard case .message(let fields) = self else { return [] }
            return fields.filter { $0.name == name }.flatMap(\.value.elements)
        }
    }

    /// The name, such as `deprecated`, `(confluent.field_meta)` or `(confluent.field_meta).doc`.
    public let name: String
    /// The value of the option.
    public let value: Value
}

extension ProtobufOption {
    init(_ proto: DescriptorProto) {
        let parts = proto.messageFields(2).map { part in
            part.boolField(2) == true ? "(\(part.stringField(1) ?? ""))" : part.stringField(1) ?? ""
        }
        name = parts.joined(separator: ".")
        if let aggregate = proto.bytesFields(8).last {
            var parser = AggregateOptionParser(rest: aggregate)
            value = .message(parser.parseFields())
        } else if let bytes = proto.bytesFields(7).last {
            value = .string(Array(bytes))
        } else if let bits = proto.numericFields(6).last {
            let number = Double(bitPattern: bits)
            value = .token(number.isInfinite ? (number < 0 ? "-1e999" : "1e999") : "\(number)")
        } else if let bits = proto.numericFields(5).last {
            value = .token("\(Int64(bitPattern: bits))")
        } else {
            value = .token(
                proto.numericFields(4).last.map { "\($0)" } ?? proto.stringField(3) ?? "")
        }
    }
}

/// A parser for the `aggregate_value` of an option, in which libprotobuf separates the tokens by spaces.
///
/// The parser accepts any input. libprotobuf validates the options whose declarations it knows.
private struct AggregateOptionParser {
    var rest: ArraySlice<UInt8>
    private var depth = 0

    init(rest: ArraySlice<UInt8>) { self.rest = rest }

    mutating func parseFields() -> [ProtobufOption] {
        var fields: [ProtobufOption] = []
        while var name = readToken(), name != "}", name != ">" {
            guard name != ",", name != ";" else { continue }
            // The name of an extension is in square brackets.
            while name.hasPrefix("["), !name.hasSuffix("]"), let part = readToken() { name += part }
            _ = consumeSymbolIfPresent(":")
            fields.append(ProtobufOption(name: name, value: parseValue()))
        }
        return fields
    }

    private mutating func parseValue() -> ProtobufOption.Value {
        depth += 1
        defer { depth -= 1 }
        guard !isAtString else {
            var bytes: [UInt8] = []
            while isAtString {
                bytes += CEscapes.decode(readStringLiteral().dropFirst().dropLast())
            }
            return .string(bytes)
        }
        guard let first = readToken() else { return .string([]) }
        guard depth < ProtobufWireReader.depthMax else { return .token(first) }
        switch first {
        case "{", "<": return .message(parseFields())
        case "-": return .token("-" + (readToken() ?? ""))
        case "[":
            var elements: [ProtobufOption.Value] = []
            while !rest.isEmpty, !consumeSymbolIfPresent("]") {
                if !consumeSymbolIfPresent(",") { elements.append(parseValue()) }
            }
            return .list(elements)
        default: return .token(first)
        }
    }

    private var isAtString: Bool {
        rest.first == UInt8(ascii: "\"") || rest.first == UInt8(ascii: "'")
    }

    private mutating func consumeSymbolIfPresent(_ symbol: Unicode.Scalar) -> Bool {
        rest.first == UInt8(ascii: symbol) && readToken() != nil
    }

    private mutating func readToken() -> String? {
        guard !rest.isEmpty else { return nil }
        let bytes =
            isAtString
            ? readStringLiteral() : consumeToken(rest.prefix { $0 != UInt8(ascii: " ") }.count)
        return String(decoding: bytes, as: UTF8.self)
    }

    private mutating func readStringLiteral() -> ArraySlice<UInt8> {
        var end = rest.startIndex + 1
        while end < rest.endIndex, rest[end] != rest.first {
            end += rest[end] == UInt8(ascii: "\\") ? 2 : 1
        }
        return consumeToken(end + 1 - rest.startIndex)
    }

    /// Consumes a token of `count` bytes and the space after it.
    private mutating func consumeToken(_ count: Int) -> ArraySlice<UInt8> {
        defer { rest = rest.dropFirst(count + 1) }
        return rest.prefix(count)
    }
}

/// The escape sequences of string literals in .proto files.
enum CEscapes {
    private static let controls: [UInt8: UInt8] = [
        97: 7, 98: 8, 102: 12, 110: 10, 114: 13, 116: 9, 118: 11,
    ]

    static func decode(_ literal: ArraySlice<UInt8>) -> [UInt8] {
        var rest = literal
        func readEscapedNumber(digits: Int, radix: Int) -> UInt32 {
            let values = rest.prefix(digits).map {
                Character(Unicode.Scalar($0)).hexDigitValue ?? radix
            }
            let valid = values.prefix { $0 < radix }
            rest = rest.dropFirst(valid.count)
            return valid.reduce(0) { $0 * UInt32(radix) + UInt32($1) }
        }
        var bytes: [UInt8] = []
        while let byte = rest.popFirst() {
            guard byte == UInt8(ascii: "\\"), let letter = rest.first else {
                bytes.append(byte)
                continue
            }
            let isOctal = ("0"..."7").contains(Unicode.Scalar(letter))
            if !isOctal { rest = rest.dropFirst() }
            switch Unicode.Scalar(letter) {
            case _ where isOctal:
                bytes.append(UInt8(truncatingIfNeeded: readEscapedNumber(digits: 3, radix: 8)))
            case "x", "X": bytes.append(UInt8(readEscapedNumber(digits: 2, radix: 16)))
            case "u", "U":
                let value = readEscapedNumber(
                    digits: letter == UInt8(ascii: "u") ? 4 : 8, radix: 16)
                bytes += String(Unicode.Scalar(value) ?? "\u{FFFD}").utf8
            default: bytes.append(controls[letter] ?? letter)
            }
        }
        return bytes
    }

    /// Returns a .proto string literal for `bytes`, including its quotes. Valid UTF-8 is not escaped.
    static func quotedLiteral(_ bytes: [UInt8]) -> String {
        let isText = String(validating: bytes, as: UTF8.self) != nil
        let escaped = bytes.flatMap { byte -> [UInt8] in
            switch Unicode.Scalar(byte) {
            case "\"", "\\": Array("\\".utf8) + [byte]
            case "\n": Array("\\n".utf8)
            case "\r": Array("\\r".utf8)
            case "\t": Array("\\t".utf8)
            case _ where byte >= 0x20 && (isText || byte < 0x7F): [byte]
            default: Array("\\\(byte >> 6)\(byte >> 3 & 7)\(byte & 7)".utf8)
            }
        }
        return "\"\(String(decoding: escaped, as: UTF8.self))\""
    }
}
