import Bytes
import Model
import Ports
import TestSupport
import Testing
import TextFormats

@testable import WebConsole

@Suite("Web console: OpenID Connect")
struct OpenIDTests {
    private let start = Timestamp(1_000_000)

    private func settings(_ changes: [String: String] = [:]) throws -> OpenIDSettings {
        let values = [
            "issuer.url": "https://id.example", "client.id": "console",
            "redirect.url": "https://tools.example:8443/kafka/",
        ].merging(changes) { $1 }
        return try #require(
            try OpenIDSettings { values[String($0.dropFirst("console.oidc.".count))] })
    }

    private func endpoints(authorization: String) throws -> OpenIDEndpoints {
        let document = object([
            "issuer": "https://id.example", "authorization_endpoint": authorization,
            "token_endpoint": "https://id.example/token", "jwks_uri": "https://id.example/keys",
        ])
        return try OpenIDEndpoints(discovery: document, settings: try settings())
    }

    @Test
    func `a login expires after ten minutes, even if the browser changes the expiry in its ticket`()
        throws
    {
        let attempts = OpenIDAttempts(key: "key")
        let attempt = try attempts.begin(random: "r", now: start)
        #expect(
            try attempts.resume(
                ticket: attempt.ticket, state: attempt.state, now: Timestamp(1_599_999)) == attempt)
        for ticket in [attempt.ticket, "9" + attempt.ticket] {
            #expect(throws: APIError.self) {
                try attempts.resume(ticket: ticket, state: attempt.state, now: Timestamp(1_600_000))
            }
        }
    }

    @Test func `a login cannot be completed at another console process`() throws {
        let attempt = try OpenIDAttempts(key: "key").begin(random: "r", now: start)
        #expect(throws: APIError.self) {
            try OpenIDAttempts(key: "other").resume(
                ticket: attempt.ticket, state: attempt.state, now: start)
        }
    }

    @Test func `the list of completed logins drops its oldest entry at the limit`() throws {
        var attempts = OpenIDAttempts(key: "key")
        let all = try (0...OpenIDAttempts.completedMax).map {
            try attempts.begin(random: "\($0)", now: start)
        }
        for attempt in all { try attempts.complete(attempt) }
        #expect(throws: APIError.self) { try attempts.complete(all[1]) }
        try attempts.complete(all[0])
    }

    @Test(arguments: ["http://id.example/login", "javascript:alert(1)"])
    func `a provider with HTTPS cannot name an endpoint with another scheme`(url: String) {
        #expect(throws: APIError.self) { try endpoints(authorization: url) }
    }

    @Test func `the authorization URL keeps the endpoint's query and omits the code verifier`()
        throws
    {
        let attempt = try OpenIDAttempts(key: "key").begin(random: "r", now: start)
        let url = try endpoints(authorization: "https://id.example/login?p=1").authorizationURL(
            for: attempt)
        #expect(url.hasPrefix("https://id.example/login?p=1&response_type=code&"))
        #expect(!url.contains(attempt.codeVerifier) && !url.contains(attempt.ticket))
    }

    @Test func `a public client sends its ID in the body of a token request`() throws {
        let request = try endpoints(authorization: "https://id.example").tokenRequest(
            refreshToken: "a&b")
        #expect(
            request.body?.utf8 == "grant_type=refresh_token&refresh_token=a%26b&client_id=console")
        #expect(!request.headers.contains { $0.name == "Authorization" })
    }

    @Test
    func
        `tokens are refreshed after half of their remaining lifetime, within one second and five minutes`()
        throws
    {
        let token = [#"{"alg":"RS256"}"#, #"{"exp":3600}"#, "signature"].map {
            SharedBytes(utf8: $0).base64URL
        }
        let tokens = try OpenIDTokens(
            object(["access_token": token.joined(separator: ".")]), refreshing: "old")
        let pauses = [0, 3_540_000, 3_599_999, 3_600_000].map {
            tokens.pauseBeforeRefresh(now: Timestamp($0))
        }
        #expect(pauses == [.seconds(300), .seconds(30), .seconds(1), nil])
        #expect(tokens.refreshToken == "old")
    }

    @Test(arguments: ["/kafka/", "https://", "https://a/?b", "https://a/#b", "https://user@a/"])
    func `a redirect URL must be an absolute URL without a query, a fragment or credentials`(
        url: String
    ) {
        #expect(throws: (any Error).self) { try settings(["redirect.url": url]) }
    }
}
