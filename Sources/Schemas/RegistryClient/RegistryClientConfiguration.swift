internal import Bytes
internal import HTTP
public import Model
internal import Settings
internal import TextFormats

/// The addresses, credentials and limits of a `SchemaRegistryClient`. The configuration contains secrets, so it must
/// not be printed.
public struct RegistryClientConfiguration: Sendable {
    /// The base URLs of the instances of one registry. The client tries the next URL when a request fails.
    public var urls: [String]
    /// The value of the `Authorization` header.
    public var authorization: String?
    /// The TLS settings for `https` URLs.
    public var tls = TLSSettings()
    /// The timeout for the TCP and TLS handshakes.
    public var connectTimeout = Duration.seconds(10)
    /// The timeout for one HTTP request.
    public var timeout = Duration.seconds(30)
    /// The number of times that the client repeats a request after it has failed on all URLs.
    public var retriesMax = 3
    /// The backoff before the first retry. The backoff doubles for each further retry.
    public var retryBackoff = Duration.seconds(1)
    /// The upper limit of the backoff between retries.
    public var retryBackoffMax = Duration.seconds(20)
    /// The maximum number of entries in each cache.
    public var cacheCapacity = 1_000

    /// Creates a configuration with the base URLs of a registry, no credentials and the default limits.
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
    ///
    /// - Throws: `invalidConfiguration` if the URL is missing or a property is invalid.
    public init(properties: [String: String]) throws(RegistryClientError) {
        let reader = SettingsReader(Properties(properties), ignoresEmpty: true)
        let urls = (reader["schema.registry.url"] ?? "").split { $0 == "," || $0.isWhitespace }
            .map(Self.splitUserInfo)
        guard !urls.isEmpty, urls.allSatisfy({ Self.isHTTPURL($0.url) }) else {
            throw .invalidSetting("schema.registry.url", "a list of http:// or https:// URLs")
        }
        self.init(urls: urls.map(\.url))
        authorization = try Self.authorizationHeader(
            reader, userInfo: urls.compactMap(\.userInfo).first)
        do {
            tls = try TLSSettings { properties["schema.registry." + $0] }
        } catch {
            throw .invalidSetting("schema.registry." + error.name, error.allowed)
        }
        do { try reader.update(&self, by: Self.settings) } catch {
            throw RegistryClientError(error)
        }
    }

    private static let settings: [FieldSetting<Self>] = [
        .init(\.connectTimeout, .protocolTimeout("http.connect.timeout.ms", minimum: 1)),
        .init(\.timeout, .protocolTimeout("http.read.timeout.ms", minimum: 1)),
        .init(\.retriesMax, .int("max.retries", minimum: 0)),
        .init(\.retryBackoff, .protocolTimeout("retries.wait.ms")),
        .init(\.retryBackoffMax, .protocolTimeout("retries.max.wait.ms")),
        .init(\.cacheCapacity, .int("max.schemas.per.subject", minimum: 1)),
    ]

    private static func isHTTPURL(_ url: String) -> Bool {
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

    private static func authorizationHeader(
        _ reader: SettingsReader, userInfo: String?
    ) throws(RegistryClientError) -> String? {
        let bearerSource = reader["bearer.auth.credentials.source"]
        guard bearerSource == nil || bearerSource == "STATIC_TOKEN" else {
            throw .invalidSetting("bearer.auth.credentials.source", "STATIC_TOKEN")
        }
        if let token = reader["bearer.auth.token"] { return "Bearer " + token }
        let configured =
            reader["basic.auth.user.info"]
            ?? reader["schema.registry.basic.auth.user.info"]
        switch reader["basic.auth.credentials.source"] ?? "URL" {
        case "URL": return (userInfo ?? configured).map(String.basic(userInfo:))
        case "USER_INFO":
            guard let configured else {
                throw .invalidSetting("basic.auth.user.info", "set to user:password")
            }
            return .basic(userInfo: configured)
        default: throw .invalidSetting("basic.auth.credentials.source", "URL or USER_INFO")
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

extension RegistryClientError {
    init(_ error: ConfigError) { self.init(.invalidConfiguration, error.description) }

    /// Returns an error that omits the value of the setting, because the value may be a secret.
    fileprivate static func invalidSetting(_ name: String, _ allowed: String) -> Self {
        Self(.invalidConfiguration, "\(name) must be \(allowed).")
    }
}
