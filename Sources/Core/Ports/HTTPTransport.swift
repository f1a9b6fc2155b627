public import Bytes
public import Model

/// An HTTP header field. Names are case-insensitive.
public struct HTTPHeaderField: Hashable, Sendable {
    public let name: String
    public let value: String

    public init(_ name: String, _ value: String) {
        self.name = name
        self.value = value
    }
}

/// An outgoing HTTP request and its limits.
public struct HTTPClientRequest: Sendable {
    public var method: String
    /// An `http://` or `https://` URL. Other schemes are rejected.
    public var url: String
    public var headers: [HTTPHeaderField]
    public var body: SharedBytes?
    /// The trust store, client certificate, protocol versions and host name verification for an HTTPS URL. Cipher
    /// suites are those of the HTTP library.
    public var tls = TLSSettings()
    /// The timeout for the DNS lookup and the TCP and TLS handshakes.
    public var connectTimeout = Duration.seconds(10)
    /// The timeout for the whole request, including the connection setup.
    public var timeout = Duration.seconds(30)
    /// The maximum size in bytes of the response body.
    public var responseBytesMax = 16 << 20
    /// The maximum number of redirects to follow. A redirect from HTTPS to HTTP is never followed.
    public var redirectsMax = 0

    public init(
        method: String = "GET", url: String, headers: [HTTPHeaderField] = [],
        body: SharedBytes? = nil
    ) {
        self.method = method
        self.url = url
        self.headers = headers
        self.body = body
    }
}

/// A complete HTTP response, with any status code.
public struct HTTPClientResponse: Hashable, Sendable {
    public let status: Int
    public let headers: [HTTPHeaderField]
    public let body: SharedBytes

    public init(status: Int, headers: [HTTPHeaderField] = [], body: SharedBytes = .empty) {
        self.status = status
        self.headers = headers
        self.body = body
    }

    /// Whether the status is 2xx.
    public var isSuccess: Bool { (200..<300).contains(status) }

    /// Returns the value of the first header with this name, ignoring case.
    public func header(_ name: String) -> String? {
        headers.first { $0.name.lowercased() == name.lowercased() }?.value
    }
}

/// The failure of an HTTP request that received no complete response.
public struct HTTPClientError: Error, Hashable, Sendable, CustomStringConvertible {
    public enum Kind: Hashable, Sendable {
        /// The HTTP library is not installed.
        case unavailable
        /// The method, URL or a header is malformed.
        case invalidRequest
        /// The TLS settings are invalid, or the server's certificate was rejected.
        case insecure
        case responseTooLarge
        case tooManyRequests
        case timedOut
        /// The connection could not be established, or it broke.
        case failed
    }

    public let kind: Kind
    /// The cause. It contains no header values and no body.
    public let description: String

    public init(_ kind: Kind, _ description: String) {
        self.kind = kind
        self.description = description
    }

    /// Whether the same request may succeed later.
    public var isRetriable: Bool {
        switch kind {
        case .unavailable, .invalidRequest, .insecure, .responseTooLarge: false
        case .tooManyRequests, .timedOut, .failed: true
        }
    }
}

/// An HTTP client.
public protocol HTTPTransport: AnyObject, Sendable {
    /// Sends `request` without blocking. `completion` runs exactly once, on any thread, and must not block.
    func send(
        _ request: HTTPClientRequest,
        completion: @escaping @Sendable (Result<HTTPClientResponse, HTTPClientError>) -> Void)
}
