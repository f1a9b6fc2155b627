internal import HTTPClient
public import Ports
public import SchemaFormats
public import TextFormats

/// A client of the REST API of Confluent's Schema Registry, which Martlet's registry also implements.
///
/// The client is thread-safe. Every method blocks the calling thread until the registry has responded or all retries
/// have failed, unless the result is cached. The methods throw `RegistryClientError`: `rejected` if the registry
/// responds with an error, `unavailable` if no instance responds, and `invalidSchema` if a schema cannot be parsed.
public final class SchemaRegistryClient: Sendable {
    /// A function that performs one HTTP request and blocks until it is complete.
    public typealias Transport =
        @Sendable (HTTPClientRequest) throws(HTTPClientError) -> HTTPClientResponse

    /// How long the client caches the failure to load a schema ID. Without this cache, every record with an invalid ID
    /// would cause a request.
    private static let failureLifetime = Duration.seconds(1)

    private struct SchemaKey: Hashable {
        let identifier: SchemaIdentifier
        let subject: String?
    }

    let cacheCapacity: Int
    private let sender: RequestSender
    private let schemas: BoundedCache<SchemaKey, AnySchema>
    private let localSchemas: BoundedCache<LocalSchema, AnySchema>
    private let failures: BoundedCache<SchemaKey, RegistryClientError>

    /// Creates a client. The client does not connect until the first request.
    ///
    /// - Parameter transport: The function that sends HTTP requests. Pass the same function to several clients to share
    ///   connections. By default, the client opens its own connections.
    public init(_ configuration: RegistryClientConfiguration, transport: Transport? = nil) {
        let http = CurlHTTPClient()
        let own: Transport = { request throws(HTTPClientError) in try http.perform(request) }
        sender = RequestSender(configuration, transport: transport ?? own)
        cacheCapacity = configuration.cacheCapacity
        schemas = BoundedCache(capacity: cacheCapacity)
        localSchemas = BoundedCache(capacity: cacheCapacity)
        failures = BoundedCache(capacity: cacheCapacity)
    }

    /// Creates a client of the registry at `url`, with the default configuration.
    public convenience init(url: String) { self.init(RegistryClientConfiguration(urls: [url])) }

    /// Sends a request to any endpoint and returns the body of a successful response.
    ///
    /// - Parameter path: The segments of the path, which this method percent-encodes.
    /// - Throws: ``RegistryClientError`` if the request fails.
    public func request(
        _ method: String, _ path: [String], query: [(String, String)] = [], body: JSONValue? = nil
    ) throws(RegistryClientError) -> JSONValue {
        try sender.send(method, path, query: query, body: body)
    }

    private func booleanQueryParameter(_ name: String, _ isSet: Bool) -> [(String, String)] {
        isSet ? [(name, "true")] : []
    }

    // MARK: Subjects

    /// Returns the names of all subjects.
    ///
    /// - Throws: ``RegistryClientError`` if the request fails.
    public func subjects(includingDeleted: Bool = false) throws(RegistryClientError) -> [String] {
        try request("GET", ["subjects"], query: booleanQueryParameter("deleted", includingDeleted))
            .list(
                of: "subjects", \.string)
    }

    /// Returns the version numbers of a subject in ascending order.
    ///
    /// - Throws: ``RegistryClientError`` if the request fails. The error code is 40401 for an unknown subject.
    public func versions(of subject: String, includingDeleted: Bool = false)
        throws(RegistryClientError) -> [Int32]
    {
        try request(
            "GET", ["subjects", subject, "versions"],
            query: booleanQueryParameter("deleted", includingDeleted)
        )
        .list(of: "versions", \.int32)
    }

    /// Returns one version of a subject. The version -1 is the latest.
    ///
    /// - Throws: ``RegistryClientError`` if the request fails. The error code is 40401 for an unknown subject, and
    ///   40402 for an unknown version.
    public func version(
        _ version: Int32 = -1, of subject: String, includingDeleted: Bool = false
    ) throws(RegistryClientError) -> RegisteredSchema {
        let path = ["subjects", subject, "versions", version == -1 ? "latest" : "\(version)"]
        return try RegisteredSchema(
            response: request(
                "GET", path, query: booleanQueryParameter("deleted", includingDeleted)))
    }

    /// Registers a schema under a subject, unless it is already registered there, and returns its ID.
    ///
    /// - Throws: ``RegistryClientError`` if the request fails. The error code is 409 for an incompatible schema, and
    ///   42201 for an invalid schema.
    @discardableResult
    public func register(
        _ definition: SchemaDefinition, subject: String, normalize: Bool = false
    ) throws(RegistryClientError) -> Int32 {
        try request(
            "POST", ["subjects", subject, "versions"],
            query: booleanQueryParameter("normalize", normalize),
            body: definition.requestBody
        ).int32("id")
    }

    /// Returns the version of a subject that has this schema.
    ///
    /// - Throws: ``RegistryClientError`` if the request fails. The error code is 40403 if no version has the schema.
    public func lookUp(
        _ definition: SchemaDefinition, subject: String, normalize: Bool = false
    ) throws(RegistryClientError) -> RegisteredSchema {
        try RegisteredSchema(
            response: request(
                "POST", ["subjects", subject], query: booleanQueryParameter("normalize", normalize),
                body: definition.requestBody))
    }

