import Bytes
import Cryptography
import Model
import Testing

@testable import SASL

@Suite("PLAIN")
struct PlainTests {
    private func result(of message: String) -> Result<
        AuthenticatedIdentity, ServerAuthenticationError
    > {
        do throws(ServerAuthenticationError) {
            return .success(
                try PlainSASLServer.identity(in: SharedBytes(utf8: message), ["ann": "secret"]))
        } catch {
            return .failure(error)
        }
    }

    @Test func `PLAIN authenticates a user with the correct password`() {
        let ann = AuthenticatedIdentity(principal: "User:ann")
        #expect(result(of: "\0ann\0secret") == .success(ann))
        #expect(result(of: "ann\0ann\0secret") == .success(ann))
        let client = SASLClientExchange(
            .plain(user: "ann", password: "secret"), nonce: "", now: Timestamp(0))
        #expect(client.initialResponse.text == "\0ann\0secret")
    }

    @Test func `PLAIN returns the same error for a wrong password and an unknown user`() {
        for user in ["ann", "bob"] {
            let message = "Authentication failed for user \(user): Invalid username or password"
            #expect(result(of: "\0\(user)\0wrong!") == .failure(.clientVisible(message)))
        }
    }

    @Test(arguments: [
        "", "ann", "\0ann", "\0\0secret", "\0ann\0", "bob\0ann\0secret", "\0a\0b\0c\0d",
    ])
    func `a malformed PLAIN message is rejected`(_ message: String) {
        #expect(throws: ServerAuthenticationError.self) { try result(of: message).get() }
    }
}
