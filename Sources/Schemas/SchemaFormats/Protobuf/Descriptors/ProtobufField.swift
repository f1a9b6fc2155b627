/// A field of a message, or an extension.
public struct ProtobufField: Sendable {
    /// The type of a field. The raw values are the same as in `FieldDescriptorProto.Type`.
    public enum Kind: Int32, Sendable {
        /// The scalar type `double`.
        case double = 1
        /// A scalar type under its name in a .proto file, a group or a message.
        case float, int64, uint64, int32, fixed64, fixed32, bool, string, group, message, bytes,
            uint32
        /// An enum, or a signed integer type under its name in a .proto file.
        case enumeration, sfixed32, sfixed64, sint32, sint64

        /// Whether a repeated field of this kind may use the packed encoding.
        var isPackable: Bool { ![.string, .bytes, .message, .group].contains(self) }
    }

    /// The keyword in front of a field's type.
    public enum Label: String, Sendable {
        /// No label, as for a plain proto3 field or a field in a oneof.
        case none = ""
        /// A label, under its keyword.
        case optional, required, repeated
    }

    /// The name of the field in the .proto file.
    public let name: String
    /// The name in the JSON encoding: the `json_name` option, or `name` in lower camel case.
    public let jsonName: String
    /// The number that identifies the field in the binary encoding.
    public let number: Int32
    /// The keyword in front of the field's type.
    public let label: Label
    /// The type of the field.
    public let kind: Kind
    /// The index of the field's oneof in `ProtobufMessage.oneofs`, or nil if it is not in one.
    public let oneof: Int?
    /// The options, including `default` and `json_name`.
    public let options: [ProtobufOption]
    let type: ProtobufTypeName?
    let extendee: ProtobufTypeName?
    let isPacked: Bool
    let isProto3: Bool

    /// The full name of the field's message or enum, or nil for a scalar. For a map, it names the entry message.
    public var typeName: String? { type?.fullName }

    /// Whether the encoding distinguishes an unset field from a field that has the default value.
    public var hasPresence: Bool {
        label != .repeated && (label != .none || oneof != nil || kind == .message)
    }

    /// The type as a .proto file would name it.
    var typeDescription: String { typeName ?? "\(kind)" }

    init(_ pair: DescriptorPair, isProto3: Bool) {
        guard let kind = pair.linked.int32Field(5).flatMap(Kind.init) else {
            preconditionFailure("libprotobuf's linker must give every field a type")
        }
        // The parser puts each optional field of proto3 in a oneof of its own.
        let isProto3Optional = pair.parsed.boolField(17) == true
        name = pair.name
        jsonName = pair.parsed.stringField(10) ?? Self.camelCase(name)
        number = pair.parsed.int32Field(3) ?? 0
        self.kind = kind
        self.isProto3 = isProto3
        oneof = isProto3Optional ? nil : pair.parsed.int32Field(9).map(Int.init)
        label =
            switch pair.linked.int32Field(4) {
            case 2: .required
            case 3: .repeated
            default: isProto3Optional || (!isProto3 && oneof == nil) ? .optional : .none
            }
        type = pair.typeName(6)
        extendee = pair.typeName(2)
        isPacked = kind.isPackable && pair.linked.messageField(8).boolField(2) ?? isProto3
        options = pair.options(8) + Self.pseudoOptions(pair.parsed, kind: kind)
    }

    /// Returns `default` and `json_name`, which the parser stores separately from the other options.
    private static func pseudoOptions(_ proto: DescriptorProto, kind: Kind) -> [ProtobufOption] {
        let defaultValue = proto.bytesFields(7).map { bytes -> ProtobufOption.Value in
            if kind == .string { return .string(Array(bytes)) }
            return kind == .bytes
                ? .string(CEscapes.decode(bytes)) : .token(String(decoding: bytes, as: UTF8.self))
        }
        return defaultValue.map { ProtobufOption(name: "default", value: $0) }
            + proto.bytesFields(10).map {
                ProtobufOption(name: "json_name", value: .string(Array($0)))
            }
    }

    static func camelCase(_ name: some StringProtocol) -> String {
        let words = String(name).split(separator: "_", omittingEmptySubsequences: false)
        return words.prefix(1).joined()
            + words.dropFirst().map { $0.prefix(1).uppercased() + $0.dropFirst() }.joined()
    }
}
