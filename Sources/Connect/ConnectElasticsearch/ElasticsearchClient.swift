internal import Bytes
internal import Compression
internal import ConnectAPI
internal import ConnectorKit
internal import HTTP
internal import Model
internal import Ports
internal import TextFormats

/// A blocking client of the REST API that Elasticsearch 7 and later share with OpenSearch.
struct ElasticsearchClient {
    private typealias Keys = ElasticsearchSettings

    enum IndexMappingState {
        case missing, withoutMapping, withMapping
    }

    /// The path of the Bulk API, with a filter that omits the parts of the response that the task does not read.
    private static let bulkPath =
        "_bulk?filter_path=error,items.*.status,items.*._index,items.*.error.type,items.*.error.reason"

    private let http: InterruptibleHTTPClient
    private let template: HTTPClientRequest
    private let compresses: Bool
    /// The base URLs of the nodes. The client uses the first URL, and moves that URL to the end after a failure.
    private var urls: [String]

    init(_ config: Config, context: any SinkTaskContext) throws(ConnectError) {
        do { template = try Self.requestTemplate(config) } catch { throw ConnectError([error]) }
        http = InterruptibleHTTPClient(interruption: context.interruption)
        compresses = config[Keys.compresses]
        let usesTLS =
            config[Keys.securityProtocol] == .ssl
            || config[Keys.urls].contains { $0.lowercased().hasPrefix("https://") }
        let all = config[Keys.urls].map { url in
            (url.isHTTPURL ? "" : usesTLS ? "https://" : "http://") + url
                + (url.hasSuffix("/") ? "" : "/")
        }
        // The tasks of a connector start with different nodes.
        let first = context.taskID % all.count
        urls = Array(all[first...] + all[..<first])
    }

    static func requestTemplate(_ config: Config) throws(ConfigProblem) -> HTTPClientRequest {
        var request = HTTPClientRequest(url: "")
        request.connectTimeout = config[Keys.connectTimeout]
        request.timeout = config[Keys.connectTimeout] + config[Keys.readTimeout]
        request.responseBytesMax = 64 << 20
        if !config[Keys.user].isEmpty {
            let credentials = SharedBytes(
                utf8: "\(config[Keys.user]):\(config[Keys.password].value)")
            request.headers.append(HTTPHeaderField("Authorization", "Basic \(credentials.base64)"))
        }
        guard config[Keys.securityProtocol] == .ssl else { return request }
        // Confluent's connector treats an empty store location as unset.
        let properties = config.properties(withPrefix: Keys.tlsPrefix).filter {
            !($0.key.hasSuffix(".location") && $0.value.isEmpty)
        }
        do { request.tls = try TLSSettings(reading: { properties[$0] }) } catch {
            throw ConfigProblem(
                Keys.securityProtocol.name, "An elastic.https.ssl setting is invalid. \(error)")
        }
        return request
    }

    /// Sends the bulk operations of `records`, and returns one result for each operation.
    ///
    /// Some operations use the record's topic, partition and offset as the document ID. If Elasticsearch already has a
    /// different document with that ID, this method writes the record again under a longer ID (see `withUniqueID`).
    ///
    /// - Parameter body: The concatenated `ndjsonLines` of the operations.
    mutating func write(_ operations: [BulkOperation], of records: [SinkRecord], body: String)
        throws(ConnectError) -> [BulkItemResult]
    {
        let items = try sendBulk(operations, body: body)
        var results = zip(items, operations).map { BulkItemResult($0, of: $1) }
        let existing = operations.indices.filter {
            if case .conflict = results[$0] { operations[$0].hasPositionAsID } else { false }
        }
        // Fetch the existing documents that caused the conflicts. An operation's target may be an alias or a data
        // stream, so take the name of the actual index from the bulk response.
        let documents = try fetchDocuments(
            existing.map {
                (
                    items[$0]["create"]?["_index"]?.string ?? operations[$0].target,
                    operations[$0].id ?? ""
                )
            })
        let displaced = zip(existing, documents).filter {
            $1?.text() != operations[$0].document?.text()
        }.map(\.0)
        let renamed = displaced.map { operations[$0].withUniqueID(for: records[$0]) }
        let repeated = try sendBulk(renamed, body: renamed.map(\.ndjsonLines).joined())
        for (position, index) in displaced.enumerated() {
            results[index] = BulkItemResult(repeated[position], of: renamed[position])
        }
        return results
    }

