import Bytes
import Model
import Ports
import Testing

@testable import IdentityProviders

@Suite("OAuth access tokens")
struct AccessTokenTests {
    private func token(_ body: String, status: Int = 200) throws(LoginError) -> AccessToken {
        try AccessToken(
            HTTPClientResponse(status: status, body: SharedBytes(utf8: body)),
            now: Timestamp(1_000_000))
    }

    @Test func `the token request encodes the scope, and the credentials only if configured`()
        throws
    {
        var endpoint = OAuthTokenEndpoint(
            url: "https://id", grant: .clientSecret(clientID: "a b", secret: "é:"))
        endpoint.scope = "x&y z"
        func credentials() throws -> String? {
            let field = try AccessToken.request(to: endpoint, now: Timestamp(0)).headers.first {
                $0.name == "Authorization"
            }
            return field.flatMap { SharedBytes(base64: String($0.value.dropFirst(6))) }?.utf8
        }
        #expect(
            try AccessToken.request(to: endpoint, now: Timestamp(0)).body?.utf8
                == "grant_type=client_credentials&scope=x%26y+z")
        #expect(try credentials() == "a b:é:")
        endpoint.encodesCredentials = true
        #expect(try credentials() == "a+b:%C3%A9%3A")
    }

    @Test
    func
        `an assertion template overrides the configured claims but not the algorithm or the times`()
        throws
    {
        var signing = OAuthAssertion.Signing(keyFile: "key.pem")
        signing.claims = ["iss": "ann", "aud": "configured"]
        let template = #"{"header":{"kid":"k","alg":"none"},"payload":{"aud":["a"],"exp":1}}"#
        let content = try signing.content(template: template, now: Timestamp(1_000_000), id: .zero)
        #expect(
            content.split(separator: ".").map { SharedBytes(base64URL: $0)?.utf8 } == [
                #"{"alg":"RS256","kid":"k","typ":"JWT"}"#,
                #"{"aud":["a"],"exp":1300,"iat":1000,"iss":"ann","nbf":940}"#,
            ])
    }

    @Test(arguments: ["", "[]", #"{"payload":1}"#])
    func `an assertion template that is not an object of objects is rejected`(template: String) {
        #expect(throws: LoginError.self) {
            try OAuthAssertion.Signing(keyFile: "key.pem").content(
                template: template, now: Timestamp(0), id: .zero)
        }
    }

    @Test func `the lifetime comes from the exp claim, or else from expires_in`() throws {
        let claims = SharedBytes(utf8: #"{"exp":1030}"#).base64URL
        #expect(
            try token(#"{"access_token":"h.\#(claims).s","expires_in":5}"#).lifetime == .seconds(30)
        )
        #expect(try token(#"{"access_token":"opaque","expires_in":5}"#).lifetime == .seconds(5))
        #expect(try token(#"{"access_token":"opaque","expires_in":-1e300}"#).lifetime == .zero)
    }

    @Test(arguments: ["", "{}", #"{"access_token":1}"#, #"{"access_token":"a\u0001b=c"}"#])
    func `a response without a valid token is rejected`(body: String) {
        #expect(throws: LoginError.self) { try token(body) }
    }

    @Test(arguments: [(400, false), (401, false), (429, true), (503, true)])
    func `only server errors and throttling are retriable`(status: Int, isRetriable: Bool) {
        #expect(throws: LoginError("HTTP status \(status): e", isRetriable: isRetriable)) {
            try token(#"{"error":"e"}"#, status: status)
        }
    }

    @Test func `the SASL message carries the token and the extensions`() throws {
        let message = try token(#"{"access_token":"t"}"#).initialResponse(extensions: ["a": "b"])
        #expect(message.utf8 == "n,,\u{1}auth=Bearer t\u{1}a=b\u{1}\u{1}")
    }
}
