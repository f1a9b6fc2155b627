import Bytes
import Cryptography
import Model
import SASL
import Testing

@testable import ServerCore

@Suite("SASL server authenticator")
struct SASLServerAuthenticatorTests {
    private var login: SASLServerAuthenticator
    private let start = Instant(nanoseconds: 1_000_000_000)
    private let context = SASLServerContext(
        credential: { name in
            let noise = SharedBytes(utf8: name.name.text)
            return ScramCredential(
                keys: ScramKeys(storedKey: noise, serverKey: noise), salt: noise, iterations: 4096,
                identity: AuthenticatedIdentity(principal: "User:\(name.name)"))
        }, tokenKeys: JWKS(), now: Timestamp(0))

    init() { login = Self.login(sessionMax: nil) }

    private static func login(sessionMax: Duration?) -> SASLServerAuthenticator {
        SASLServerAuthenticator(
            SASLListenerConfig(
                mechanisms: [.plain, .scram(.sha256)], passwords: ["ann": "a", "bob": "b"],
                sessionLifetimeMax: sessionMax.map { [.plain: $0] } ?? [:]))
    }

    private mutating func handshake(_ name: String, after length: Duration = .zero) -> ErrorCode {
        login.handshake(name, isFramed: true, nonce: "n", at: start + length)
    }

    private mutating func sendToken(
        _ text: String, after length: Duration = .zero
    ) -> SASLServerAuthenticator.Outcome {
        login.received(SharedBytes(utf8: text), context, at: start + length)
    }

    private func isServed(
        _ kind: SASLServerAuthenticator.RequestKind, after length: Duration = .zero
    ) -> Bool {
        login.decision(on: kind, at: start + length) == .allowed
    }

    @Test
    mutating func
        `only ApiVersions, the handshake and SASL tokens are served before authentication`()
    {
        #expect(isServed(.versions))
        #expect(isServed(.handshake))
        #expect(!isServed(.token))
        #expect(!isServed(.other))
        login.recordApiVersionsSent()
        #expect(!isServed(.versions))
        #expect(handshake("PLAIN") == .none)
        #expect(isServed(.token))
        #expect(!isServed(.other))
        #expect(!isServed(.versions))
        #expect(sendToken("\0ann\0a") == .authenticated(serverMessage: .empty, lifetime: .zero))
        #expect(login.identity?.principal == "User:ann")
        #expect(isServed(.other, after: .hours(1000)))
    }

    @Test(arguments: ["GSSAPI", "SCRAM-SHA-512", "plain", ""])
    mutating func `a SASL handshake for a mechanism that is not enabled is rejected`(_ name: String)
    {
        #expect(handshake(name) == .unsupportedSaslMechanism)
        #expect(login.mechanismNames == ["PLAIN", "SCRAM-SHA-256"])
    }

    @Test mutating func `an unknown SCRAM user gets only the generic invalid credentials error`() {
        #expect(handshake("SCRAM-SHA-256") == .none)
        guard case .challenge = sendToken("n,,n=nobody,r=x") else {
            Issue.record("an unknown user must also receive a challenge")
            return
        }
        guard case .rejected(let clientMessage, let cause) = sendToken("c=biws,r=xn,p=AAAA") else {
            Issue.record("the server must reject a wrong proof")
            return
        }
        #expect(
            clientMessage
                == "Authentication failed during authentication due to invalid credentials with SASL "
                + "mechanism SCRAM-SHA-256")
        #expect(cause.contains("nobody"))
    }

    @Test mutating func `the server expects raw SASL tokens after SaslHandshake v0`() {
        #expect(login.handshake("PLAIN", isFramed: false, nonce: "n", at: start) == .none)
        #expect(login.awaitsRawToken)
        #expect(sendToken("\0ann\0a") == .authenticated(serverMessage: .empty, lifetime: .zero))
        #expect(!login.awaitsRawToken)
    }

    @Test mutating func `re-authentication is rejected if the session has no expiry`() {
        #expect(handshake("PLAIN") == .none)
        _ = sendToken("\0ann\0a")
        #expect(isServed(.handshake))
        #expect(handshake("PLAIN") == .illegalSaslState)
        #expect(isServed(.other))
    }

    @Test
    mutating func `re-authentication extends the session and requires the same user and mechanism`()
    {
        login = Self.login(sessionMax: .seconds(10))
        #expect(handshake("PLAIN") == .none)
        #expect(
            sendToken("\0ann\0a") == .authenticated(serverMessage: .empty, lifetime: .seconds(10)))
        #expect(isServed(.other, after: .seconds(10)))
        #expect(login.decision(on: .other, at: start + .milliseconds(10_001)) == .expired)
        #expect(isServed(.handshake, after: .seconds(11)))

        #expect(handshake("PLAIN", after: .seconds(9)) == .none)
        #expect(login.isReauthenticating)
        #expect(!isServed(.other, after: .seconds(9)))
        #expect(
            sendToken("\0ann\0a", after: .seconds(9))
                == .authenticated(serverMessage: .empty, lifetime: .seconds(10)))
        #expect(isServed(.other, after: .seconds(19)))
        // Re-authentication is limited to once per second.
        #expect(handshake("PLAIN", after: .milliseconds(9_500)) == .illegalSaslState)

        var other = self
        #expect(other.handshake("PLAIN", after: .seconds(12)) == .none)
        let changed =
            "Cannot change principals during re-authentication from User.ann: User.bob"
        #expect(other.sendToken("\0bob\0b") == .rejected(clientMessage: changed, cause: changed))
        #expect(handshake("SCRAM-SHA-256", after: .seconds(12)) == .none)
        // As in Kafka, the next frame closes the connection without a response.
        #expect(!login.awaitsToken && login.isReauthenticating)
        for kind in [SASLServerAuthenticator.RequestKind.token, .handshake, .other] {
            #expect(!isServed(kind, after: .seconds(12)))
        }
    }
}
