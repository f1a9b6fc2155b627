import Bytes
import Ports
import RegistryClient
import SchemaFormats
import Synchronization
import Testing

/// A transport that responds with a fixed sequence of statuses and then repeats the last status.
private final class ScriptedRegistry: Sendable {
    let requestedURLs = Mutex<[String]>([])

    /// Returns a client of two registry instances. The status 0 stands for a refused connection.
    func client(statuses: [Int], body: String = #"{"schema":"\"int\""}"#) -> SchemaRegistryClient {
        var configuration = RegistryClientConfiguration(urls: ["http://a", "http://b"])
        (configuration.retriesMax, configuration.retryBackoff) = (1, .zero)
        return SchemaRegistryClient(configuration) { request throws(HTTPClientError) in
            let count = self.requestedURLs.withLock {
                $0.append(request.url)
                return $0.count
            }
            let status = statuses[min(count, statuses.count) - 1]
            guard status != 0 else { throw HTTPClientError(.failed, "connection refused") }
            return HTTPClientResponse(status: status, body: SharedBytes(utf8: body))
        }
    }

    /// The host of each request so far, as one letter each.
    var hosts: String { requestedURLs.withLock { $0.map { $0.dropFirst(7).prefix(1) }.joined() } }
}

@Suite("Schema registry client")
struct RegistryClientTests {
    private static let responses: [([Int], String, RegistryClientError.Kind?)] = [
        ([200], "a", nil), ([0, 200], "ab", nil), ([503, 429, 200], "aba", nil),
        ([0], "abab", .unavailable),
        ([500], "abab", .unavailable), ([404], "a", .rejected(code: 404)),
        ([0, 401], "ab", .rejected(code: 401)),
    ]

    @Test(arguments: responses)
    func `the registry client tries another URL or retries only after a temporary failure`(
        statuses: [Int], hosts: String, failure: RegistryClientError.Kind?
    ) {
        let registry = ScriptedRegistry()
        var kind: RegistryClientError.Kind?
        do { _ = try registry.client(statuses: statuses).schema(.id(1)) } catch {
            kind = error.kind
        }
        #expect(kind == failure)
        #expect(registry.hosts == hosts)
    }

    @Test func `the registry client does not repeat requests for cached schemas or to failed URLs`()
        throws
    {
        let registry = ScriptedRegistry()
        let client = registry.client(statuses: [0, 200])
        for id: Int32 in [1, 1, 2] { _ = try client.schema(.id(id)) }
        #expect(registry.hosts == "abb")
    }

    /// Each row has the registry's response, the serialized record, and a part of the expected message.
    @Test(arguments: [
        ("<html>", [UInt8]([0, 0, 0, 0, 1, 2]), "sent a response that is"),
        ("{}", [0, 0, 0, 0, 1, 2], "no valid schema"),
        (#"{"schema":"\"Missing\""}"#, [0, 0, 0, 0, 1, 2], "is not defined"),
        (#"{"schema":"\"int\""}"#, [7, 0, 0, 0, 1, 2], "Unknown magic byte 7"),
        (#"{"schema":"\"int\""}"#, [0, 0, 0, 0, 1], "ends in the middle of a value"),
        (
            #"{"schema":"{\"type\":\"record\",\"name\":\"R\",\"fields\":[{\"name\":\"a\",\"type\":\"int\"}]}"}"#,
            [0, 0, 0, 0, 1], "Field 'a'"
        ),
    ])
    func `the error for a record that cannot be decoded names the cause`(
        body: String, bytes: [UInt8], cause: String
    ) {
        let decoder = RecordDecoder(ScriptedRegistry().client(statuses: [200], body: body))
        let error = #expect(throws: RegistryClientError.self) {
            try decoder.decode(bytes, topic: "t", isKey: false)
        }
        #expect(error?.description.contains(cause) == true)
    }
}
