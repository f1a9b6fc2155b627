internal import Bytes
public import HTTP
internal import Model
internal import TextFormats

/// An endpoint of the REST API.
struct RegistryRoute: Sendable {
    /// The cost class of a request, which determines when and on which thread the service runs the request.
    enum Cost: Sendable {
        /// The response is a constant, and needs no credentials.
        case probe
        /// A look-up by ID or GUID. A successful response never changes.
        case immutable
        /// A request that takes constant time, and therefore runs on the event loop.
        case cheap
        /// A request that parses schemas or visits many subjects.
        case expensive
    }

    typealias Endpoint = @Sendable (RequestHandler) -> () throws(RegistryError) -> EndpointReply

    let cost: Cost
    let handle: Endpoint

    static let table: HTTPRouter<RegistryRoute> = {
        var table = HTTPRouter<RegistryRoute>()
        for (method, path, cost, handle) in RequestHandler.routes {
            table.add(method, path, RegistryRoute(cost: cost, handle: handle))
        }
        return table
    }()
}

/// An HTTP request that has been matched to an endpoint.
public struct RegistryRequest: Sendable {
    /// The content types of responses, in order of preference.
    private static let contentTypes = [
        "application/vnd.schemaregistry.v1+json", "application/vnd.schemaregistry+json",
        "application/json",
    ]

    public let http: HTTPRequest
    let route: RegistryRoute
    /// The path segments that matched the route's placeholders.
    let parameters: [String]
    /// The context of a path that starts with `/contexts/{context}/`.
    let context: Identifier?

    /// Matches a request to its endpoint. Throws if no endpoint matches, or if a content type is unsupported.
    public init(_ http: HTTPRequest) throws(RegistryError) {
        let hasContext = http.segments.count > 2 && http.segments[0] == "contexts"
        context = hasContext ? Self.context(named: http.segments[1]) : nil
        let path = hasContext ? http.segments.dropFirst(2).map(PercentEncoding.encode) : []
        let inner =
            hasContext
            ? HTTPRequest(method: http.method, target: "/" + path.joined(separator: "/")) : nil
        switch RegistryRoute.table.match(inner ?? http) {
        case .found(let route, let parameters): (self.route, self.parameters) = (route, parameters)
        case .notFound: throw RegistryError(.notFound, "HTTP 404 Not Found")
        case .methodNotAllowed:
            throw RegistryError(.methodNotAllowed, "HTTP 405 Method Not Allowed")
        }
        self.http = http
        if let context { try Subject(context: context, name: "").validateAsScope() }
        if ["POST", "PUT"].contains(http.method), !http.body.isEmpty,
            let type = http.header("Content-Type").map({ Self.mediaType($0[...]) }),
            !Self.contentTypes.contains(type), type != "application/octet-stream"
        {
            throw RegistryError(.unsupportedMediaType, "HTTP 415 Unsupported Media Type")
        }
        guard Self.acceptedType(of: http) != nil else {
            throw RegistryError(.notAcceptable, "HTTP 406 Not Acceptable")
        }
    }

    /// True if the response depends neither on the registry's state nor on the client.
    public var isProbe: Bool { route.cost == .probe }

    /// True if a successful response never changes, so that the store need not catch up before the request runs.
    public var isImmutable: Bool {
        route.cost == .immutable && !isExpensive && !isParameterTrue("fetchMaxId")
    }

    /// True if the request must not run on the event loop.
    public var isExpensive: Bool {
        route.cost == .expensive || queryParameter("format")?.isEmpty == false
    }

    /// True if the request can change the registry. Look-ups and compatibility checks use POST, but change nothing.
    public var isChange: Bool {
        guard http.method == "POST" else { return http.method == "PUT" || http.method == "DELETE" }
        let path = http.segments.dropFirst(context == nil ? 0 : 2)
        return path.count == 3 && path.first == "subjects"
    }

    /// True if the request may run again after an attempt with an unknown outcome.
    public var isIdempotent: Bool { http.method != "DELETE" }

    /// Returns the response's content type, or the default type if the client accepts no supported type.
    public static func responseType(for http: HTTPRequest) -> String {
        acceptedType(of: http) ?? contentTypes[0]
    }

    private static func acceptedType(of http: HTTPRequest) -> String? {
        guard let accepted = http.header("Accept"), !accepted.isEmpty else {
            return contentTypes[0]
        }
        let choices = accepted.split(separator: ",").compactMap { range -> (Double, Int)? in
            let type = mediaType(range)
            let isWildcard = type.hasPrefix("*") || type == "application/*"
            let quality = range.split(separator: ";").map(mediaType).first { $0.hasPrefix("q=") }
            let weight = quality.flatMap { Double($0.dropFirst(2)) } ?? 1
            return (isWildcard ? 0 : contentTypes.firstIndex(of: type)).map { (-weight, $0) }
        }
        return choices.min(by: <).map { contentTypes[$0.1] }
    }

    private static func mediaType(_ text: Substring) -> String {
        text.prefix { $0 != ";" }.filter { $0 != " " }.lowercased()
    }

    /// Returns the context for `name`, `.name` or `:.name:`.
    static func context(named text: String) -> Identifier {
        text.hasPrefix(":.")
            ? Subject(text).context : Identifier(text.hasPrefix(".") ? text : "." + text)
    }

    func queryParameter(_ name: String) -> String? { http.query.first { $0.name == name }?.value }

    func isParameterTrue(_ name: String) -> Bool { queryParameter(name)?.lowercased() == "true" }

    func parseJSONBody() throws(RegistryError) -> JSONValue {
        guard let text = bodyText else {
            throw RegistryError(.badRequest, "The request body is not UTF-8.")
        }
        let json: JSONValue
        do { json = text.isEmpty ? .null : try JSONValue(parsing: text) } catch {
            throw RegistryError(.badRequest, "The request body is \(error).")
        }
        guard json.members != nil else {
            throw RegistryError(
                .unprocessable,
                "The request body must be a JSON object.")
        }
        return json
    }

    /// The body, which is UTF-8 unless it starts with the byte order mark of UTF-16.
    private var bodyText: String? {
        let bytes = http.body
        let mark: UInt16 = bytes.count >= 2 && bytes.count % 2 == 0 ? bytes.integer(at: 0) : 0
        guard mark == 0xfeff || mark == 0xfffe else { return bytes.utf8 }
        let units = stride(from: 2, to: bytes.count, by: 2).map {
            bytes.integer(at: $0, as: UInt16.self)
        }
        return String(validating: mark == 0xfeff ? units : units.map(\.byteSwapped), as: UTF16.self)
    }
}