    /// Fetches the documents from Elasticsearch, and returns the JSON content (`_source`) of each document. An element
    /// is nil if the server returns no `_source` for that document.
    private mutating func fetchDocuments(_ wanted: [(index: String, id: String)])
        throws(ConnectError)
        -> [JSONValue?]
    {
        guard !wanted.isEmpty else { return [] }
        let list = wanted.map {
            JSONValue(fields: ["_index": .string($0.index), "_id": .string($0.id)])
        }
        let action = "read the documents that have the IDs of repeated records"
        switch try sendJSON("POST", JSONValue(fields: ["docs": .array(list)]), path: "_mget") {
        case .failure(let error): throw error.connectError(action: action)
        case .success(let response):
            let documents = response["docs"]?.array ?? []
            guard documents.count == wanted.count, documents.allSatisfy({ $0["error"] == nil })
            else {
                let type =
                    documents.compactMap { $0["error"]?["type"]?.string }.first
                    ?? "an incomplete response"
                throw ConnectError(
                    .retriable,
                    "The task could not \(action), because the server returned \(type.prefix(100)).",
                    remedy:
                        "Check that the user may read the index, and check the cluster's health.")
            }
            return documents.map { $0["_source"] }
        }
    }

    /// Sends a bulk request, and returns the response's item for each operation.
    private mutating func sendBulk(_ operations: [BulkOperation], body: String) throws(ConnectError)
        -> [JSONValue]
    {
        guard !operations.isEmpty else { return [] }
        var request = template
        (request.method, request.body) = ("POST", SharedBytes(utf8: body))
        request.headers.append(HTTPHeaderField("Content-Type", "application/x-ndjson"))
        if compresses {
            do { request.body = try CompressionCodec.gzip.compress(SharedBytes(utf8: body)) } catch
            {
                throw ConnectError(.failed, "The compression of a bulk request failed: \(error).")
            }
            request.headers.append(HTTPHeaderField("Content-Encoding", "gzip"))
        }
        let response: JSONValue
        switch try send(request, path: Self.bulkPath) {
        case .success(let json): response = json
        case .failure(let error): throw error.connectError(action: "send a bulk request")
        }
        guard let items = response["items"]?.array, items.count == operations.count else {
            throw ConnectError(
                .failed, "The response to a bulk request does not have a result for each record.",
                remedy: "Check that connection.url refers to Elasticsearch or OpenSearch.")
        }
        return items
    }

    mutating func fetchMappingState(of target: String) throws(ConnectError) -> IndexMappingState {
        switch try send(template, path: "\(PercentEncoding.encode(target))/_mapping") {
        case .success(let indices):
            let hasMapping = indices.members?.contains {
                $0.value["mappings"]?.members?.isEmpty == false
            }
            return hasMapping == true ? .withMapping : .withoutMapping
        case .failure(let error):
            guard error.status == 404 else {
                throw error.connectError(action: "read the mapping of \(target)")
            }
            return .missing
        }
    }

    /// Creates an index or a data stream. The call also succeeds if another task has just created the target.
    mutating func createIndexOrDataStream(_ target: String, isDataStream: Bool) throws(ConnectError)
    {
        let path = (isDataStream ? "_data_stream/" : "") + PercentEncoding.encode(target)
        guard
            case .failure(let error) = try sendJSON(
                "PUT", isDataStream ? nil : .object([]), path: path),
            error.type != "resource_already_exists_exception"
        else { return }
        var failure = error.connectError(action: "create \(target)")
        if isDataStream, error.status == 400 {
            failure.remedy = "Create an index template for data streams that matches this name."
        }
        throw failure
    }

    mutating func setMapping(_ mapping: JSONValue, of target: String) throws(ConnectError) {
        guard
            case .failure(let error) = try sendJSON(
                "PUT", mapping, path: "\(PercentEncoding.encode(target))/_mapping")
        else {
            return
        }
        var failure = error.connectError(action: "set the mapping of \(target)")
        if error.status == 400 {
            failure.remedy = "Create the mapping yourself, or set schema.ignore=true."
        }
        throw failure
    }

    private mutating func sendJSON(_ method: String, _ body: JSONValue?, path: String)
        throws(ConnectError) -> Result<
            JSONValue, ElasticsearchError
        >
    {
        var request = template
        (request.method, request.body) = (method, SharedBytes(utf8: body?.text() ?? ""))
        request.headers.append(HTTPHeaderField("Content-Type", "application/json"))
        return try send(request, path: path)
    }

    /// Returns the body of a successful response, or the server's error. Throws if there is no response.
    private mutating func send(_ unaddressed: HTTPClientRequest, path: String) throws(ConnectError)
        -> Result<JSONValue, ElasticsearchError>
    {
        var request = unaddressed
        request.url = urls[0] + path
        let response: HTTPClientResponse?
        do { response = try http.performUnlessInterrupted(request) } catch {
            urls.append(urls.removeFirst())
            // The message omits the URL, which may contain credentials.
            throw ConnectError(
                error.isRetriable ? .retriable : .failed,
                "The request to the server failed: \(error).",
                remedy: error.kind == .timedOut
                    ? "Check the server, or raise read.timeout.ms." : InterruptibleHTTPClient.remedy
            )
        }
        guard let response else { throw .interrupted }
        let body = JSONValue(bytes: response.body) ?? .null
        guard !response.isSuccess else { return .success(body) }
        let error = ElasticsearchError(status: response.status, body["error"])
        if error.isRetriable { urls.append(urls.removeFirst()) }
        return .failure(error)
    }
}
