public import RegistryClient
public import SchemaFormats
public import Serialization

extension Serde where Value: Codable & SendableMetatype {
    /// Returns a serde that represents a `Codable` value as Avro with a schema ID, like Confluent's
    /// `KafkaAvroSerializer` and `KafkaAvroDeserializer`.
    ///
    /// ```swift
    /// let registry = SchemaRegistryClient(url: "http://localhost:8081")
    /// let orders = Serde<Order>.avro(schema: orderSchema, registry: registry)
    /// ```
    ///
    /// The first record with a schema in a topic needs a request to the registry. The producer and the consumers
    /// suspend for the request, whereas a direct call of the serde blocks its thread. The serde throws
    /// `RegistryClientError` if a schema cannot be obtained, `SerializationError` if a value or a payload does not
    /// match its schema, and `DecodingError` if the schema does not match `Value`.
    ///
    /// - Parameters:
    ///   - schema: The schema of `Value`. This schema is also the reader's schema, to which records of other versions
    ///     are resolved. With nil, the serde writes with the subject's latest version, and reads each record as
    ///     written.
    ///   - references: The registered schemas that define the other named types in `schema`.
    ///   - registry: The client with which the serde registers and fetches schemas.
    ///   - settings: The rules that select the subject and the schema ID of a written record.
    public static func avro(
        schema: String?, references: [SchemaReference] = [], registry: SchemaRegistryClient,
        settings: SerializerSettings = SerializerSettings()
    ) -> Serde {
        let local = schema.map {
            LocalSchema(SchemaDefinition(type: .avro, text: $0, references: references))
        }
        let shared = RegistrySerde(.avro, local: local, registry: registry, settings: settings)
        @Sendable func requireAvroSchema(_ schema: AnySchema) throws -> AvroSchema {
            guard case .avro(let avro) = schema else { throw shared.wrongFormatError(schema) }
            return avro
        }
        return shared.serde { value, writer in
            let own = try requireAvroSchema(writer.local ?? writer.schema)
            let payload = try own.payload(
                for: AvroMapping(schema: own).avroValue(Datum(encoding: value), as: own.root))
            guard writer.local != nil else { return payload }
            let selected = try requireAvroSchema(writer.schema)
            return try selected.payload(for: selected.value(fromPayload: payload[...], writer: own))
        } deserialize: { record, reader in
            let (writer, own) = (
                try requireAvroSchema(record.schema), try requireAvroSchema(reader ?? record.schema)
            )
            let value =
                reader == nil
                ? try writer.value(fromPayload: record.payload)
                : try own.value(fromPayload: record.payload, writer: writer)
            return try DatumDecoder(AvroMapping(schema: own).makeDatum(value, as: own.root)).decode(
                Value.self)
        }
    }
}
