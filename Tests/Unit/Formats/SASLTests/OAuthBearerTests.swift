import Bytes
import Cryptography
import Model
import Testing

@testable import SASL

@Suite("OAUTHBEARER")
struct OAuthBearerTests {
    private let keys: JWKS
    private var rules = JWTValidationRules()

    init() throws {
        keys = try JWKS(
            parsing: """
                {"keys":[{"kty":"RSA","kid":"r","n":"\(Fixture.modulus)","e":"AQAB"},
                {"kty":"EC","crv":"P-256","kid":"e","x":"\(Fixture.x)","y":"\(Fixture.y)"},
                {"kty":"oct","k":"AAAA"},{"kty":"RSA","use":"enc","n":"AQAB","e":"AQAB"}]}
                """)
        rules.issuer = "https://id.example"
        rules.audiences = ["kafka"]
    }

    /// Returns the server's result for a token presented at the given time in seconds.
    private func authenticate(
        _ token: String, at second: Int64 = 1500, _ rules: JWTValidationRules, as name: String = ""
    ) throws(ServerAuthenticationError) -> SASLServerExchange.Step {
        var exchange = SASLServerExchange(.oauthBearer, passwords: [:], tokens: rules, nonce: "")
        let context = SASLServerContext(
            credential: { _ in preconditionFailure("OAUTHBEARER must not look up a password") },
            tokenKeys: keys,
            now: Timestamp(second * 1000))
        let message = "n,\(name),\u{1}auth=Bearer \(token)\u{1}traceId=1\u{1}\u{1}"
        let step = try exchange.received(SharedBytes(utf8: message), context)
        guard case .challenge(let error) = step else { return step }
        #expect(error.text == #"{"status":"invalid_token"}"#)
        return try exchange.received([1], context)
    }

    @Test(arguments: [Fixture.rsaToken, Fixture.ecToken])
    func `a correctly signed token authenticates its subject and a tampered one fails`(
        _ token: String
    ) throws {
        let ann = AuthenticatedIdentity(principal: "User:ann", expiry: Timestamp(2_000_000))
        #expect(try authenticate(token, rules) == .authenticated(ann, serverMessage: .empty))
        #expect(
            try authenticate(token, rules, as: "a=ann")
                == .authenticated(ann, serverMessage: .empty))
        #expect(throws: ServerAuthenticationError.self) {
            try authenticate(token, rules, as: "a=bob")
        }
        let half = String(token.dropLast(4))
        #expect(throws: ServerAuthenticationError.self) { try authenticate(half + "AAAA", rules) }
        let parts = token.split(separator: ".")
        let other = SharedBytes(utf8: #"{"sub":"root","iat":1000,"exp":2000}"#).base64URL
        #expect(throws: ServerAuthenticationError.self) {
            try authenticate("\(parts[0]).\(other).\(parts[2])", rules)
        }
    }

    @Test func `the SASL server rejects a token with too many Unicode combining marks`() {
        let marks = String(repeating: "\u{301}", count: 2_000)
        let inMessage = ServerAuthenticationError(
            cause: "the client's message has too many combining marks")
        #expect(throws: inMessage) { try authenticate(marks, rules) }
        let escaped = String(repeating: "\\u0301", count: 2_000)
        let header = SharedBytes(utf8: "{\"alg\":\"none\",\"\(escaped)\":1}").base64URL
        let inToken = ServerAuthenticationError(
            clientMessage: #"{"status":"invalid_token"}"#, cause: "the token is not a valid JWT")
        #expect(throws: inToken) { try authenticate("\(header).e30.", rules) }
    }

    @Test func `a JWT is rejected outside its validity period, allowing for clock skew`() throws {
        #expect(throws: Never.self) { try authenticate(Fixture.ecToken, at: 2029, rules) }
        #expect(throws: ServerAuthenticationError.self) {
            try authenticate(Fixture.ecToken, at: 2030, rules)
        }
        #expect(throws: Never.self) { try authenticate(Fixture.ecToken, at: 970, rules) }
        #expect(throws: ServerAuthenticationError.self) {
            try authenticate(Fixture.ecToken, at: 969, rules)
        }
    }

    @Test func `a JWT with the wrong issuer, audience, scopes or subject claim is rejected`() {
        let changes: [(inout JWTValidationRules) -> Void] = [
            { $0.issuer = "https://other.example" }, { $0.audiences = ["elsewhere"] },
            { $0.scopes = ["read", "admin"] }, { $0.subjectClaim = "email" },
        ]
        for change in changes {
            var rules = rules
            change(&rules)
            #expect(throws: ServerAuthenticationError.self) {
                try authenticate(Fixture.rsaToken, rules)
            }
        }
        var rules = rules
        rules.scopes = ["write", "read"]
        #expect(throws: Never.self) { try authenticate(Fixture.rsaToken, rules) }
    }

    @Test func `an unsigned JWT is accepted only if unsigned tokens are enabled`() throws {
        let credentials = try ClientCredentials(
            .oauthBearer,
            options: [
                "unsecuredLoginStringClaim_sub": "dev", "unsecuredLoginListClaim_scope": "|a|b",
                "unsecuredLoginLifetimeSeconds": "60",
            ])
        guard case .token(let source) = credentials else {
            Issue.record("the credentials must contain a token")
            return
        }
        let token = source.text(at: Timestamp(1_500_000))
        #expect(throws: ServerAuthenticationError.self) { try authenticate(token, rules) }
        var open = JWTValidationRules()
        open.allowsUnsignedTokens = true
        open.scopes = ["b"]
        let dev = AuthenticatedIdentity(principal: "User:dev", expiry: Timestamp(1_560_000))
        #expect(try authenticate(token, open) == .authenticated(dev, serverMessage: .empty))
        #expect(throws: ServerAuthenticationError.self) { try authenticate(Fixture.rsaToken, open) }
    }

    @Test(arguments: ["", "a.b", "a.b.c", "..", "e30.e30.", "bnVsbA.bnVsbA.", "a b"])
    func `a malformed JWT is rejected`(_ text: String) {
        var open = JWTValidationRules()
        open.allowsUnsignedTokens = true
        #expect(throws: ServerAuthenticationError.self) { try authenticate(text, open) }
    }

    @Test(arguments: [
        "", "{}", #"{"keys":[]}"#, #"{"keys":[{"kty":"RSA","n":"AQAB","e":"AQAB"}]}"#,
    ])
    func `a JWKS without a usable key is rejected`(_ text: String) {
        #expect(throws: JWKS.ParseError.self) { try JWKS(parsing: text) }
    }
}

