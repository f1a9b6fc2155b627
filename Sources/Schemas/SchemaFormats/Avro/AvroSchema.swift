public import TextFormats

/// An Apache Avro schema (specification 1.12) with its references resolved.
///
/// ```swift
/// let schema = try AvroSchema(parsing: #"{"type":"array","items":"long"}"#)
/// let payload = try schema.payload(for: .array([.long(1), .long(2)]))
/// let value = try schema.value(fromPayload: payload[...])
/// ```
public struct AvroSchema: ParsedSchema {
    /// The format, which is Avro.
    public static var type: SchemaType { .avro }

    /// The type of the schema's top-level value.
    public let root: AvroTypeID
    private(set) var types: [AvroType]
    /// The size in bytes of the schema and its references.
    let textBytes: Int

    /// Parses a schema in Avro's JSON syntax. `references` define the other named types that the schema uses.
    ///
    /// - Throws: ``SchemaError`` if the text or a reference is invalid, or exceeds a limit.
    public init(
        parsing text: String, references: [ResolvedReference] = [], isNew: Bool = true
    ) throws(SchemaError) {
        var parser = AvroSchemaParser()
        var parsed: Set<String> = []
        for reference in references where parsed.insert(reference.text).inserted {
            do {
                _ = try parser.parse(reference.text, isImported: true, validatesNames: false)
            } catch {
                throw SchemaError("The reference \(reference.name) is invalid. \(error)")
            }
        }
        let firstOwnType = parser.types.count
        root = try parser.parse(text, isImported: false, validatesNames: isNew)
        types = parser.types
        textBytes = parsed.reduce(text.utf8.count) { $0 + $1.utf8.count }
        try decodeDefaults(
            validatingFrom: isNew ? firstOwnType : types.count)
    }

    /// Decodes the defaults of all fields. A default may contain any record, so all types must be complete.
    private mutating func decodeDefaults(validatingFrom first: Int)
        throws(SchemaError)
    {
        var decoder = AvroJSONDecoder(
            types: types, readsDefaults: true, budget: AvroValueBudget(schemaBytes: textBytes))
        for index in types.indices {
            guard case .record(var fields) = types[index].kind else { continue }
            for (position, field) in fields.enumerated() {
                guard let json = field.defaultJSON else { continue }
                try SchemaCancellation.throwIfCancelled()
                let before = decoder.budget.remaining
                do {
                    fields[position].defaultValue = try decoder.decodeValue(json, as: field.type)
                    fields[position].defaultCost = before - decoder.budget.remaining
                } catch {
                    guard index >= first else { continue }
                    throw SchemaError(
                        "Invalid default \(json.excerpt) for the field '\(field.name)' of \(types[index].label). "
                            + error.description)
                }
            }
            types[index].kind = .record(fields)
        }
    }

    /// Returns the type with this ID. The ID must come from this schema.
    public subscript(id: AvroTypeID) -> AvroType { types[id.index] }

    /// Returns the kind of a type. This method is cheaper than copying the whole type.
    public func kind(of id: AvroTypeID) -> AvroType.Kind { types[id.index].kind }

    // MARK: Text

    /// The text that the registry stores.
    public var canonicalText: String { AvroSchemaPrinter(types: types).text(of: root).text }

    /// The canonical text with sorted attributes.
    public var normalizedText: String {
        AvroSchemaPrinter(types: types, sortsAttributes: true).text(of: root).text
    }

    /// The canonical text with the referenced types defined inline, as a container file requires. The value is nil if
    /// that text is nested more deeply than `AvroLimits.schemaDepthMax`.
    public var selfContainedText: String? {
        let (text, isComplete) = AvroSchemaPrinter(types: types, inlinesImports: true).text(
            of: root)
        return isComplete ? text : nil
    }

    /// The full name of a named top-level type, and the keyword of any other type, as Java's `getFullName` returns it.
    public var fullName: String? { self[root].label }

    /// Returns `selfContainedText` for the format `resolved`.
    public func text(format: String) -> String? { format == "resolved" ? selfContainedText : nil }

    // MARK: Values

    /// Whether the top-level type is `bytes`, whose payloads Confluent's serializers write without a length.
    private var hasRawPayloads: Bool {
        if case .bytes = types[root.index].kind { true } else { false }
    }

    /// Appends the binary encoding of `value`. After an error, `output` ends with an incomplete value.
    ///
    /// - Throws: ``PayloadError`` if the value does not match the schema.
    public func append(_ value: AvroValue, to output: inout [UInt8]) throws(PayloadError) {
        try AvroBinaryEncoder(types: types).write(value, as: root, to: &output)
    }

