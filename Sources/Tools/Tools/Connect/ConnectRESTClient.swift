internal import Bytes
internal import ClientSetup
internal import Configuration
internal import ConnectCore
internal import HTTP
internal import HTTPClient
internal import Model
internal import Platform
internal import Ports
internal import TextFormats
internal import ToolKit

/// A client of a Connect worker's REST API.
struct ConnectRESTClient {
    static let urlVariable = "MARTLET_CONNECT_URL"
    static let userVariable = "MARTLET_CONNECT_USER"
    static let defaultURL = "http://127.0.0.1:8083"
    /// The maximum number of attempts to send a request while the worker is starting or rebalancing.
    private static let attemptsMax = 6

    private let http = CurlHTTPClient(concurrencyMax: 1)
    let url: String
    private let tls: TLSSettings
    private let timeout: Duration
    private var headers = [HTTPHeaderField("Content-Type", "application/json")]

    /// - Parameter operand: A URL from the command line, which takes precedence over `--url`.
    init(_ arguments: Arguments, url operand: String? = nil, on host: ToolContext)
        throws(ToolFailure)
    {
        let given =
            operand ?? arguments.value("url") ?? HostProcess.environment[Self.urlVariable]
            ?? Self.defaultURL
        guard !given.contains("@") else {
            throw .usage("The URL must not contain credentials. Use --user.")
        }
        url =
            (given.contains("://") ? "" : "http://")
            + (given.hasSuffix("/") ? String(given.dropLast()) : given)
        // A worker gives up on a request after 90 seconds. The client waits longer, because the worker's error is more
        // useful than a timeout.
        timeout = .milliseconds(
            try arguments.number("timeout-ms", in: 1...Int64(Int32.max)) ?? 100_000)
        let properties = try Self.properties(inFile: arguments.value("rest-config"), on: host)
        do { tls = try TLSSettings { properties[$0] } } catch { throw .failed(error.description) }
        let user =
            arguments.value("user") ?? properties["basic.auth.user.info"]
            ?? HostProcess.environment[Self.userVariable]
        guard let user else { return }
        guard user.contains(":") else {
            throw .usage("The credentials must have the form user:password.")
        }
        headers.append(HTTPHeaderField("Authorization", "Basic " + SharedBytes(utf8: user).base64))
    }

    private static func properties(inFile path: String?, on host: ToolContext) throws(ToolFailure)
        -> Properties
    {
        guard let path else { return Properties() }
        let properties = try host.properties(ofFile: path)
        do { return try ConfigVariableResolver.resolve(properties) } catch {
            throw .failed("\(path): \(error)")
        }
    }

    /// Sends a request, and returns the body of a successful response, or `null` if it is empty.
    @discardableResult
    func send(_ method: String, _ path: [String], query: String = "", body: JSONValue? = nil)
        async throws(ToolFailure) -> JSONValue
    {
        try document(in: try await exchange(method, path, query: query, body: body))
    }

    /// Returns a resource, or nil if it does not exist.
    func find(_ path: [String]) async throws(ToolFailure) -> JSONValue? {
        let response = try await exchange("GET", path, query: "", body: nil)
        return response.status == 404 ? nil : try document(in: response)
    }

    private func exchange(_ method: String, _ path: [String], query: String, body: JSONValue?)
        async throws(ToolFailure) -> HTTPClientResponse
    {
        let target =
            path.map(PercentEncoding.encode).joined(separator: "/")
            + (query.isEmpty ? "" : "?" + query)
        var request = HTTPClientRequest(
            method: method, url: "\(url)/\(target)", headers: headers, body: body?.bytes)
        (request.tls, request.timeout) = (tls, timeout)
        var attempt = 1
        while true {
            let result = await withCheckedContinuation { continuation in
                http.send(request) { continuation.resume(returning: $0) }
            }
            switch result {
            case .failure(let error):
                let remedy =
                    error.kind == .insecure
                    ? "Check the ssl.* settings of --rest-config."
                    : "Check --url, and that the worker is running."
                throw .failed("The request to the worker at \(url) failed: \(error). \(remedy)")
            case .success(let response):
                try Self.checkNameWasAccepted(in: path, by: response)
                // For a new connector, 409 means that the name is in use. For other requests, 409 means that a
                // rebalance is in progress.
                let isTransient =
                    response.status == 503 || (response.status == 409 && path != ["connectors"])
                guard isTransient, attempt < Self.attemptsMax else { return response }
                await pause(for: .milliseconds(100 << attempt))
                attempt += 1
            }
        }
    }

    /// Throws if the HTTP server of a Java worker has rejected a path as ambiguous, although the path was encoded.
    private static func checkNameWasAccepted(in path: [String], by response: HTTPClientResponse)
        throws(ToolFailure)
    {
        guard response.status == 400, JSONValue(bytes: response.body) == nil,
            let name = path.first(where: { $0.contains(where: #"/%\"#.contains) })
        else { return }
        throw .failed(
            "The worker rejected the name '\(name)' in the request's path. A Java worker cannot address a "
                + #"connector whose name contains /, % or \. Send the request to a Martlet worker."#
        )
    }

    private func document(in response: HTTPClientResponse) throws(ToolFailure) -> JSONValue {
        let document = response.body.isEmpty ? .null : JSONValue(bytes: response.body)
        if response.isSuccess, let document { return document }
        if response.status == 401 {
            throw .failed(
                "The worker requires a valid user name and password. Pass --user, or set \(Self.userVariable)."
            )
        }
        throw .failed(
            document?["message"]?.string
                ?? "\(url) responded with status \(response.status) and no document of the Connect REST API. "
                + "Check --url, and whether the worker requires a client certificate.")
    }
}
