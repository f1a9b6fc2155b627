public import RegistryClient
public import SchemaFormats
public import Serialization

extension Serde where Value: Codable & SendableMetatype {
    /// Returns a serde that represents a `Codable` value as JSON with a schema ID, like Confluent's
    /// `KafkaJsonSchemaSerializer` and `KafkaJsonSchemaDeserializer`. The JSON encoding is the same as for
    /// `Serde.json(_:)`. By default, a `Date` has the format `date-time`, a `UUID` has the format `uuid`, a `Decimal`
    /// is a number, and `Data` has the content encoding `base64`.
    ///
    /// The first record with a schema in a topic needs a request to the registry. The producer and the consumers
    /// suspend for the request, whereas a direct call of the serde blocks its thread. The serde throws
    /// `RegistryClientError` if a schema cannot be obtained, `SerializationError` if validation fails, and
    /// `DecodingError` if the JSON does not match `Value`.
    ///
    /// - Parameters:
    ///   - schema: The JSON Schema of `Value`. With nil, the serde writes with the subject's latest version.
    ///   - references: The registered schemas to which `schema` refers with `$ref`.
    ///   - validates: Whether the serde validates each value that it writes against the schema that it writes with, and
    ///     each value that it reads against `schema`, or against the record's schema if `schema` is nil.
    ///   - options: The representations of dates, data, member names, non-finite numbers and dictionaries.
    ///   - registry: The client with which the serde registers and fetches schemas.
    ///   - settings: The rules that select the subject and the schema ID of a written record.
    public static func jsonSchema(
        schema: String?, references: [SchemaReference] = [], validates: Bool = true,
        options: JSONOptions = JSONOptions(), registry: SchemaRegistryClient,
        settings: SerializerSettings = SerializerSettings()
    ) -> Serde {
        let local = schema.map {
            LocalSchema(SchemaDefinition(type: .json, text: $0, references: references))
        }
        let shared = RegistrySerde(.json, local: local, registry: registry, settings: settings)
        // The plain JSON serde does not use its context.
        let (json, context) = (Serde.json(options), SerializationContext(topic: "", isKey: false))
        return shared.serde { value, writer in
            guard writer.schema.type == .json else { throw shared.wrongFormatError(writer.schema) }
            let payload = try json.serialize(value, context: context)
            if validates {
                try writer.schema.checkReadable(payload: payload[...], writer: writer.schema)
            }
            return payload
        } deserialize: { record, reader in
            guard record.schema.type == .json else { throw shared.wrongFormatError(record.schema) }
            if validates {
                try (reader ?? record.schema).checkReadable(
                    payload: record.payload, writer: record.schema)
            }
            return try json.deserialize(Array(record.payload), context: context)
        }
    }
}
