internal import Bytes

/// The value of a Protobuf field whose schema is known only at run time.
public enum ProtobufValue: Hashable, Sendable {
    /// The fields of a message that have a value, by field number.
    public typealias Fields = [Int32: ProtobufValue]

    /// A value of `bool`.
    case bool(Bool)
    /// A value of a signed integer type, or the number of an enum constant.
    case int(Int64)
    /// A value of `uint32`, `uint64`, `fixed32` or `fixed64`.
    case uint(UInt64)
    /// A value of `float`.
    case float(Float)
    /// A value of `double`.
    case double(Double)
    /// A value of `string`.
    case string(String)
    /// A value of `bytes`.
    case bytes([UInt8])
    /// The fields of a message or a group.
    case message(Fields)
    /// The values of a repeated field. A map is a list of entry messages.
    case list([ProtobufValue])

    /// Returns the value that an unset field of this kind has in proto3.
    public static func zero(of kind: ProtobufField.Kind) -> ProtobufValue {
        switch kind {
        case .bool: .bool(false)
        case .int32, .int64, .sint32, .sint64, .sfixed32, .sfixed64, .enumeration: .int(0)
        case .uint32, .uint64, .fixed32, .fixed64: .uint(0)
        case .float: .float(0)
        case .double: .double(0)
        case .string: .string("")
        case .bytes: .bytes([])
        case .message, .group: .message([:])
        }
    }

    /// The fields of a message, or an empty dictionary if this value is not a message.
    public var fields: Fields { if case .message(let fields) = self { fields } else { [:] } }

    /// The elements of a list. A value that is not a list is returned as the only element.
    public var elements: [ProtobufValue] {
        if case .list(let elements) = self { elements } else { [self] }
    }

    /// Decodes a numeric wire value. Returns nil if the wire type does not match the field's kind.
    init?(number wire: ProtobufWireValue, as kind: ProtobufField.Kind) {
        switch (kind, wire) {
        case (.bool, .varint(let bits)): self = .bool(bits != 0)
        case (.int32, .varint(let bits)), (.enumeration, .varint(let bits)):
            self = .int(Int64(Int32(truncatingIfNeeded: bits)))
        case (.int64, .varint(let bits)), (.sfixed64, .fixed64(let bits)):
            self = .int(Int64(bitPattern: bits))
        case (.uint32, .varint(let bits)): self = .uint(bits & 0xFFFF_FFFF)
        case (.uint64, .varint(let bits)), (.fixed64, .fixed64(let bits)): self = .uint(bits)
        case (.sint32, .varint(let bits)): self = .int(Int64(zigZag: bits & 0xFFFF_FFFF))
        case (.sint64, .varint(let bits)): self = .int(Int64(zigZag: bits))
        case (.fixed32, .fixed32(let bits)): self = .uint(UInt64(bits))
        case (.sfixed32, .fixed32(let bits)): self = .int(Int64(Int32(bitPattern: bits)))
        case (.float, .fixed32(let bits)): self = .float(Float(bitPattern: bits))
        case (.double, .fixed64(let bits)): self = .double(Double(bitPattern: bits))
        default: return nil
        }
    }

    /// Encodes a scalar. Returns nil if the value has another type or is out of range.
    func wireValue(as kind: ProtobufField.Kind) -> ProtobufWireValue? {
        switch (kind, self) {
        case (.bool, .bool(let value)): .varint(value ? 1 : 0)
        case (.int32, .int(let value)), (.enumeration, .int(let value)):
            Int32(exactly: value).map { _ in .varint(UInt64(bitPattern: value)) }
        case (.int64, .int(let value)): .varint(UInt64(bitPattern: value))
        case (.uint32, .uint(let value)): UInt32(exactly: value).map { _ in .varint(value) }
        case (.uint64, .uint(let value)): .varint(value)
        case (.sint32, .int(let value)): Int32(exactly: value).map { _ in .varint(value.zigZag) }
        case (.sint64, .int(let value)): .varint(value.zigZag)
        case (.fixed32, .uint(let value)): UInt32(exactly: value).map { .fixed32($0) }
        case (.sfixed32, .int(let value)):
            Int32(exactly: value).map { .fixed32(UInt32(bitPattern: $0)) }
        case (.fixed64, .uint(let value)): .fixed64(value)
        case (.sfixed64, .int(let value)): .fixed64(UInt64(bitPattern: value))
        case (.float, .float(let value)): .fixed32(value.bitPattern)
        case (.double, .double(let value)): .fixed64(value.bitPattern)
        case (.string, .string(let text)): .bytes(ArraySlice(text.utf8))
        case (.bytes, .bytes(let bytes)): .bytes(bytes[...])
        default: nil
        }
    }
}