    /// Checks a schema's compatibility with one version of a subject (-1 is the latest). If `version` is nil, the
    /// registry checks the same versions as for a registration.
    ///
    /// - Throws: ``RegistryClientError`` if the request fails. An incompatible schema is not an error.
    public func checkCompatibility(
        _ definition: SchemaDefinition, subject: String, version: Int32? = nil
    ) throws(RegistryClientError) -> (isCompatible: Bool, messages: [String]) {
        let path = ["compatibility", "subjects", subject, "versions"]
        let response = try request(
            "POST", path + (version.map { [$0 == -1 ? "latest" : "\($0)"] } ?? []),
            query: booleanQueryParameter("verbose", true),
            body: definition.requestBody)
        guard let isCompatible = response["is_compatible"]?.bool else {
            throw .missingMember("is_compatible")
        }
        return (isCompatible, response["messages"]?.array?.compactMap(\.string) ?? [])
    }

    /// Returns the compatibility level that applies to a subject, or the global level if `subject` is nil.
    ///
    /// - Throws: ``RegistryClientError`` if the request fails.
    public func compatibilityLevel(of subject: String?) throws(RegistryClientError) -> String {
        try request(
            "GET", ["config"] + (subject.map { [$0] } ?? []),
            query: booleanQueryParameter("defaultToGlobal", subject != nil)
        )
        .string("compatibilityLevel")
    }

    // MARK: Schemas

    /// Fetches the schema with an ID or a GUID.
    ///
    /// - Parameter subject: The subject of the record, which selects the context of an ID.
    /// - Throws: ``RegistryClientError`` if the request fails. The error code is 40403 for an unknown schema.
    public func definition(
        _ identifier: SchemaIdentifier, subject: String? = nil
    ) throws(RegistryClientError) -> SchemaDefinition {
        switch identifier {
        case .id(let id):
            let query = subject.map { [("subject", $0)] } ?? []
            return try SchemaDefinition(
                response: request("GET", ["schemas", "ids", "\(id)"], query: query))
        case .guid:
            return try SchemaDefinition(
                response: request("GET", ["schemas", "guids", identifier.text]))
        }
    }

    /// Returns the parsed schema with an ID or a GUID. Only the first call for a schema sends requests.
    ///
    /// - Throws: ``RegistryClientError`` if a request fails, or with the kind `invalidSchema` if the schema cannot be
    ///   parsed.
    public func schema(_ identifier: SchemaIdentifier, subject: String? = nil)
        throws(RegistryClientError) -> AnySchema
    {
        let key = SchemaKey(identifier: identifier, subject: subject)
        if let schema = schemas[key] { return schema }
        if let failure = failures[key] { throw failure }
        do {
            let (schema, bytes) = try parseWithReferences(
                definition(identifier, subject: subject), subject: subject, isNew: false)
            schemas.insert(schema, for: key, bytes: bytes)
            return schema
        } catch {
            let failure = RegistryClientError(
                error.kind, "The schema \(identifier.text) could not be loaded. \(error)")
            if !failure.isRetriable {
                failures.insert(
                    failure, for: key, bytes: failure.description.utf8.count,
                    lifetime: Self.failureLifetime)
            }
            throw failure
        }
    }

    /// Fetches the references of a schema and parses it.
    ///
    /// - Parameters:
    ///   - subject: The subject of the schema. The subject's context also applies to the references.
    ///   - isNew: Whether to apply the stricter checks for a schema that is being registered.
    /// - Throws: ``RegistryClientError`` if a request fails, or with the kind `invalidSchema` if the schema cannot be
    ///   parsed.
    public func parse(
        _ definition: SchemaDefinition, subject: String? = nil, isNew: Bool = false
    ) throws(RegistryClientError) -> AnySchema {
        try parseWithReferences(definition, subject: subject, isNew: isNew).schema
    }

    /// Returns the parsed form of an application's schema. Only the first call fetches its references.
    ///
    /// - Throws: ``RegistryClientError`` if a request fails, or with the kind `invalidSchema` if the schema cannot be
    ///   parsed.
    public func schema(for local: LocalSchema) throws(RegistryClientError) -> AnySchema {
        if let schema = localSchemas[local] { return schema }
        let (schema, bytes) = try parseWithReferences(local.definition, subject: nil, isNew: false)
        localSchemas.insert(schema, for: local, bytes: bytes)
        return schema
    }

    /// Returns the result of `schema(_:subject:)` if the schema is cached. This method never blocks.
    func cachedSchema(_ identifier: SchemaIdentifier, subject: String?) -> AnySchema? {
        schemas[SchemaKey(identifier: identifier, subject: subject)]
    }

    /// Returns the result of `schema(for:)` if the schema is cached. This method never blocks.
    package func cachedSchema(for local: LocalSchema) -> AnySchema? { localSchemas[local] }

    /// Returns the parsed schema, and the total size of its text and the texts of its references.
    private func parseWithReferences(
        _ definition: SchemaDefinition, subject: String?, isNew: Bool
    ) throws(RegistryClientError) -> (schema: AnySchema, bytes: Int) {
        var resolver = ReferenceResolver { subject, number throws(RegistryClientError) in
            try self.version(number, of: subject, includingDeleted: number != -1).definition
        }
        try resolver.resolve(definition.references, of: subject)
        let references = resolver.resolved
        do {
            let schema = try AnySchema(
                definition.type, parsing: definition.text, references: references, isNew: isNew)
            return (
                schema, references.reduce(definition.text.utf8.count) { $0 + $1.text.utf8.count }
            )
        } catch {
            throw RegistryClientError(.invalidSchema, error.description)
        }
    }
}
