import Bytes
import Cryptography
import InternalRecords
import Model
import Testing

@testable import StorageTools
@testable import ToolKit

@Suite("SCRAM credentials added by storage format")
struct BootstrapScramCredentialTests {
    private static let salt = SharedBytes(utf8: "salt")

    private func credentials(_ text: String) throws -> UserScramCredentialRecord {
        try BootstrapScramCredential(text, newSalt: { Self.salt }).record
    }

    @Test func `a bootstrap SCRAM credential accepts a password or a salted password`() throws {
        let plain = try credentials("SCRAM-SHA-256=[name=ann,password=secret]")
        #expect(plain.name == "ann")
        #expect(plain.mechanism == ScramMechanism.sha256.rawValue)
        #expect(plain.iterations == 4096)
        #expect(plain.salt == Self.salt)
        let salted = try ScramMechanism.sha256.saltedPassword(
            "secret", salt: Self.salt, iterations: 4096)
        let same = try credentials(
            "SCRAM-SHA-256=[name=ann,iterations=4096,salt=\"\(Self.salt.base64)\","
                + "saltedpassword=\"\(salted.base64)\"]")
        #expect(same.storedKey == plain.storedKey)
        #expect(same.serverKey == plain.serverKey)
    }

    @Test(arguments: [
        "", "SCRAM-SHA-1=[name=ann,password=secret]", "SCRAM-SHA-256=name=ann,password=secret",
        "SCRAM-SHA-256=[password=secret]", "SCRAM-SHA-256=[name=ann]",
        "SCRAM-SHA-256=[name=ann,password=secret,iterations=4095]",
        "SCRAM-SHA-256=[name=ann,saltedpassword=AAAA]",
        "SCRAM-SHA-256=[name=ann,salt=?,password=secret]",
        "SCRAM-SHA-256=[name=ann,colour=red,password=secret]",
    ])
    func `an incomplete or invalid bootstrap SCRAM credential is rejected`(_ text: String) {
        #expect(throws: ToolFailure.self) { try credentials(text) }
    }
}