    /// Returns `prefix` followed by the payload for `value`.
    ///
    /// - Throws: ``PayloadError`` if the value does not match the schema.
    public func payload(for value: AvroValue, prefix: [UInt8] = []) throws(PayloadError) -> [UInt8]
    {
        if hasRawPayloads, case .bytes(let bytes) = value { return prefix + bytes }
        var output = prefix
        try append(value, to: &output)
        return output
    }

    /// Decodes a payload that was written with this schema.
    ///
    /// - Throws: ``PayloadError`` if the payload is malformed, has trailing bytes or exceeds a limit.
    public func value(fromPayload payload: ArraySlice<UInt8>) throws(PayloadError) -> AvroValue {
        if hasRawPayloads { return .bytes(Array(payload)) }
        var decoder = AvroBinaryDecoder(types: types, bytes: payload)
        let value = try decoder.decodeValue(of: root)
        try decoder.checkInputIsConsumed()
        return value
    }

    /// Decodes a payload that was written with `writer`, and converts it to this schema by the rules of the
    /// specification's "Schema Resolution".
    ///
    /// - Throws: ``PayloadError`` if the payload does not match `writer`, or if its value cannot be converted.
    public func value(fromPayload payload: ArraySlice<UInt8>, writer: AvroSchema)
        throws(PayloadError) -> AvroValue
    {
        try decodeAndResolve(payload, writer: writer, rejectsMisreading: false)
    }

    private func decodeAndResolve(
        _ payload: ArraySlice<UInt8>, writer: AvroSchema, rejectsMisreading: Bool
    ) throws(PayloadError) -> AvroValue {
        let written = try writer.value(fromPayload: payload)
        var resolver = AvroValueResolver(
            AvroResolutionRules(reader: types, writer: writer.types), inputBytes: payload.count,
            rejectsMisreading: rejectsMisreading)
        return try resolver.resolve(written, AvroTypePair(reader: root, writer: writer.root))
    }

    /// Returns Avro's JSON encoding of `value`.
    ///
    /// - Throws: ``PayloadError`` if the value does not match the schema.
    public func json(for value: AvroValue) throws(PayloadError) -> JSONValue {
        var encoder = AvroJSONEncoder(types: types)
        return try encoder.encodeValue(value, as: root)
    }

    /// Decodes a payload as `decode(payload:)` does, but shows logical types in a human-readable form.
    package func decodeForDisplay(payload: ArraySlice<UInt8>) throws(PayloadError) -> JSONValue {
        var encoder = AvroJSONEncoder(types: types)
        encoder.displaysLogicalTypes = true
        return try encoder.encodeValue(value(fromPayload: payload), as: root)
    }

    /// Decodes Avro's JSON encoding. A missing field takes its default, and an unknown field is an error.
    ///
    /// - Throws: ``PayloadError`` if the JSON does not match the schema.
    public func value(fromJSON json: JSONValue) throws(PayloadError) -> AvroValue {
        var decoder = AvroJSONDecoder(
            types: types, readsDefaults: false,
            budget: AvroValueBudget(inputBytes: json.text().utf8.count))
        return try decoder.decodeValue(json, as: root)
    }

    // MARK: ParsedSchema

    /// Returns Avro's JSON encoding of a payload that was written with this schema.
    ///
    /// - Throws: ``PayloadError`` if the payload is malformed, has trailing bytes or exceeds a limit.
    public func decode(payload: ArraySlice<UInt8>) throws(PayloadError) -> JSONValue {
        try json(for: try value(fromPayload: payload))
    }

    /// Returns the payload for a value in Avro's JSON encoding.
    ///
    /// - Throws: ``PayloadError`` if the value does not match the schema.
    public func encode(_ value: JSONValue) throws(PayloadError) -> [UInt8] {
        try payload(for: try self.value(fromJSON: value))
    }

    /// Checks that this schema can read a payload that was written with `writer`.
    ///
    /// - Throws: ``PayloadError`` if resolution fails, if a value's decimal scale or time unit differs between the
    ///   schemas, or if bytes that are not UTF-8 would be read as a string.
    public func checkReadable(payload: ArraySlice<UInt8>, writer: AvroSchema) throws(PayloadError) {
        _ = try decodeAndResolve(payload, writer: writer, rejectsMisreading: true)
    }

    /// Returns the differences that prevent this schema from reading data that was written with `writer`, and warnings.
    public func incompatibilities(
        reading writer: AvroSchema, policy: CompatibilityPolicy = .strict
    ) -> [Incompatibility] {
        let rules = AvroResolutionRules(reader: types, writer: writer.types)
        return AvroCompatibilityChecker(
            rules, root: AvroTypePair(reader: root, writer: writer.root)
        )
        .findings()
    }
}
