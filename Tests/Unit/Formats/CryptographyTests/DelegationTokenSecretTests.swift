import Bytes
import Cryptography
import Model
import Testing

@Suite("Delegation token secret")
struct DelegationTokenSecretTests {
    private let secret = DelegationTokenSecret("secret")
    private let token = "AAAAAAAAAAAAAAAAAAAAZA"

    /// The expected value was computed with Python's hmac module.
    @Test func `the HMAC of a delegation token id matches the reference value`() throws {
        #expect(
            try secret.signature(ofToken: token).base64
                == "d8KEDGrc3oCN8twTDq6r4GiRyVNHdr9/1ZE+K7BVXAM7qLsElNzBFfgj1OGPKtlOwDu+S+WJzeTQAtaZDxFW8A=="
        )
    }

    /// The expected values were computed with Python's hashlib, using the base64-encoded HMAC as the password.
    @Test(arguments: [
        (
            ScramMechanism.sha256, "57tu1Bj7hYVCID4MVFWqCLRrH7p6ux7P0Yj2UW6QSE0=",
            "kzX/GtRtHbFs/dgfFsd/t10ZvmPpOAV3avQOV3e81vo="
        ),
        (
            .sha512,
            "QwCJ7jpPt1dwvbMZ25c7cGiEbt8Bb4Ke7tthvTPlfWySu4hZmuKAz42jLFcbYySYlQwrrz/bmt+u0P6q27rqxg==",
            "n1PkZealWh8U0Y/J2jCkZb2v7iL2W5+5KmTykZNQ66Twd2gelNRtRKOqQSisWhdiy8ovg3xhffP83EHDjq/MRQ=="
        ),
    ])
    func `the SCRAM keys of a delegation token match the reference values`(
        _ mechanism: ScramMechanism, storedKey: String, serverKey: String
    ) throws {
        let keys = try secret.keys(ofToken: token, mechanism)
        #expect(keys.storedKey.base64 == storedKey)
        #expect(keys.serverKey.base64 == serverKey)
    }
}
