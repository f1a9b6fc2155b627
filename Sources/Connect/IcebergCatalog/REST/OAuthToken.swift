internal import Bytes
internal import ConnectAPI
internal import HTTP
internal import Ports
internal import TextFormats

/// An access token from OAuth's client credentials grant (RFC 6749, section 4.4).
struct OAuthToken {
    private static let defaultScope = "catalog"
    private static let defaultLifetimeSeconds = 3_600.0
    private static let lifetimeSecondsMax = 86_400.0
    /// The fraction of its lifetime after which a token is renewed.
    private static let renewalFactor = 0.8

    let text: String
    /// The uptime at which the token is renewed.
    let renewalTime: Duration

    /// Returns the token request. The credential is `ID:SECRET`, or a secret alone.
    static func request(url: String, credential: String, scope: String?) -> HTTPClientRequest {
        let parts = credential.split(separator: ":", maxSplits: 1, omittingEmptySubsequences: false)
            .map { String($0) }
        let form: [(name: String, value: String?)] = [
            ("grant_type", "client_credentials"), ("client_id", parts.dropLast().first),
            ("client_secret", parts.last), ("scope", scope ?? defaultScope),
        ]
        let body = form.compactMap { name, value in
            value.map { "\(name)=\(PercentEncoding.encode($0))" }
        }
        return HTTPClientRequest(
            method: "POST", url: url,
            headers: [HTTPHeaderField("Content-Type", "application/x-www-form-urlencoded")],
            body: SharedBytes(utf8: body.joined(separator: "&")))
    }

    /// - Parameter requestTime: The uptime at which the request was sent.
    init(_ response: RESTResponse, requestTime: Duration) throws(ConnectError) {
        guard response.http.isSuccess else {
            var error = response.error
            if !error.isRetriable {
                error.remedy =
                    "Check iceberg.catalog.credential, iceberg.catalog.scope and iceberg.catalog.oauth2-server-uri."
            }
            throw error
        }
        let body = try response.json()
        guard let text = body["access_token"]?.string, !text.isEmpty,
            text.utf8.allSatisfy({ (0x21...0x7E).contains($0) })
        else { throw response.malformed("has no valid access token") }
        let seconds = body["expires_in"]?.number?.double ?? Self.defaultLifetimeSeconds
        self.text = text
        renewalTime =
            requestTime
            + .seconds(min(max(seconds, 0), Self.lifetimeSecondsMax) * Self.renewalFactor)
    }
}
