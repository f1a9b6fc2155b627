public import TextFormats

/// A valid schema with its references resolved. Each `SchemaType` has one conforming type.
///
/// Every operation takes bounded time and memory for any input, and none performs I/O. `SchemaCancellation` stops an
/// operation early.
///
/// A *payload* is the part of a record's key or value that follows the schema ID (see `SchemaFraming`). A Protobuf
/// payload starts with the message indexes.
public protocol ParsedSchema: Sendable {
    /// The format of the conforming type's schemas.
    static var type: SchemaType { get }

    /// Parses `text`.
    ///
    /// - Parameters:
    ///   - references: All direct and indirect dependencies. Each dependency comes after its own dependencies.
    ///   - isNew: True for a schema that is being registered. Stored schemas are exempt from the checks that older
    ///     registries did not make, such as the validation of Avro defaults.
    /// - Throws: ``SchemaError`` if the text or a reference is invalid, or exceeds a limit.
    init(parsing text: String, references: [ResolvedReference], isNew: Bool) throws(SchemaError)

    /// The text that the registry stores. Two schemas with equal canonical text and references have the same ID.
    var canonicalText: String { get }

    /// The text that the registry stores if normalization is enabled.
    var normalizedText: String { get }

    /// Returns the text with which a look-up compares this schema to the versions of a subject. The text omits
    /// formatting differences, because clients may reformat a schema before they look it up.
    func comparisonText(isNormalized: Bool) -> String

    /// The name for the record name strategies: the Avro full name, the first Protobuf message or the JSON title.
    var fullName: String? { get }

    /// Returns the schema in the REST API's `format`, such as `serialized`, or nil if the type has no such format.
    func text(format: String) -> String?

    /// Returns the differences that prevent this schema from reading data that was written with `writer`, and
    /// warnings. The schemas are compatible if no element has the severity `error`.
    func incompatibilities(reading writer: Self, policy: CompatibilityPolicy) -> [Incompatibility]

    /// Returns the JSON form of a payload that was written with this schema, as the console consumers print it.
    ///
    /// - Throws: ``PayloadError`` if the payload does not match the schema.
    func decode(payload: ArraySlice<UInt8>) throws(PayloadError) -> JSONValue

    /// Returns the payload for a value in the form that `decode(payload:)` returns.
    ///
    /// - Throws: ``PayloadError`` if the value does not match the schema.
    func encode(_ value: JSONValue) throws(PayloadError) -> [UInt8]

    /// Checks that this schema can read a payload that was written with `writer`.
    ///
    /// - Throws: ``PayloadError`` if this schema would reject or misread the payload.
    func checkReadable(payload: ArraySlice<UInt8>, writer: Self) throws(PayloadError)
}

extension ParsedSchema {
    /// The default implementation returns the normalized text or the canonical text.
    public func comparisonText(isNormalized: Bool) -> String {
        isNormalized ? normalizedText : canonicalText
    }
}
