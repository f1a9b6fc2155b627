public import TextFormats

/// A schema of any supported type. See `ParsedSchema` for the meaning of its properties and methods.
public enum AnySchema: Sendable {
    case avro(AvroSchema)
    case json(JSONSchema)
    case protobuf(ProtobufSchema)

    /// Parses `text` as a schema of `type`.
    public init(
        _ type: SchemaType, parsing text: String, references: [ResolvedReference] = [],
        isNew: Bool = true
    ) throws(SchemaError) {
        self =
            switch type {
            case .avro: .avro(try AvroSchema(parsing: text, references: references, isNew: isNew))
            case .json: .json(try JSONSchema(parsing: text, references: references, isNew: isNew))
            case .protobuf:
                .protobuf(try ProtobufSchema(parsing: text, references: references, isNew: isNew))
            }
    }

    private var base: any ParsedSchema {
        switch self {
        case .avro(let schema): schema
        case .json(let schema): schema
        case .protobuf(let schema): schema
        }
    }

    public var type: SchemaType { Swift.type(of: base).type }
    public var canonicalText: String { base.canonicalText }
    public var normalizedText: String { base.normalizedText }
    public var fullName: String? { base.fullName }

    public func comparisonText(isNormalized: Bool) -> String {
        base.comparisonText(isNormalized: isNormalized)
    }

    public func text(format: String) -> String? { base.text(format: format) }

    public func decode(payload: ArraySlice<UInt8>) throws(PayloadError) -> JSONValue {
        try base.decode(payload: payload)
    }

    /// Decodes a payload for a person to read. Decimals appear as numbers, and dates and times in ISO 8601 format.
    package func decodeForDisplay(payload: ArraySlice<UInt8>) throws(PayloadError) -> JSONValue {
        switch self {
        case .avro(let schema): try schema.decodeForDisplay(payload: payload)
        case .json(let schema): try schema.decode(payload: payload)
        case .protobuf(let schema): try schema.decode(payload: payload, displaysDecimals: true)
        }
    }

    public func encode(_ value: JSONValue) throws(PayloadError) -> [UInt8] {
        try base.encode(value)
    }

    /// Returns the reasons why this schema cannot read data of `writer`. Schemas of different types are always
    /// incompatible.
    public func incompatibilities(reading writer: AnySchema, policy: CompatibilityPolicy = .strict)
        -> [Incompatibility]
    {
        switch (self, writer) {
        case (.avro(let reader), .avro(let writer)):
            reader.incompatibilities(reading: writer, policy: policy)
        case (.json(let reader), .json(let writer)):
            reader.incompatibilities(reading: writer, policy: policy)
        case (.protobuf(let reader), .protobuf(let writer)):
            reader.incompatibilities(reading: writer, policy: policy)
        default:
            [
                Incompatibility(
                    kind: "SCHEMA_TYPE_CHANGED", path: "/",
                    description:
                        "Incompatible because of different schema type: the writer's schema is "
                        + "\(writer.type.rawValue), and the reader's is \(type.rawValue).",
                    suggestion: "Register the schema under a new subject.")
            ]
        }
    }

    public func checkReadable(payload: ArraySlice<UInt8>, writer: AnySchema) throws(PayloadError) {
        switch (self, writer) {
        case (.avro(let reader), .avro(let writer)):
            try reader.checkReadable(payload: payload, writer: writer)
        case (.json(let reader), .json(let writer)):
            try reader.checkReadable(payload: payload, writer: writer)
        case (.protobuf(let reader), .protobuf(let writer)):
            try reader.checkReadable(payload: payload, writer: writer)
        default:
            throw PayloadError(
                "The record was written with a schema of type \(writer.type.rawValue), "
                    + "but the reader's schema has the type \(type.rawValue)."
            )
        }
    }
}
