import Bytes
import InternalRecords
import Metadata
import Model
import TestSupport
import Testing

@testable import Controller

@Suite("SCRAM credential changes")
struct ScramTests {
    private func key(_ user: Identifier, _ mechanism: Int8 = 1) -> ScramCredentialKey {
        ScramCredentialKey(user: user, mechanism: mechanism)
    }

    private func credential(
        _ user: Identifier, _ mechanism: Int8 = 1, iterations: Int32 = 4096, saltCount: Int = 20
    ) -> ScramAlteration {
        var record = UserScramCredentialRecord()
        record.name = user
        record.mechanism = mechanism
        record.iterations = iterations
        record.salt = SharedBytes([UInt8](repeating: 7, count: saltCount))
        record.storedKey = SharedBytes([1])
        return .set(record)
    }

    private func alter(_ cluster: inout ControllerFixture, _ alterations: ScramAlteration...)
        -> [String]
    {
        cluster.applyResult(cluster.controller.alterScramCredentials(alterations)).map {
            "\($0.user): \($0.error?.code.name ?? "done")"
        }
    }

    @Test func `SCRAM credentials can be set, replaced and removed`() {
        var cluster = ControllerFixture()
        #expect(
            alter(&cluster, credential("ben"), credential("ann", 2)) == ["ann: done", "ben: done"])
        #expect(alter(&cluster, credential("ann", 1)) == ["ann: done"])
        #expect(alter(&cluster, credential("ann", iterations: 8192)) == ["ann: done"])
        #expect(cluster.image.scramCredentials[key("ann")]?.iterations == 8192)
        #expect(alter(&cluster, .remove(key("ann")), .remove(key("ben"))).count == 2)
        #expect(cluster.image.scramCredentials.map(\.key) == [key("ann", 2)])
    }

    @Test func `an invalid SCRAM credential change is rejected with the matching error`() {
        var cluster = ControllerFixture()
        let cases: [(ScramAlteration, ErrorCode)] = [
            (credential(""), .unacceptableCredential),
            (credential("ann", 0), .unsupportedSaslMechanism),
            (credential("ann", 3), .unsupportedSaslMechanism),
            (credential("ann", iterations: 4095), .unacceptableCredential),
            (credential("ann", iterations: 16_385), .unacceptableCredential),
            (credential("ann", saltCount: 1_025), .unacceptableCredential),
            (.remove(key("ann")), .resourceNotFound),
            (.remove(key("ann", 9)), .unsupportedSaslMechanism),
        ]
        for (alteration, error) in cases {
            #expect(alter(&cluster, alteration) == ["\(alteration.key.user): \(error.name)"])
        }
        #expect(cluster.image.scramCredentials.isEmpty)
    }

    @Test func `a request with two SCRAM credential changes for a user applies neither`() {
        var cluster = ControllerFixture()
        #expect(
            alter(&cluster, credential("ann"), credential("ann", 2), credential("ben"))
                == ["ann: DUPLICATE_RESOURCE", "ben: done"])
        #expect(
            alter(&cluster, .remove(key("ben")), credential("ben"), credential("cy"))
                == ["ben: DUPLICATE_RESOURCE", "cy: done"])
        #expect(cluster.image.scramCredentials.map(\.key) == [key("ben"), key("cy")])
    }

    @Test func `SCRAM credentials are rejected if the metadata version does not support them`() {
        var cluster = ControllerFixture(metadataVersion: 10)
        #expect(alter(&cluster, credential("ann")) == ["ann: UNSUPPORTED_VERSION"])
    }
}
