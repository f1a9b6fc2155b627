import Bytes
import HTTP
import Testing
import TextFormats

@testable import RegistryCore

/// A registry without I/O. It evaluates each request against its store and replays the resulting records.
struct TestRegistry {
    private(set) var store = SchemaStore()
    /// Every record that has been written, in order.
    private(set) var log: [EncodedRecord] = []

    /// Sends a request such as `GET /subjects`. Returns the status of a success, or the error code of a failure.
    @discardableResult
    mutating func send(_ line: String, _ body: String = "", as permissions: TopicPermissions? = nil)
        throws -> (code: Int, body: String)
    {
        let parts = line.split(separator: " ").map(String.init)
        let http = try #require(
            HTTPRequest(method: parts[0], target: parts[1], body: SharedBytes(utf8: body)))
        let decision = RegistryDecision(
            try RegistryRequest(http), store: store, settings: RegistrySettings(),
            permissions: permissions)
        switch decision {
        case .success(let success): return (success.status, success.body)
        case .failure(let error): return (error.code.rawValue, error.description)
        case .needsPermissions(let topics): return (0, "\(topics)")
        case .write(let records, let success):
            try replay(records)
            return (success.status, success.body)
        }
    }

    mutating func replay(_ records: [EncodedRecord]) throws {
        for record in records {
            log.append(record)
            try store.replay(ReplayableRecord(key: record.key, value: record.value))
        }
    }
}

/// Returns the body of a request that registers a schema. `more` has further members, each followed by a comma.
func registration(_ schema: String, type: String = "AVRO", more: String = "") -> String {
    #"{\#(more)"schemaType":"\#(type)","schema":\#(JSONValue.string(schema).text())}"#
}
