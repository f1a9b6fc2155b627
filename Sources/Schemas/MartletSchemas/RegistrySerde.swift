internal import RegistryClient
internal import SchemaFormats
internal import Serialization

/// The steps that the serdes of all formats share: selecting the writer's schema, and loading a record's schema.
struct RegistrySerde: Sendable {
    private let type: SchemaType
    private let registry: SchemaRegistryClient
    private let local: LocalSchema?
    private let selector: WriterSchemaSelector

    init(
        _ type: SchemaType, local: LocalSchema?, registry: SchemaRegistryClient,
        settings: SerializerSettings
    ) {
        self.type = type
        self.registry = registry
        self.local = local
        selector = WriterSchemaSelector(registry, settings: settings)
    }

    /// Returns a serde that reports the mismatches of `serialize` and `deserialize` as `SerializationError`.
    ///
    /// - Parameter deserialize: Receives the record and the application's schema, if the application has a schema.
    func serde<Value>(
        serialize: @escaping @Sendable (Value, WriterSchema) throws -> [UInt8],
        deserialize: @escaping @Sendable (FramedPayload, _ reader: AnySchema?) throws -> Value
    ) -> Serde<Value> {
        Serde(
            serialize: { value, context in
                let writer = try selector.writerSchema(
                    for: local, topic: context.topic, isKey: context.isKey)
                do {
                    return writer.prefix + (try serialize(value, writer))
                } catch let error as PayloadError {
                    throw SerializationError(
                        "The value does not match the schema with ID \(writer.id). \(error)")
                }
            },
            deserialize: { bytes, context in
                let name = RecordDecoder.schemaHeaderName(isKey: context.isKey)
                let record = try RecordDecoder(registry).split(
                    bytes, topic: context.topic, isKey: context.isKey,
                    schemaHeader: context.headers.last { $0.key == name }?.value)
                do {
                    return try deserialize(record, try local.map(registry.schema(for:)))
                } catch let error as PayloadError {
                    throw SerializationError(
                        "The data with the schema \(record.identifier.text) cannot be read. \(error)"
                    )
                }
            })
    }

    /// Returns the error for a schema whose format differs from this serde's format.
    func wrongFormatError(_ schema: AnySchema) -> PayloadError {
        PayloadError(
            "The schema has the type \(schema.type.rawValue), but the serde is for \(type.rawValue)."
        )
    }
}
