public import SchemaFormats
public import TextFormats

/// A serialized record key or value, split into its schema and its payload.
public struct FramedPayload: Sendable {
    /// The ID or GUID of the schema with which the data was written.
    public let identifier: SchemaIdentifier
    /// The schema with which the payload was written.
    public let schema: AnySchema
    /// The bytes that follow the schema ID.
    public let payload: ArraySlice<UInt8>
    /// The subject whose context was used to look up the schema ID.
    public let subject: String
}

/// A key or value in the JSON form that the console consumers print.
public struct DecodedRecord: Sendable {
    /// The ID or GUID of the schema with which the data was written.
    public let identifier: SchemaIdentifier
    /// The format of the schema.
    public let type: SchemaType
    /// The decoded data.
    public let value: JSONValue
}

/// A decoder of keys and values that a schema registry serializer wrote in any of the three formats.
public struct RecordDecoder: Sendable {
    private let client: SchemaRegistryClient

    /// Creates a decoder that loads schemas with `client`.
    public init(_ client: SchemaRegistryClient) { self.client = client }

    /// Returns the name of the header that may identify the schema of a key or a value.
    public static func schemaHeaderName(isKey: Bool) -> String {
        isKey ? SchemaFraming.keyHeader : SchemaFraming.valueHeader
    }

    /// Reads the schema ID of a key or value, and loads that schema.
    ///
    /// - Parameter schemaHeader: The value of the record's last header with the name `schemaHeaderName(isKey:)`.
    /// - Throws: `invalidPayload` if the data has no schema ID, or the error from loading the schema.
    public func split(
        _ bytes: [UInt8], topic: String, isKey: Bool, schemaHeader: [UInt8]? = nil
    ) throws(RegistryClientError) -> FramedPayload {
        let (identifier, payload) = try Self.unframe(bytes, header: schemaHeader)
        let subject = SubjectNameStrategy.subject(ofTopic: topic, isKey: isKey)
        return FramedPayload(
            identifier: identifier, schema: try client.schema(identifier, subject: subject),
            payload: payload,
            subject: subject)
    }

    /// Returns the result of `split` if the record's schema is cached. This method never blocks.
    package func splitIfCached(_ bytes: [UInt8], topic: String, isKey: Bool, schemaHeader: [UInt8]?)
        throws(RegistryClientError) -> FramedPayload?
    {
        let (identifier, payload) = try Self.unframe(bytes, header: schemaHeader)
        let subject = SubjectNameStrategy.subject(ofTopic: topic, isKey: isKey)
        return client.cachedSchema(identifier, subject: subject).map {
            FramedPayload(identifier: identifier, schema: $0, payload: payload, subject: subject)
        }
    }

    private static func unframe(_ bytes: [UInt8], header: [UInt8]?) throws(RegistryClientError)
        -> (SchemaIdentifier, ArraySlice<UInt8>)
    {
        do {
            return try SchemaFraming.split(bytes, header: header)
        } catch {
            throw RegistryClientError(.invalidPayload, error.description)
        }
    }

    /// Decodes a key or value with the schema that it was written with.
    ///
    /// - Throws: `invalidPayload` if the data has no schema ID or does not match its schema, or the error from loading
    ///   the schema.
    public func decode(
        _ bytes: [UInt8], topic: String, isKey: Bool, schemaHeader: [UInt8]? = nil
    ) throws(RegistryClientError) -> DecodedRecord {
        let framed = try split(bytes, topic: topic, isKey: isKey, schemaHeader: schemaHeader)
        do {
            let value = try framed.schema.decode(payload: framed.payload)
            return DecodedRecord(
                identifier: framed.identifier, type: framed.schema.type, value: value)
        } catch {
            throw RegistryClientError(
                .invalidPayload,
                "The data does not match the schema \(framed.identifier.text). \(error)")
        }
    }
}
