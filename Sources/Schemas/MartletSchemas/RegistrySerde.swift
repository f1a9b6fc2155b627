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
        @Sendable func write(_ value: Value, with writer: WriterSchema) throws -> [UInt8] {
            do {
                return writer.prefix + (try serialize(value, writer))
            } catch let error as PayloadError {
                throw SerializationError(
                    "The value does not match the schema with ID \(writer.id). \(error)")
            }
        }
        @Sendable func read(_ record: FramedPayload, with reader: AnySchema?) throws -> Value {
            do {
                return try deserialize(record, reader)
            } catch let error as PayloadError {
                throw SerializationError(
                    "The data with the schema \(record.identifier.text) cannot be read. \(error)")
            }
        }
        let decoder = RecordDecoder(registry)
        var serde = Serde<Value>(
            serialize: { value, context in
                try write(
                    value,
                    with: selector.writerSchema(
                        for: local, topic: context.topic, isKey: context.isKey))
            },
            deserialize: { bytes, context in
                let record = try decoder.split(
                    bytes, topic: context.topic, isKey: context.isKey,
                    schemaHeader: context.schemaHeader)
                return try read(record, with: local.map(registry.schema(for:)))
            })
        serde.nonBlockingAttempts = NonBlockingAttempts(
            serialize: { value, context in
                try selector.cachedWriterSchema(
                    for: local, topic: context.topic, isKey: context.isKey
                ).map { try write(value, with: $0) }
            },
            deserialize: { bytes, context in
                let record = try decoder.splitIfCached(
                    bytes, topic: context.topic, isKey: context.isKey,
                    schemaHeader: context.schemaHeader)
                let reader = local.flatMap(registry.cachedSchema(for:))
                guard let record, local == nil || reader != nil else { return nil }
                return .some(try read(record, with: reader))
            })
        return serde
    }

    /// Returns the error for a schema whose format differs from this serde's format.
    func wrongFormatError(_ schema: AnySchema) -> PayloadError {
        PayloadError(
            "The schema has the type \(schema.type.rawValue), but the serde is for \(type.rawValue)."
        )
    }
}

extension SerializationContext {
    /// The value of the header that identifies the schema, if the record has that header.
    fileprivate var schemaHeader: [UInt8]? {
        let name = RecordDecoder.schemaHeaderName(isKey: isKey)
        return headers.last { $0.key == name }?.value
    }
}
