import Bytes
import Model
import Testing

@testable import RegistryCore

@Suite("Recovery of the registry's store from the schemas topic")
struct RecoveryTests {
    private static let key = #"{"keytype":"SCHEMA","subject":"b","version":1}"#

    /// Each row has the key and the value of a corrupt record, and the next schema ID after that record.
    @Test(arguments: [
        ("not JSON", "{}", Int32(2)), (key, "not JSON", 2), (key, #"{"schema":"x"}"#, 2),
        (key, #"{"id":1,"schema":"another schema"}"#, 2), (key, #"{"id":7}"#, 8),
        (key, #"{"id":7,"schema":"x","schemaType":"XML"}"#, 8), (key, #"{"id":2000000000}"#, 2),
        (#"{"keytype":"MODE"}"#, #"{"mode":"X"}"#, 2),
        (#"{"keytype":"DELETE_SUBJECT","subject":"a"}"#, "{}", 2),
    ])
    func `replay skips a corrupt record but reserves a plausible schema ID found in it`(
        key: String, value: String, nextID: Int32
    ) throws {
        var registry = TestRegistry()
        try registry.send("POST /subjects/a/versions", registration(#""int""#))
        let before = try registry.send("GET /schemas").body
        let corrupt = EncodedRecord(key: SharedBytes(utf8: key), value: SharedBytes(utf8: value))
        #expect(throws: RegistryError.self) { try registry.replay([corrupt]) }
        #expect(try registry.send("GET /schemas").body == before)
        #expect(registry.store.nextID(in: ".") == nextID)
    }

    @Test func `a restarted registry restores every schema and setting from the schemas topic`()
        throws
    {
        var registry = TestRegistry()
        for (line, body) in [
            ("POST /subjects/a/versions", registration(#""int""#)),
            ("POST /subjects/:.c:a/versions", registration("{}", type: "JSON")),
            ("POST /subjects/b/versions", registration("message M {}", type: "PROTOBUF")),
            ("POST /subjects/gone/versions", registration(#""string""#)),
            ("PUT /config/a", #"{"compatibility":"FULL","normalize":true}"#),
            ("PUT /mode/a", #"{"mode":"READONLY"}"#), ("DELETE /subjects/b", ""),
            ("DELETE /subjects/gone", ""), ("DELETE /subjects/gone?permanent=true", ""),
        ] {
            try #require(try registry.send(line, body).code == 200, "\(line)")
        }
        let log = registry.log
        let compacted = log.indices.filter { index in
            log[index].value != nil && !log[(index + 1)...].contains { $0.key == log[index].key }
        }.map { log[$0] }
        for records in [log, compacted] {
            var restored = TestRegistry()
            try restored.replay(records)
            for line in [
                "GET /schemas?deleted=true", "GET /contexts", "GET /config/a", "GET /mode/a",
            ] {
                #expect(try restored.send(line).body == registry.send(line).body)
            }
            #expect(restored.store.nextID(in: ".") == 4)
        }
    }

    /// Each row has an error of the group coordinator, and whether the elected writer keeps its role.
    @Test(arguments: [
        (ErrorCode.rebalanceInProgress, true), (.notCoordinator, true), (.illegalGeneration, false),
        (.unknownMemberId, false), (.fencedInstanceId, false), (.inconsistentGroupProtocol, false),
    ])
    func `the registry writer resigns only after an error that ends its group membership`(
        code: ErrorCode, staysWriter: Bool
    ) {
        var election = WriterElection(WriterElection.Configuration(url: "a"))
        election.synced(assignment: SharedBytes(utf8: "a"), now: .zero)
        election.requestFailed(code, now: .zero)
        #expect(election.writerURL(at: .zero) == (staysWriter ? "a" : nil))
    }
}
