import Bytes
import Cryptography
import Model
import Testing

@testable import SASL

/// The credential from the RFC examples: user `user` with password `pencil`.
struct RFCExampleCredential {
    let mechanism: ScramMechanism
    let salt: SharedBytes
    var iterations: Int32 = 4096

    func credential() throws -> ScramCredential {
        let salted = try mechanism.saltedPassword("pencil", salt: salt, iterations: iterations)
        return ScramCredential(
            keys: try mechanism.keys(ofSaltedPassword: salted), salt: salt, iterations: iterations,
            identity: AuthenticatedIdentity(principal: "User:user"))
    }

    var context: SASLServerContext {
        get throws {
            let credential = try credential()
            return SASLServerContext(
                credential: { _ in credential }, tokenKeys: JWKS(), now: Timestamp(0))
        }
    }
}

extension SharedBytes {
    var text: String { String(decoding: array, as: UTF8.self) }
}

@Suite("SCRAM")
struct ScramTests {
    private let pencil: RFCExampleCredential
    private let clientNonce = "rOprNGfwEbeRWgbNEkqO"
    private let serverNonce = "%hvYDpWUa2RaTCAfuxFIlj)hNlF$k0"

    init() throws {
        let salt = try #require(SharedBytes(base64: "W22ZaJ0SNY7soEsUEjb6gQ=="))
        pencil = RFCExampleCredential(mechanism: .sha256, salt: salt)
    }

    private func server() -> SASLServerExchange {
        SASLServerExchange(
            .scram(pencil.mechanism), passwords: [:], tokens: JWTValidationRules(),
            nonce: serverNonce)
    }

    private func client(_ user: String = "user", password: String = "pencil") -> SASLClientExchange
    {
        SASLClientExchange(
            .scram(pencil.mechanism, user: user, password: password, isToken: false),
            nonce: clientNonce, now: Timestamp(0))
    }

    @Test func `the SCRAM exchange matches the example in RFC 7677`() throws {
        var (client, server) = (client(), server())
        let context = try pencil.context
        #expect(client.initialResponse.text == "n,,n=user,r=\(clientNonce)")
        let first = try server.received(client.initialResponse, context)
        let challenge = SharedBytes(
            utf8: "r=\(clientNonce)\(serverNonce),s=W22ZaJ0SNY7soEsUEjb6gQ==,i=4096")
        #expect(first == .challenge(challenge))
        let proof = try #require(try client.received(challenge))
        #expect(
            proof.text == "c=biws,r=\(clientNonce)\(serverNonce),"
                + "p=dHzbZapWIk4jUhN+Ute9ytag9zjfMHgsqmmiz7AndVQ=")
        let last = SharedBytes(utf8: "v=6rriTRBi23WpRR/wtup+mMhUZUn/dB5nLTJRsjl95G4=")
        #expect(
            try server.received(proof, context)
                == .authenticated(
                    AuthenticatedIdentity(principal: "User:user"), serverMessage: last))
        #expect(try client.received(last) == nil)
    }

    @Test func `the SCRAM server rejects a wrong password and a nonce from another exchange`()
        throws
    {
        let context = try pencil.context
        var (client, server) = (client(password: "pen"), server())
        guard case .challenge(let challenge) = try server.received(client.initialResponse, context)
        else {
            Issue.record("the server must send a challenge")
            return
        }
        let proof = try #require(try client.received(challenge))
        var other = server
        #expect(throws: ServerAuthenticationError.self) { try server.received(proof, context) }
        let foreign = SharedBytes(utf8: "c=biws,r=elsewhere,p=dHzbZapW")
        #expect(throws: ServerAuthenticationError.self) { try other.received(foreign, context) }
    }

    @Test func `the SCRAM client rejects an invalid server signature`() throws {
        var client = client()
        _ = try client.received(
            SharedBytes(utf8: "r=\(clientNonce)more,s=W22ZaJ0SNY7soEsUEjb6gQ==,i=4096"))
        #expect(throws: ClientAuthenticationError.self) {
            try client.received(SharedBytes(utf8: "v=AAAA"))
        }
    }

    @Test(arguments: [
        "r=other,s=W22ZaJ0SNY7soEsUEjb6gQ==,i=4096",
        "r=rOprNGfwEbeRWgbNEkqO,s=W22ZaJ0SNY7soEsUEjb6gQ==,i=4096",
        "r=rOprNGfwEbeRWgbNEkqOx,s=W22ZaJ0SNY7soEsUEjb6gQ==,i=1",
        "r=rOprNGfwEbeRWgbNEkqOx,s=W22ZaJ0SNY7soEsUEjb6gQ==,i=2000000000",
        "r=rOprNGfwEbeRWgbNEkqOx,s=?,i=4096", "e=other-error", "",
    ])
    func `the SCRAM client rejects an invalid server-first message`(_ challenge: String) {
        var client = client()
        #expect(throws: ClientAuthenticationError.self) {
            try client.received(SharedBytes(utf8: challenge))
        }
    }

    @Test func `commas and equals signs in a SCRAM user name are escaped`() throws {
        let opening = client("a=b,c=2C").initialResponse
        #expect(opening.text.hasPrefix("n,,n=a=3Db=2Cc=3D2C,r="))
        #expect(ScramClientFirst(opening)?.user == "a=b,c=2C")
        #expect(ScramAttributes.unescaped("a=2Cb=3D") == "a,b=")
        #expect(ScramAttributes.unescaped("a=2") == nil)
    }

    @Test func `the tokenauth extension marks a SCRAM user name as a delegation token id`() {
        let first = ScramClientFirst(user: "id", nonce: "n", isToken: true)
        #expect(first.text == "n,,n=id,r=n,tokenauth=true")
        #expect(ScramClientFirst(SharedBytes(utf8: first.text)) == first)
    }

    @Test(arguments: [
        "", "n,,", "n,,n=a", "y,,n=a,r=b", "p=tls-unique,,n=a,r=b", "n,,r=b,n=a", "n,,n=,r=b",
        "n,x,n=a,r=b", "n,,n=a,r=", "n,,n=a=,r=b",
    ])
    func `a malformed SCRAM client-first message is rejected`(_ text: String) {
        #expect(ScramClientFirst(SharedBytes(utf8: text)) == nil)
    }
}
