internal import Bytes
internal import Model
internal import Ports
internal import TextFormats

/// An OAuth access token from a token endpoint, with its lifetime.
struct AccessToken: Sendable {
    /// The lifetime assumed for a token whose response states none.
    private static let lifetimeDefault = Duration.seconds(60)
    /// The maximum size in bytes of a token endpoint's response.
    static let responseBytesMax = 1 << 20

    let text: String
    /// The time from the response until the token expires.
    let lifetime: Duration

    /// Returns the token request for the endpoint's grant (RFC 6749 §4.4.2, RFC 7523 §2). It may block on a file.
    static func request(to endpoint: OAuthTokenEndpoint, now: Timestamp) throws(LoginError)
        -> HTTPClientRequest
    {
        var headers = [
            HTTPHeaderField("Accept", "application/json"),
            HTTPHeaderField("Cache-Control", "no-cache"),
            HTTPHeaderField("Content-Type", "application/x-www-form-urlencoded"),
        ]
        var form: [(name: String, value: String?)] = [("grant_type", "client_credentials")]
        switch endpoint.grant {
        case .clientSecret(let clientID, let secret):
            let credentials = [clientID, secret]
                .map { endpoint.encodesCredentials ? formEncoded($0) : $0 }.joined(separator: ":")
            headers.append(
                HTTPHeaderField("Authorization", "Basic \(SharedBytes(utf8: credentials).base64)"))
        case .clientAssertion(let clientID, let assertion):
            form.append(
                ("client_assertion_type", "urn:ietf:params:oauth:client-assertion-type:jwt-bearer"))
            form.append(("client_assertion", try assertion.text(now: now)))
            form.append(("client_id", clientID))
        case .jwtBearer(let assertion):
            form = [("grant_type", "urn:ietf:params:oauth:grant-type:jwt-bearer")]
            form.append(("assertion", try assertion.text(now: now)))
        }
        form.append(("scope", endpoint.scope))
        let body = form.compactMap { name, value in value.map { "\(name)=\(formEncoded($0))" } }
        var request = HTTPClientRequest(
            method: "POST", url: endpoint.url, headers: headers,
            body: SharedBytes(utf8: body.joined(separator: "&")))
        request.tls = endpoint.tls
        request.connectTimeout = endpoint.connectTimeout
        request.timeout = endpoint.connectTimeout + endpoint.readTimeout
        request.responseBytesMax = responseBytesMax
        return request
    }

    /// Parses a token endpoint's response (RFC 6749 §5). Server errors and throttling are retriable.
    init(_ response: HTTPClientResponse, now: Timestamp) throws(LoginError) {
        let json = Self.json(response.body)
        guard response.isSuccess else {
            let details = ["error", "error_description"].compactMap { json?[$0]?.string }
            throw LoginError(
                (["HTTP status \(response.status)"] + details.map { String($0.prefix(200)) })
                    .joined(separator: ": "),
                isRetriable: response.status >= 500 || [408, 429].contains(response.status))
        }
        guard let text = json?["access_token"]?.string ?? json?["id_token"]?.string, !text.isEmpty,
            text.utf8.allSatisfy({ (0x21...0x7E).contains($0) })
        else { throw LoginError("the response has no valid access_token") }
        self.text = text
        // Brokers end a session at the `exp` claim, so it takes precedence over `expires_in`.
        let claims = text.split(separator: ".").dropFirst().first
            .flatMap { SharedBytes(base64URL: $0) }.flatMap(Self.json)
        let expiry = claims?["exp"]?.number?.double
        let seconds =
            expiry.map { $0 - Double(now.rawValue) / 1000 } ?? json?["expires_in"]?.number?.double
        // Bound the value so that later arithmetic cannot overflow.
        lifetime =
            seconds.map { .milliseconds(Int64(min(max($0, 0), 1e9) * 1000)) }
            ?? Self.lifetimeDefault
    }

    /// Returns the client's OAUTHBEARER message (RFC 7628 §3.1).
    func initialResponse(extensions: [String: String]) -> SharedBytes {
        let pairs = extensions.sorted { $0.key < $1.key }.map { "\($0.key)=\($0.value)\u{1}" }
        return SharedBytes(utf8: "n,,\u{1}auth=Bearer \(text)\u{1}\(pairs.joined())\u{1}")
    }

    /// Returns nil if the bytes are not JSON, as with an opaque token or a proxy's error page.
    private static func json(_ bytes: SharedBytes) -> JSONValue? {
        do throws(JSONValue.ParseError) {
            return try JSONValue(parsing: bytes.utf8 ?? "")
        } catch {
            return nil
        }
    }

    /// Encodes a value as `application/x-www-form-urlencoded`.
    private static func formEncoded(_ text: String) -> String {
        text.utf8.map { byte -> String in
            let character = Character(Unicode.Scalar(byte))
            if character == " " { return "+" }
            let isSafe = character.isLetter || character.isNumber || "*-._".contains(character)
            if byte < 0x80, isSafe { return String(character) }
            return (byte < 16 ? "%0" : "%") + String(byte, radix: 16, uppercase: true)
        }.joined()
    }
}
