import Serialization
@testable import StreamsCore
import Testing

@Suite("Error handlers")
struct ErrorHandlerTests {
    /// An input whose third record fails in one processing step.
    struct FailureCase: Sendable {
        let kind: StreamsError.Kind
        let node: String
        let badValue: String

        var input: [String] { ["1", "1", badValue] }
    }

    private static let failures = [
        FailureCase(kind: .deserialization, node: "source", badValue: "x"),
        FailureCase(kind: .processing, node: "count", badValue: "13"),
        FailureCase(kind: .production, node: "sink", badValue: "7"),
    ]

    private func makeTaskFixture(resuming kinds: [StreamsError.Kind]) throws -> TaskFixture {
        try TaskFixture { options in
            options.deadLetterTopic = "dead"
            if kinds.contains(.deserialization) { options.deserializationErrorHandler = .resume }
            if kinds.contains(.processing) { options.processingErrorHandler = .resume }
            if kinds.contains(.production) { options.productionErrorHandler = .resume }
        }
    }

    @Test(arguments: failures)
    func `an error stops the task even if handlers for other error kinds skip records`(
        failure: FailureCase
    ) throws {
        let fixture = try makeTaskFixture(
            resuming: Self.failures.map(\.kind).filter { $0 != failure.kind })
        let error = try #require(fixture.process(failure.input))
        #expect(error.kind == failure.kind && error.processor == failure.node)
        #expect(error.input == InputPosition(topic: "in", partition: 2, offset: 2))
        #expect(fixture.values(in: "dead") == [failure.badValue])
    }

    @Test(arguments: failures)
    func `a skipped record goes to the dead letter topic and its offset is committed`(
        failure: FailureCase
    ) throws {
        let fixture = try makeTaskFixture(resuming: [failure.kind])
        #expect(fixture.process(failure.input) == nil)
        #expect(fixture.values(in: "out") == ["1", "2"])
        #expect(fixture.values(in: "dead") == [failure.badValue])
        #expect(fixture.task.totals.droppedRecords == 1)
        #expect(try fixture.task.prepareCommit().map(\.offset) == [3])
    }

    @Test func `a dead letter has the topic, partition and offset of its input record as headers`()
        throws
    {
        let fixture = try makeTaskFixture(resuming: [.deserialization])
        fixture.process(["1", "x"])
        let headers = fixture.collector.records.last?.headers.suffix(3).map {
            "\($0.key)=\(String(decoding: $0.value ?? [], as: UTF8.self))"
        }
        let expected = ["topic=in", "partition=2", "offset=1"].map { "__streams.errors." + $0 }
        #expect(headers == expected)
    }

    @Test func `the dead letters that an error handler returns replace the default dead letter`()
        throws
    {
        let fixture = try TaskFixture { options in
            options.deadLetterTopic = "dead"
            options.processingErrorHandler = ErrorHandler { _, record in
                .init(resumes: true, deadLetters: [("custom", record)])
            }
        }
        fixture.process(["13"])
        #expect(fixture.collector.records.map(\.topic) == ["custom"])
    }

    @Test(arguments: [OutputRecord.Purpose.sink, .changelog, .deadLetter])
    func `the production error handler can skip only the undeliverable records of sinks`(
        purpose: OutputRecord.Purpose
    ) throws {
        let fixture = try makeTaskFixture(resuming: [.production])
        let result = Result {
            try fixture.task.handleProductionError(
                SerializationError("rejected"),
                record: FailedRecord(key: nil, value: [], timestamp: 0),
                origin: OutputOrigin(purpose: purpose))
        }
        if case .success = result { #expect(purpose == .sink) } else { #expect(purpose != .sink) }
    }

    @Test func `a corrupt store stops the task even if every handler skips records`() throws {
        let backend = InMemoryBackend()
        let counts = backend.openKeyspace(named: "counts")
        backend.write([.put(keyspace: counts, key: Array("k".utf8), value: [])])
        let fixture = try TaskFixture(backend: backend) { options in
            options.processingErrorHandler = .resume
            options.deadLetterTopic = "dead"
        }
        let error = try #require(fixture.process(["1"]))
        #expect(error.kind == .state && (error.cause as? StateStoreError)?.kind == .corrupt)
        #expect(fixture.collector.records.isEmpty)
    }

    @Test(
        arguments: [
            (TimestampPolicy.failOnInvalid, [50], true), (.skipInvalid, [50], false),
            (.usePartitionTime, [50, 50], false), (.wallClock, [0, 0], false),
        ] as [(TimestampPolicy, [Int64], Bool)])
    func `the timestamp policy determines what happens to a record with a negative timestamp`(
        policy: TimestampPolicy, timestamps: [Int64], fails: Bool
    ) throws {
        let fixture = try TaskFixture { $0.timestampPolicy = policy }
        fixture.process(["1"], timestamp: 50)
        #expect(fixture.process(["1"], timestamp: -1)?.kind == (fails ? .timestamp : nil))
        #expect(fixture.collector.records.map(\.timestamp) == timestamps)
    }
}
