public import TextFormats

/// A schema of any supported type. See `ParsedSchema` for the meaning of its properties and methods.
public enum AnySchema: Sendable {
    /// An Avro schema.
    case avro(AvroSchema)
    /// A JSON Schema.
    case json(JSONSchema)
    /// A Protobuf schema.
    case protobuf(ProtobufSchema)

    /// Parses `text` as a schema of `type`.
    ///
    /// - Throws: ``SchemaError`` if the text or a reference is invalid, or exceeds a limit.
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

    /// The format of the schema.
    public var type: SchemaType { Swift.type(of: base).type }
    /// The text that the registry stores.
    public var canonicalText: String { base.canonicalText }
    /// The text that the registry stores if normalization is enabled.
    public var normalizedText: String { base.normalizedText }
    /// The name for the record name strategies, or nil if the schema has no name.
    public var fullName: String? { base.fullName }

    /// Returns the text with which a look-up compares this schema to the versions of a subject.
    public func comparisonText(isNormalized: Bool) -> String {
        base.comparisonText(isNormalized: isNormalized)
    }

    /// Returns the schema in the REST API's `format`, such as `serialized`, or nil if the type has no such format.
    public func text(format: String) -> String? { base.text(format: format) }

    /// Returns the JSON form of a payload that was written with this schema.
    ///
    /// - Throws: ``PayloadError`` if the payload does not match the schema.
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

    /// Returns the payload for a value in the form that ``decode(payload:)`` returns.
    ///
    /// - Throws: ``PayloadError`` if the value does not match the schema.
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

    /// Checks that this schema can read a payload that was written with `writer`.
    ///
    /// - Throws: ``PayloadError`` if the schemas have different formats, or if this schema would reject or misread the
    ///   payload.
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