/// Keys and tokens generated with OpenSSL. The tokens are for user ann and are valid from second 1000 to 2000.
private enum Fixture {
    static let modulus = """
        t8aD70pTOv5tCheyKY9qK2tnQ2rjijZVJFfnPEmUKNU6Ks_HTEfBrNTGAVFbIa-h2UMLNSNvD9Zj4DzGjdEAr88tbw\
        OZuMbbez6F0nypzEuSdrA26eI5yHQaW-oFMzP5eiYY7iQbfjzX4oBxjvpKoVJoGEFjMs-BKK_q0dfcDQSb6xnyQfwp\
        IGJhkm7cuILbrrFWKm-wH25AfW-6QV6V7s7i_8GF55ctcjnfM9jc8m2VSpWtKK6JBbR2nwV7IAGL-svNmGEBB5yXNU\
        UC8ALH8iTrVYc2xqTqGmTDbgsOkf2E5oOv9SY0iWa5PCKIsnSnKy7xq9Gobj7SGIWFjm6djw
        """

    static let x = "op7BdiqeUz6jlFRs5czlO1-JatlXTdDJb7CNRJ5tdhQ"
    static let y = "SIbLLzP0iMavvQ9PxpdV2XpU68G4OZQ0EzvL3OGglDI"

    static let rsaToken = """
        eyJhbGciOiJSUzI1NiIsImtpZCI6InIifQ.eyJzdWIiOiJhbm4iLCJpc3MiOiJodHRwczovL2lkLmV4YW1wbGUiLCJ\
        hdWQiOlsia2Fma2EiLCJvdGhlciJdLCJpYXQiOjEwMDAsImV4cCI6MjAwMCwic2NvcGUiOiJyZWFkIHdyaXRlIn0.o\
        OkP4OwLdr_aFqs1lyuJrIl_66NKBZobGHVO-L9LFh_MCo7pUvgdCRRo_N7dAwc3j2s-p4z7lVLj1eBdhC2OcL7i5MG\
        9VwYUMjTxnBydoA3JjQ-t4c2i5TpA_bBVVrmNOL4mBp1JmmKgP-hCOO5gTXfJw85HovMPcw6Rmx3qvtt8M6d625ZVv\
        1Z1r5j2mcdlWPvXz_HJrbhV1jb2c3N2LZjyEXlXmF0ZP55nM2cI9DOns_7uceHY1YKNrFmQ5ls5Xk4PbQ_VE3WYkBN\
        bR75jnEKpdxX7DesJPPQzNxjihX-uMczWK6dDOOqR_gCPmy85TkFF0Vw0EsUNvXBGGsmD8g
        """

    static let ecToken = """
        eyJhbGciOiJFUzI1NiIsImtpZCI6ImUifQ.eyJzdWIiOiJhbm4iLCJpc3MiOiJodHRwczovL2lkLmV4YW1wbGUiLCJ\
        hdWQiOlsia2Fma2EiLCJvdGhlciJdLCJpYXQiOjEwMDAsImV4cCI6MjAwMCwic2NvcGUiOiJyZWFkIHdyaXRlIn0.U\
        laNioeqsy0aG1wdmFn0-OtMG67H4jyJ1ra2AqrH14ssooFUedEUGZt9EyDDijIUjsgrqSWZrzt8AJynwguWGg
        """
}
