internal import Bytes
internal import HTTPClient
internal import Model
internal import Platform
internal import Ports
internal import Records
internal import RegistryClient
internal import SchemaFormats
internal import Synchronization
internal import TextFormats

/// A schema registry client that acts on behalf of one console user. Its blocking calls run on worker threads.
final class RegistryConnection: Sendable {
    private static let workers = BoundedWorkerPool(
        name: "console-schemas", threadsMax: 2, pendingMax: 64)

    private let client: SchemaRegistryClient

    /// Creates a client. `authorization` is called for each request, because an access token changes during a session.
    init(url: String, tls: TLSSettings, authorization: @escaping @Sendable () -> String?) {
        var configuration = RegistryClientConfiguration(urls: [url])
        configuration.tls = tls
        (configuration.connectTimeout, configuration.timeout) = (.seconds(2), .seconds(5))
        (configuration.retriesMax, configuration.cacheCapacity) = (0, 100)
        let http = CurlHTTPClient()
        client = SchemaRegistryClient(configuration) { anonymous throws(HTTPClientError) in
            var request = anonymous
            if let value = authorization() {
                request.headers.append(HTTPHeaderField("Authorization", value))
            }
            return try http.perform(request)
        }
    }

    /// Runs a blocking call of the registry client on a worker thread.
    func call<Output: Sendable>(
        _ body: @escaping @Sendable (SchemaRegistryClient) throws(RegistryClientError) -> Output
    ) async throws(APIError) -> Output {
        let result: Result<Output, RegistryClientError>? = await withCheckedContinuation {
            [client] continuation in
            let isAccepted = Self.workers.submit {
                continuation.resume(
                    returning: Result { () throws(RegistryClientError) in try body(client) })
            }
            if !isAccepted { continuation.resume(returning: nil) }
        }
        switch result {
        case .success(let output): return output
        case .failure(let error): throw APIError(Self.apiErrorCode(of: error), error.description)
        case nil:
            throw APIError(.unavailable, "Too many requests are waiting for the schema registry.")
        }
    }

    private static func apiErrorCode(of error: RegistryClientError) -> APIError.Code {
        guard let code = error.errorCode else { return .unavailable }
        // The registry's error codes start with the HTTP status, as in 40401.
        switch String(code).prefix(3) {
        case "401", "403": return .forbidden
        case "404": return .notFound
        case "409": return .conflict
        case "400", "422": return .invalidRequest
        default: return .unavailable
        }
    }

    /// Encodes JSON text with the latest schema of `subject`.
    func encode(_ text: String, subject: String) async throws(APIError) -> SharedBytes {
        let (id, schema) = try await call { client throws(RegistryClientError) in
            let id = SchemaIdentifier.id(try client.version(of: subject).id)
            return (id, try client.schema(id, subject: subject))
        }
        do {
            return SharedBytes(
                SchemaFraming.prefix(id) + (try schema.encode(try JSONValue(parsing: text))))
        } catch {
            throw APIError(
                .invalidRequest, "The data does not match the schema of \(subject): \(error)")
        }
    }

    /// Returns the decoder for one read of a topic.
    func schemaDecoder(topic: Identifier, for query: RecordQuery) -> SchemaDecoding {
        let decoder = TopicSchemaDecoder(registry: self, topic: topic, query: query)
        return { await decoder.decode($0, isKey: $1, headers: $2) }
    }
}

/// A decoder that uses registered schemas for the records of one read. The number of registry look-ups is limited,
/// because arbitrary binary data can look like a schema ID.
@RecordScanActor private final class TopicSchemaDecoder {
    private static let failuresMax = 10
    private static let lookUpsMax = 200

    private let registry: RegistryConnection
    private let topic: Identifier
    private let query: RecordQuery
    private var schemas: [SchemaIdentifier: Result<AnySchema, APIError>] = [:]
    private var failureCount = 0
    private var lastFailure: APIError?

    nonisolated init(registry: RegistryConnection, topic: Identifier, query: RecordQuery) {
        (self.registry, self.topic, self.query) = (registry, topic, query)
    }

    func decode(_ data: SharedBytes, isKey: Bool, headers: [RecordHeader]) async -> DecodedData? {
        let name = SharedBytes(utf8: isKey ? SchemaFraming.keyHeader : SchemaFraming.valueHeader)
        let header = headers.last { $0.key == name }?.value
        guard
            header != nil || (data.count >= 5 && data[0] == 0) || (data.count >= 17 && data[0] == 1)
        else {
            return nil
        }
        let limits = query.limits
        guard data.count <= limits.encodedBytes else {
            return .failure(
                "The data is too large to decode. The limit is \(RecordLimits.sizeText(limits.encodedBytes))."
            )
        }
        do {
            let (identifier, payload) = try SchemaFraming.split(data.array, header: header?.array)
            let schema = try await lookUpSchema(
                identifier, subject: "\(topic)-\(isKey ? "key" : "value")"
            ).get()
            var id: Int32?
            if case .id(let number) = identifier { id = number }
            guard let text = try decodeToJSON(of: payload, schema),
                text.utf8.count <= limits.decodedBytes
            else {
                return .failure(
                    "The decoded value is too large. The limit is \(RecordLimits.sizeText(limits.decodedBytes))."
                )
            }
            return .json(
                text, schemaID: id, schemaType: schema.type.rawValue, name: schema.fullName)
        } catch {
            return .failure(APIError(error).message)
        }
    }

    /// Decodes a payload to JSON text. Returns nil if the decoded value would use too much memory. Even a payload of a
    /// few bytes can expand to a huge value.
    private func decodeToJSON(of payload: ArraySlice<UInt8>, _ schema: AnySchema)
        throws(PayloadError)
        -> String?
    {
        let remainingChecks = Atomic(query.limits.decodingSteps / SchemaCancellation.stepsPerCheck)
        let result = SchemaCancellation.withCheck({ [query] in
            remainingChecks.subtract(1, ordering: .relaxed).newValue < 0 || query.isCancelled()
        }) {
            Result { () throws(PayloadError) in try schema.decodeForDisplay(payload: payload) }
        }
        guard remainingChecks.load(ordering: .relaxed) >= 0 else { return nil }
        let value = try result.get()
        return Self.stringBytes(in: value) <= query.limits.decodedBytes ? value.text() : nil
    }

    /// Returns the total size of the names and strings in a value. The value stores a repeated name only once, but its
    /// JSON text contains every repetition.
    private static func stringBytes(in value: JSONValue) -> Int {
        if let members = value.members {
            return members.reduce(0) { $0 + $1.name.utf8.count + stringBytes(in: $1.value) }
        }
        return value.array?.reduce(0) { $0 + stringBytes(in: $1) } ?? value.string?.utf8.count ?? 0
    }

    private func lookUpSchema(_ identifier: SchemaIdentifier, subject: String) async -> Result<
        AnySchema, APIError
    > {
        if let known = schemas[identifier] { return known }
        if let lastFailure, lastFailure.code == .unavailable { return .failure(lastFailure) }
        guard failureCount < Self.failuresMax, schemas.count < Self.lookUpsMax else {
            return .failure(
                APIError(.rateLimited, "The records use too many schemas. Request fewer records."))
        }
        do {
            let schema = try await registry.call { client throws(RegistryClientError) in
                try client.schema(identifier, subject: subject)
            }
            schemas[identifier] = .success(schema)
            return .success(schema)
        } catch {
            (schemas[identifier], lastFailure) = (.failure(error), error)
            failureCount += 1
            return .failure(error)
        }
    }
}
