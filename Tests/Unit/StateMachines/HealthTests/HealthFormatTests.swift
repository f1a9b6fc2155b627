import InternalRecords
import Model
import Testing
import TextFormats

@testable import Health

/// The JSON reports that nodes of version 0.1.0 send to each other and to the tools. A later version may add members,
/// but must still decode these reports, so a report in this file must never change (docs/design/formats.md).
@Suite("Frozen health reports")
struct HealthFormatTests {
    private static let remoteLog = """
        {"topic": "t", "partition": 1, "isMetadataLoaded": true, "localSize": 2, "remoteSize": 3,
         "remoteSegments": 4, "uploadLagBytes": 5, "uploadLagSegments": 6, "uploadStallMs": 7,
         "errors": [{"operation": "upload", "cause": "access-denied", "message": "m", "ageMs": 8}]}
        """

    private static let node = #"""
        {"id": 1, "time": 2, "isBroker": false, "isController": true, "logBytes": 3, "uptimeMs": 4,
         "stall": "s", "scrapeAgeMs": 5, "advertisedAddressFailure": "a", "fencedTopics": ["t"],
         "unreachablePeers": [{"id": 2, "listener": "broker", "address": "h:1", "cause": "c"}],
         "replicaSettings": {"default.replication.factor": 3, "min.insync.replicas": 2},
         "directories": [{"path": "/d", "state": "full", "isMetadataOnly": true,
           "bytes": {"total": 9, "free": 8, "msLeft": 7}, "inodes": {"total": 6, "free": 5, "msLeft": 4}}],
         "certificates": [{"listener": "SSL", "expiresAt": 3, "validFrom": 1, "lifetimeMs": 2}],
         "failingRequests": [{"partition": "t-1", "operation": "write", "durationMs": 2, "cause": "c"}],
         "failingServices": [{"kind": "quota", "durationMs": 1, "cause": "c"}],
         "sustainedFailures": [{"scope": "task", "name": "n", "durationMs": 1, "cause": "c",
           "remedy": "r", "isOutage": true}],
         "hangingTransactions": [{"partition": "t-1", "startOffset": 2, "durationMs": 3}],
         "slowReplicas": [{"broker": 2, "path": "/d", "latencyMs": 4, "referenceMs": 3}],
         "outdatedReplicas": [{"partition": "t-1", "obstacle": "o"}],
         "setAside": "lost\t1\t2\tt-1 at 3\nunconfirmed\t0\t0\t",
         "tieredPartitions": [\#(remoteLog)],
         "mirrors": [{"name": "m", "coordinator": 1, "bootstrapServers": "h:1", "sourceFailure": "f",
           "problems": ["p"], "divergedTopics": ["d"], "warnings": ["w"], "lag": 2, "lagMs": 3, "cutAgeMs": 4,
           "topics": [{"name": "t", "state": "MIRRORING", "partitionCount": 1, "failure": "f",
             "lag": 2, "lagMs": 3, "cutAgeMs": 4}]}]}
        """#

    /// Returns an entry `path=value` for each scalar value in `json`.
    private func scalars(in json: JSONValue, at path: String = "") -> [String] {
        if let members = json.members {
            return members.flatMap { scalars(in: $0.value, at: "\(path).\($0.name)") }
        }
        guard let elements = json.array else { return ["\(path)=\(json.text())"] }
        return elements.enumerated().flatMap { scalars(in: $1, at: "\(path)[\($0)]") }
    }

    /// Returns the values of `report` that are missing after `recode` has decoded and encoded the report.
    private func lostValues(of report: String, _ recode: (JSONValue) -> JSONValue?) throws
        -> Set<String>
    {
        let json = try JSONValue(parsing: report)
        return Set(scalars(in: json)).subtracting(scalars(in: recode(json) ?? .null))
    }

    @Test func `every value of a node's health data is decoded and encoded again`() throws {
        #expect(try lostValues(of: Self.node) { NodeHealthData($0)?.json } == [])
    }

    @Test func `every value of a remote log's status is decoded and encoded again`() throws {
        #expect(try lostValues(of: Self.remoteLog) { TieredPartitionStatus($0)?.wireValue } == [])
    }

    @Test func `every value of the relayed responses of controllers is decoded and encoded again`()
        throws
    {
        let report = #"[\#(Self.node), {"id": 2, "error": "e"}, {"id": 3, "isUnsupported": true}]"#
        let lost = try lostValues(of: report) { json in
            let responses = NodeResponse.relayed(in: json).sorted { $0.key < $1.key }
            return .array(responses.map { $0.value.json(of: $0.key) })
        }
        #expect(lost == [])
    }

    @Test func `the enumerated values of the health data keep their names`() {
        func expect<Value: RawRepresentable<String>>(_ type: Value.Type, _ names: String...) {
            #expect(names.filter { Value(rawValue: $0) == nil } == [], "\(type)")
        }
        expect(DirectoryHealthData.State.self, "online", "full", "offline")
        expect(UnreachablePeer.Listener.self, "broker", "controller")
        expect(FailingRequests.Operation.self, "write", "read")
        expect(FailingService.Kind.self, "coordinator", "quota")
        expect(Failure.Scope.self, "listener", "api", "partition", "task", "configuration")
        expect(
            TieredPartitionStatus.Operation.self, "upload", "read", "delete", "lead", "restore",
            "configure", "follow", "enable")
        let phases: Set = [
            "LOG_ALIGNMENT", "LOG_TRUNCATION", "MIRRORING", "PAUSED", "SWITCHING", "STOPPING",
            "STOPPED", "FAILED",
        ]
        #expect(phases.subtracting(MirrorPhase.allCases.map(\.name)) == [])
    }
}
