internal import Bytes
internal import Configuration
internal import HTTP
public import Model

/// The addresses, credentials and limits of a `SchemaRegistryClient`. It contains secrets, so it must not be printed.
public struct RegistryClientConfiguration: Sendable {
    /// The base URLs of the instances of one registry. The client uses the next one when a request fails.
    public var urls: [String]
    /// The value of the `Authorization` header.
    public var authorization: String?
    public var tls = TLSSettings()
    /// The timeout for the TCP and TLS handshakes.
    public var connectTimeout = Duration.seconds(10)
    /// The timeout for one HTTP request.
    public var timeout = Duration.seconds(30)
    /// The number of times that the client repeats a request after it has failed on all URLs.
    public var retriesMax = 3
    /// The backoff before the first retry. It doubles for each further retry.
    public var retryBackoff = Duration.seconds(1)
    public var retryBackoffMax = Duration.seconds(20)
    /// The maximum number of entries in each cache.
    public var cacheCapacity = 1_000

    public init(urls: [String]) { self.urls = urls }

    /// Reads the properties of Confluent's client, and ignores all others.
    ///
    /// | Property | Meaning |
    /// |---|---|
    /// | `schema.registry.url` | `urls`, separated by commas (required) |
    /// | `basic.auth.credentials.source` | `URL` (the default) or `USER_INFO` |
    /// | `basic.auth.user.info` | `user:password` |
    /// | `bearer.auth.token` | a static bearer token |
    /// | `schema.registry.ssl.*` | `tls`, with the names of Kafka's `ssl.*` settings |
    /// | `http.connect.timeout.ms`, `http.read.timeout.ms` | `connectTimeout` and `timeout` |
    /// | `max.retries`, `retries.wait.ms`, `retries.max.wait.ms` | `retriesMax` and the backoff |
    /// | `max.schemas.per.subject` | `cacheCapacity` |
    public init(properties: [String: String]) throws(RegistryClientError) {
        let reader = PropertyReader(properties: properties)
        let urls = (reader.text("schema.registry.url") ?? "").split { $0 == "," || $0.isWhitespace }
            .map(Self.splitUserInfo)
        guard !urls.isEmpty, urls.allSatisfy({ Self.isHTTP($0.url) }) else {
            throw reader.invalid("schema.registry.url", "a list of http:// or https:// URLs")
        }
        self.init(urls: urls.map(\.url))
        authorization = try Self.authorization(reader, userInfo: urls.compactMap(\.userInfo).first)
        do {
            tls = try TLSSettings { properties["schema.registry." + $0] }
        } catch {
            throw reader.invalid("schema.registry." + error.name, error.allowed)
        }
        connectTimeout = try reader.milliseconds("http.connect.timeout.ms") ?? connectTimeout
        timeout = try reader.milliseconds("http.read.timeout.ms") ?? timeout
        retriesMax = try reader.integer("max.retries", atLeast: 0) ?? retriesMax
        retryBackoff = try reader.milliseconds("retries.wait.ms", atLeast: 0) ?? retryBackoff
        retryBackoffMax =
            try reader.milliseconds("retries.max.wait.ms", atLeast: 0) ?? retryBackoffMax
        cacheCapacity = try reader.integer("max.schemas.per.subject", atLeast: 1) ?? cacheCapacity
    }

    private static func isHTTP(_ url: String) -> Bool {
        ["http://", "https://"].contains { url.lowercased().hasPrefix($0) && url.count > $0.count }
    }

    /// Removes `user:password@` from a URL, so that messages can show the URL.
    static func splitUserInfo(_ url: Substring) -> (url: String, userInfo: String?) {
        let scheme = url.prefix { $0 != "/" }
        let rest = url.dropFirst(scheme.count + 2)
        guard let end = rest.prefix(while: { $0 != "/" }).lastIndex(of: "@") else {
            return (String(url), nil)
        }
        return (
            "\(scheme)//\(rest[end...].dropFirst())",
            PercentEncoding.decode(rest[..<end].utf8) ?? String(rest[..<end])
        )
    }

    private static func authorization(
        _ reader: PropertyReader, userInfo: String?
    ) throws(RegistryClientError) -> String? {
        let bearerSource = reader.text("bearer.auth.credentials.source")
        guard bearerSource == nil || bearerSource == "STATIC_TOKEN" else {
            throw reader.invalid("bearer.auth.credentials.source", "STATIC_TOKEN")
        }
        if let token = reader.text("bearer.auth.token") { return "Bearer " + token }
        let configured =
            reader.text("basic.auth.user.info")
            ?? reader.text("schema.registry.basic.auth.user.info")
        switch reader.text("basic.auth.credentials.source") ?? "URL" {
        case "URL": return (userInfo ?? configured).map(String.basic(userInfo:))
        case "USER_INFO":
            guard let configured else {
                throw reader.invalid("basic.auth.user.info", "set to user:password")
            }
            return .basic(userInfo: configured)
        default: throw reader.invalid("basic.auth.credentials.source", "URL or USER_INFO")
        }
    }
}

extension String {
    /// Returns the value of the `Authorization` header for HTTP Basic authentication (RFC 7617).
    public static func basic(user: String, password: String) -> String {
        basic(userInfo: "\(user):\(password)")
    }

    fileprivate static func basic(userInfo: String) -> String {
        "Basic " + SharedBytes(utf8: userInfo).base64
    }
}

/// Typed access to client properties. Its errors omit the value, which may be a secret.
struct PropertyReader {
    let properties: [String: String]

    func text(_ name: String) -> String? { properties[name].flatMap { $0.isEmpty ? nil : $0 } }

    func invalid(_ name: String, _ allowed: String) -> RegistryClientError {
        RegistryClientError(.invalidConfiguration, "\(name) must be \(allowed).")
    }

    func integer(_ name: String, atLeast minimum: Int) throws(RegistryClientError) -> Int? {
        guard let text = text(name) else { return nil }
        guard let value = Int32(text), value >= minimum else {
            throw invalid(name, "an integer from \(minimum) to \(Int32.max)")
        }
        return Int(value)
    }

    func milliseconds(_ name: String, atLeast minimum: Int = 1) throws(RegistryClientError)
        -> Duration?
    {
        try integer(name, atLeast: minimum).map { .milliseconds($0) }
    }

    func flag(_ name: String) throws(RegistryClientError) -> Bool? {
        guard let text = text(name) else { return nil }
        guard let value = Bool(text.lowercased()) else { throw invalid(name, "true or false") }
        return value
    }
}
