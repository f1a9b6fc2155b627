import Bytes
import SchemaFormats
import Testing

/// A row of a test table: a schema that exceeds a limit, and a part of the expected error message.
struct HostileSchema: Sendable, CustomTestStringConvertible {
    let testDescription: String
    let type: SchemaType
    let cause: String
    /// The texts are large, so each is built only when its test runs.
    let text: @Sendable () -> String

    init(
        _ name: String, _ type: SchemaType, fails cause: String,
        _ text: @autoclosure @escaping @Sendable () -> String
    ) {
        (testDescription, self.type, self.cause, self.text) = (name, type, cause, text)
    }
}

/// Calls `text` for each number from 0 to `count - 1`, and joins the results with `separator`.
func repeated(_ count: Int, _ separator: String = "", _ text: (Int) -> String) -> String {
    (0..<count).map(text).joined(separator: separator)
}

func * (text: String, count: Int) -> String { String(repeating: text, count: count) }

func varint(_ number: Int) -> [UInt8] {
    number < 0x80 ? [UInt8(number)] : [UInt8(number & 0x7F | 0x80)] + varint(number >> 7)
}

/// An encoded Protobuf message, from which the tests build descriptors that no .proto text can express.
struct Encoded {
    var bytes: [UInt8] = []

    var base64: String { SharedBytes(bytes).base64 }

    func with(_ field: Int, _ number: Int) -> Encoded {
        Encoded(bytes: bytes + varint(field << 3) + varint(number))
    }

    func with(_ field: Int, _ text: String) -> Encoded {
        with(field, Encoded(bytes: Array(text.utf8)))
    }

    func with(_ field: Int, _ message: Encoded) -> Encoded {
        var result = bytes + varint(field << 3 | 2)
        result += varint(message.bytes.count) + message.bytes
        return Encoded(bytes: result)
    }

    /// Returns a `DescriptorProto` whose fields are groups of the given types.
    static func message(_ name: String, groups: [String] = []) -> Encoded {
        groups.enumerated().reduce(Encoded().with(1, name)) { message, group in
            let field = Encoded().with(1, "g\(group.offset)").with(3, group.offset + 1).with(4, 1)
                .with(5, 10)
            return message.with(2, field.with(6, group.element))
        }
    }

    /// Returns a `FileDescriptorProto` in Base64.
    static func file(_ messages: Encoded...) -> String {
        messages.reduce(Encoded()) { $0.with(4, $1) }.base64
    }
}

func record(_ name: String, _ fields: String, _ attributes: String = "") -> String {
    #"{"type":"record","name":"\#(name)",\#(attributes)"fields":[\#(fields)]}"#
}

/// Returns an Avro record whose value has two to the power of `levels` fields, although its text is short.
func doublingRecord(levels: Int, fieldAttributes: String = "") -> String {
    (0..<levels).reduce(record("R0", "")) { inner, level in
        record(
            "R\(level + 1)",
            #"{"name":"a",\#(fieldAttributes)"type":\#(inner)},{"name":"b",\#(fieldAttributes)"type":"R\#(level)"}"#
        )
    }
}

func parse(_ type: SchemaType, _ text: String) throws(SchemaError) -> AnySchema {
    try AnySchema(type, parsing: text)
}
