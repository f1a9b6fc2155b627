internal import Bytes
internal import HTTP
internal import Model
internal import Platform
internal import Ports
internal import Synchronization
internal import TextFormats

/// The HTTP layer of the client: it builds requests, fails over between URLs, retries, and decodes errors.
final class RequestSender: Sendable {
    private static let contentType = "application/vnd.schemaregistry.v1+json"
    private static let retriableStatuses = [408, 429, 500, 502, 503, 504]
    private static let responseBytesMax = 64 << 20
    /// The maximum JSON nesting depth of a response. The limit is high because the response may be a schema.
    private static let responseDepthMax = 256

    private let configuration: RegistryClientConfiguration
    private let transport: SchemaRegistryClient.Transport
    /// The index of the URL that last responded successfully. The next request tries this URL first.
    private let preferred = Atomic(0)

    init(
        _ configuration: RegistryClientConfiguration,
        transport: @escaping SchemaRegistryClient.Transport
    ) {
        self.configuration = configuration
        self.transport = transport
    }

    func send(
        _ method: String, _ path: [String], query: [(String, String)], body: JSONValue?
    ) throws(RegistryClientError) -> JSONValue {
        let parameters = query.map { "\($0)=\(PercentEncoding.encode($1))" }.joined(separator: "&")
        let target =
            path.map { "/" + PercentEncoding.encode($0) }.joined()
            + (query.isEmpty ? "" : "?" + parameters)
        var (retries, backoff) = (0, configuration.retryBackoff)
        while true {
            do {
                return try sendToAnyURL(method, target, body: body)
            } catch {
                guard error.isRetriable, retries < configuration.retriesMax else { throw error }
            }
            backoff = min(backoff, configuration.retryBackoffMax)
            let deadline = SystemClock.monotonic() + backoff * Double.random(in: 0.5...1)
            _ = ConditionMonitor(()).wait(before: deadline) { _ in Bool?.none }
            (retries, backoff) = (retries + 1, backoff * 2)
        }
    }

    private func sendToAnyURL(
        _ method: String, _ target: String, body: JSONValue?
    ) throws(RegistryClientError) -> JSONValue {
        var failure = RegistryClientError(
            .invalidConfiguration, "No schema registry URL is configured.")
        let (first, urls) = (preferred.load(ordering: .relaxed), configuration.urls)
        for position in urls.indices.map({ (first + $0) % urls.count }) {
            do {
                let response = try performAndDecode(
                    makeHTTPRequest(method, urls[position], target, body: body), at: urls[position])
                preferred.store(position, ordering: .relaxed)
                return response
            } catch {
                guard error.isRetriable else { throw error }
                failure = error
            }
        }
        throw failure
    }

    private func makeHTTPRequest(
        _ method: String, _ url: String, _ target: String, body: JSONValue?
    )
        -> HTTPClientRequest
    {
        var request = HTTPClientRequest(
            method: method, url: (url.hasSuffix("/") ? String(url.dropLast()) : url) + target,
            headers: [HTTPHeaderField("Accept", Self.contentType + ", application/json")],
            body: body.map { SharedBytes(utf8: $0.text()) })
        if body != nil { request.headers.append(HTTPHeaderField("Content-Type", Self.contentType)) }
        if let authorization = configuration.authorization {
            request.headers.append(HTTPHeaderField("Authorization", authorization))
        }
        request.tls = configuration.tls
        request.connectTimeout = configuration.connectTimeout
        request.timeout = configuration.timeout
        request.responseBytesMax = Self.responseBytesMax
        return request
    }

    private func performAndDecode(_ request: HTTPClientRequest, at url: String)
        throws(RegistryClientError)
        -> JSONValue
    {
        let registry =
            "The schema registry at \(RegistryClientConfiguration.splitUserInfo(url[...]).url)"
        let response: HTTPClientResponse
        do {
            response = try transport(request)
        } catch {
            let permanent: RegistryClientError.Kind =
                error.kind == .responseTooLarge ? .invalidResponse : .invalidConfiguration
            throw RegistryClientError(
                error.isRetriable ? .unavailable : permanent,
                "\(registry) did not respond: \(error). Check the URL, the network and the TLS settings."
            )
        }
        let json = Result { () throws(JSONValue.ParseError) in
            try JSONValue(
                parsing: String(decoding: response.body.array, as: UTF8.self),
                options: .init(depthMax: Self.responseDepthMax))
        }
        switch json {
        case .success(let body) where response.isSuccess: return body
        case .success(let body):
            throw Self.errorFromResponse(status: response.status, body: body, from: registry)
        case .failure(let error) where response.isSuccess:
            throw RegistryClientError(
                .invalidResponse, "\(registry) sent a response that is \(error).")
        case .failure:
            throw Self.errorFromResponse(status: response.status, body: .null, from: registry)
        }
    }

    private static func errorFromResponse(status: Int, body: JSONValue, from registry: String)
        -> RegistryClientError
    {
        let code = body["error_code"]?.int32.map(Int.init) ?? status
        let message =
            body["message"]?.string ?? "\(registry) responded with the HTTP status \(status)."
        if retriableStatuses.contains(status) {
            return RegistryClientError(
                .unavailable, "\(registry) is unavailable (error \(code)): \(message)")
        }
        return RegistryClientError(
            .rejected(code: code), "\(message) (schema registry error \(code))")
    }
}
