public import SchemaFormats

/// The registered schema with which a serializer writes a record.
public struct WriterSchema: Sendable {
    /// The ID of the schema in the registry.
    public let id: Int32
    /// The parsed schema.
    public let schema: AnySchema
    /// The application's own schema if the serializer writes with a different schema, and nil otherwise.
    public let local: AnySchema?
    /// The bytes that precede the payload.
    public let prefix: [UInt8]
}

/// The format-independent part of a serializer, which determines the subject and registers or fetches the schema. The
/// selector is thread-safe. It blocks the caller only when a schema is first used for a topic.
public final class WriterSchemaSelector: Sendable {
    private struct Key: Hashable {
        let local: LocalSchema?
        let topic: String
        let isKey: Bool
    }

    private let client: SchemaRegistryClient
    private let settings: SerializerSettings
    private let selected: BoundedCache<Key, WriterSchema>

    /// Creates a selector that sends its requests with `client`.
    public init(_ client: SchemaRegistryClient, settings: SerializerSettings) {
        self.client = client
        self.settings = settings
        selected = BoundedCache(capacity: client.cacheCapacity)
    }

    /// Returns the result of `writerSchema(for:topic:isKey:)` if the result is cached. This method never blocks.
    package func cachedWriterSchema(for local: LocalSchema?, topic: String, isKey: Bool)
        -> WriterSchema?
    {
        selected[Key(local: local, topic: topic, isKey: isKey)]
    }

    /// Returns the schema with which to write a key or value.
    ///
    /// - Parameter local: The application's schema. The result has the same format. If `local` is nil, the result is
    ///   the latest version of the subject, unless the settings select an ID.
    /// - Throws: ``RegistryClientError`` if a request fails, or with the kind `invalidSchema` if the selected schema
    ///   cannot be used for the application's schema.
    public func writerSchema(
        for local: LocalSchema?, topic: String, isKey: Bool
    ) throws(RegistryClientError) -> WriterSchema {
        let key = Key(local: local, topic: topic, isKey: isKey)
        if let schema = selected[key] { return schema }
        let parsed = try local.map(client.schema(for:))
        let subject = try settings.subjectNameStrategy.subject(
            topic: topic, isKey: isKey, recordName: local?.recordName ?? parsed?.fullName)
        do {
            let (id, isLocal) = try selectSchemaID(local?.definition, subject: subject)
            let schema: AnySchema
            if isLocal, let parsed {
                schema = parsed
            } else {
                schema = try client.schema(.id(id), subject: subject)
                if let parsed { try checkSelectedSchema(schema, id: id, reads: parsed) }
            }
            let writer = WriterSchema(
                id: id, schema: schema, local: isLocal ? nil : parsed,
                prefix: SchemaFraming.prefix(.id(id)))
            selected.insert(
                writer, for: key, bytes: local?.definition.text.utf8.count ?? 0,
                lifetime: isLocal ? nil : settings.latestLifetime)
            return writer
        } catch {
            throw RegistryClientError(
                error.kind, "The schema for the subject \(subject) cannot be used. \(error)")
        }
    }

    /// Returns the schema ID to write with. `isLocal` is true if the ID identifies the application's own schema.
    private func selectSchemaID(
        _ definition: SchemaDefinition?, subject: String
    ) throws(RegistryClientError) -> (id: Int32, isLocal: Bool) {
        switch (settings.selection, definition) {
        case (.id(let id), _): (id, false)
        case (.latest, _), (_, nil): (try client.version(of: subject).id, false)
        case (.register, let definition?):
            (
                try client.register(definition, subject: subject, normalize: settings.normalizes),
                true
            )
        case (.lookUp, let definition?):
            (
                try client.lookUp(definition, subject: subject, normalize: settings.normalizes).id,
                true
            )
        }
    }

    private func checkSelectedSchema(_ schema: AnySchema, id: Int32, reads local: AnySchema)
        throws(RegistryClientError)
    {
        guard schema.type == local.type else {
            throw RegistryClientError(
                .invalidSchema,
                "The schema \(id) has the type \(schema.type.rawValue), "
                    + "but the application's schema has the type \(local.type.rawValue)."
            )
        }
        guard settings.requiresCompatibility,
            let problem = schema.incompatibilities(reading: local, policy: .strict).first(where: {
                $0.severity == .error
            })
        else { return }
        let setting = settings.selection == .latest ? "latest" : "id"
        throw RegistryClientError(
            .invalidSchema,
            "The schema \(id) cannot read the application's schema. \(problem.description) "
                + "Update the application, or set \(setting).compatibility.strict=false.")
    }
}
