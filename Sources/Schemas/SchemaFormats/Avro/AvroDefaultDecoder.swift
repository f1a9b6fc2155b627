public import TextFormats

/// A decoder of JSON in the notation of Avro field defaults, in which a union value does not name its branch.
///
/// All values that one decoder returns share the limit `AvroLimits.defaultValuesMax`.
public struct AvroDefaultDecoder {
    private var decoder: AvroJSONDecoder

    /// Creates a decoder for the types of `schema`.
    public init(_ schema: AvroSchema) {
        decoder = AvroJSONDecoder(
            types: schema.types, readsDefaults: true,
            budget: AvroValueBudget(schemaBytes: schema.textBytes))
    }

    /// Decodes a value of one of the schema's types.
    ///
    /// - Throws: ``PayloadError`` if the JSON does not match the type, or if the decoded values exceed the schema's
    ///   size limit.
    public mutating func value(_ json: JSONValue, as id: AvroTypeID) throws(PayloadError)
        -> AvroValue
    {
        return try decoder.decodeValue(json, as: id)
    }
}
