import Bytes
import Model
import Testing

@testable import Cryptography

@Suite("SCRAM key derivation")
struct ScramKeysTests {
    private func bytes(_ hex: String) -> SharedBytes {
        let digits = Array(hex)
        return SharedBytes(
            stride(from: 0, to: digits.count, by: 2).map {
                UInt8(String(digits[$0..<$0 + 2]), radix: 16) ?? 0
            })
    }

    private let salt = "5b6d99689d12358eeca04b141236fa81"

    /// The RFC example uses the user name `user`, the password `pencil` and 4096 iterations.
    @Test func `SCRAM-SHA-256 keys match the proof and signature in the RFC 7677 example`() throws {
        let salted = try ScramMechanism.sha256.saltedPassword(
            "pencil", salt: bytes(salt), iterations: 4096)
        let keys = try ScramMechanism.sha256.keys(ofSaltedPassword: salted)
        let nonce = "rOprNGfwEbeRWgbNEkqO%hvYDpWUa2RaTCAfuxFIlj)hNlF$k0"
        let messages = SharedBytes(
            utf8: "n=user,r=rOprNGfwEbeRWgbNEkqO,r=\(nonce),s=W22ZaJ0SNY7soEsUEjb6gQ==,i=4096,"
                + "c=biws,r=\(nonce)")
        let serverSignature = try Digest.sha256.hmac(messages, pbkdf2: keys.serverKey)
        #expect(
            serverSignature
                == bytes("eabae24d1062db75a9451ff0b6ea7e98c8546549ff741e672d3251b2397de46e"))

        let proof = bytes("747cdb65aa56224e2352137e52d7bdcad6a0f738df30782caa69a2cfb0277554")
        let clientSignature = try Digest.sha256.hmac(messages, pbkdf2: keys.storedKey)
        let clientKey = SharedBytes(zip(proof.array, clientSignature.array).map { $0 ^ $1 })
        #expect(try Digest.sha256.hash(clientKey) == keys.storedKey)
    }

    /// The expected values were computed with Python's hashlib.
    @Test func `SCRAM-SHA-512 keys match the reference values`() throws {
        let salted = try ScramMechanism.sha512.saltedPassword(
            "pencil", salt: bytes(salt), iterations: 4096)
        let keys = try ScramMechanism.sha512.keys(ofSaltedPassword: salted)
        #expect(
            keys.storedKey
                == bytes(
                    "e8002e6f7d3ae446119b216933644dc2a2be7869eb918b8459b5e7d7d2ec1260"
                        + "6aceef106825cd735170a675fd3611f684affad1dce3f43a0ee43bd590e1dbbe"))
        #expect(
            keys.serverKey
                == bytes(
                    "8d91db6230b5687874fe129bc7206e1858c3ae08e02934f57ac03b6b05a229c4"
                        + "59d28ff46f5c9611e6c179256490215ec1ff759cb0df285db89af0f99e613aac"))
    }

    @Test func `SCRAM key derivation accepts an empty password and salt`() throws {
        for mechanism in ScramMechanism.allCases {
            let salted = try mechanism.saltedPassword("", salt: .empty, iterations: 1)
            #expect(salted.count == (mechanism == .sha256 ? 32 : 64))
            #expect(try mechanism.keys(ofSaltedPassword: .empty).storedKey.count == salted.count)
        }
    }
}
