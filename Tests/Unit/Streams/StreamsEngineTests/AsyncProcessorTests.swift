import MartletStreamsTesting
import Serialization
import StreamsCore
import StreamsDSL
import Testing

/// A task whose asynchronous processor `lookup` copies records from `in` to `out`. The test decides when calls finish.
private final class AsyncTaskFixture {
    let task: StreamTask
    let collector = TaskFixture.OutputCollector()
    private var position: Int64 = 0

    /// Creates the task. A processor before `lookup` and a processor after it each forward a record from a punctuation
    /// of the given type. The processor after `lookup` also appends the stream time to each key.
    init(
        maxConcurrency: Int = 16, before: PunctuationType? = nil, after: PunctuationType? = nil,
        configure: (inout ProcessingOptions) -> Void = { _ in }
    ) throws {
        var topology = Topology()
        func addPunctuator(
            _ name: String, _ type: PunctuationType?, to parent: TopologyNode<String, String>
        )
            throws -> TopologyNode<String, String>
        {
            try topology.addProcessor(name, parents: [parent]) {
                (context: ProcessorContext<String, String>) in
                if let type {
                    try context.schedule(every: .milliseconds(10), type, anchor: 10) {
                        try context.forward(StreamRecord(key: nil, value: "tick", timestamp: $0))
                    }
                }
                return ClosureProcessor<String, String> { record in
                    let key =
                        name == "after" ? "\(record.key ?? "")@\(context.streamTime)" : record.key
                    try context.forward(record.withKey(key))
                }
            }
        }
        let source = try topology.addSource("source", topics: "in", key: .string, value: .string)
        let first = try addPunctuator("before", before, to: source)
        let lookup = try topology.addAsyncProcessor(
            "lookup", parents: [first], options: AsyncOptions(maxConcurrency: maxConcurrency)
        ) { [$0] }
        let last = try addPunctuator("after", after, to: lookup)
        try topology.addSink("sink", topic: "out", parents: [last], key: .string, value: .string)
        var options = ProcessingOptions(applicationID: "app")
        configure(&options)
        task = StreamTask(
            id: TaskFixture.id,
            subtopology: try TopologyPlan(topology, applicationID: "app").merged,
            state: try TaskState(stores: [], persistentBackend: nil), options: options,
            collector: collector)
        try task.start(inputTopics: ["in"], committed: [], cacheBudget: nil, global: nil, now: 0)
    }

    /// Adds one record for each character of `keys`. A record's value and timestamp are its offset. Returns the number
    /// of records that the task has processed.
    @discardableResult
    func process(_ keys: String) throws -> Int {
        let records = zip(position..., keys).map {
            InputRecord(offset: $0, timestamp: $0, key: Array($1.utf8), value: Array("\($0)".utf8))
        }
        position += Int64(records.count)
        try task.add(records, toInput: 0, position: position, lag: 0, now: 0)
        return try task.process(limit: .max, now: 0)
    }

    func finish(_ calls: some Sequence<AsyncCall>) async throws {
        for call in calls { call.finish(await call.operation()) }
        _ = try task.forwardAsyncResults(now: 0)
    }

    var output: [String] {
        collector.records.map { String(decoding: $0.value ?? [], as: UTF8.self) }
    }
}

struct AsyncProcessorTests {
    @Test func `results are forwarded in input order although the calls finish in another order`()
        async throws
    {
        let fixture = try AsyncTaskFixture()
        try fixture.process("abc")
        let calls = fixture.task.takeStartableAsyncCalls()
        try await fixture.finish(calls.dropFirst().reversed())
        #expect(fixture.output.isEmpty)
        try await fixture.finish(calls.prefix(1))
        #expect(fixture.output == ["0", "1", "2"])
        #expect(fixture.collector.records.map(\.origin.input?.offset) == [0, 1, 2])
    }

    @Test func `downstream processors see the stream time at which each record was read`()
        async throws
    {
        let fixture = try AsyncTaskFixture()
        try fixture.process("abc")
        try await fixture.finish(fixture.task.takeStartableAsyncCalls())
        #expect(
            fixture.collector.records.map(\.key) == ["a@0", "b@1", "c@2"].map { Array($0.utf8) })
        #expect(fixture.task.streamTime == 2)
    }

    @Test func `a call starts only after the previous call with the same key has finished`()
        async throws
    {
        let fixture = try AsyncTaskFixture()
        try fixture.process("abb")
        let calls = fixture.task.takeStartableAsyncCalls()
        #expect(calls.count == 2 && fixture.task.takeStartableAsyncCalls().isEmpty)
        try await fixture.finish(calls.suffix(1))
        #expect(fixture.task.takeStartableAsyncCalls().count == 1)
    }

    @Test(arguments: [("abcdefg", 5), ("aaaabcd", 4)])
    func `a task takes no input at the concurrency limit or at the limit of calls per key`(
        keys: String, limit: Int
    ) async throws {
        let fixture = try AsyncTaskFixture(maxConcurrency: 5)
        #expect(try fixture.process(keys) == limit)
        try await fixture.finish(fixture.task.takeStartableAsyncCalls().prefix(1))
        #expect(try fixture.process("") == 6 - limit)
    }

    @Test func `a task cannot commit until the results of all its records are forwarded`()
        async throws
    {
        let fixture = try AsyncTaskFixture(maxConcurrency: 2)
        try fixture.process("abc")
        let calls = fixture.task.takeStartableAsyncCalls()
        try await fixture.finish(calls.prefix(1))
        #expect(try !fixture.task.drainForCommit())
        try await fixture.finish(calls.suffix(1))
        #expect(try fixture.task.drainForCommit())
        #expect(try fixture.task.prepareCommit().map(\.offset) == [2])
    }

    @Test func `a closed task discards the results of its calls`() async throws {
        let fixture = try AsyncTaskFixture()
        try fixture.process("a")
        let calls = fixture.task.takeStartableAsyncCalls()
        try fixture.task.close()
        try await fixture.finish(calls)
        #expect(calls.count == 1 && fixture.output.isEmpty)
    }

    @Test func `the error of a call names the topic, partition, offset and processor`() async throws
    {
        let fixture = try AsyncTaskFixture()
        try fixture.process("abc")
        let calls = fixture.task.takeStartableAsyncCalls()
        calls[1].finish(calls[1].timeoutOutcome)
        let error = await #expect(throws: StreamsError.self) { try await fixture.finish(calls) }
        #expect(error?.input == InputPosition(topic: "in", partition: 2, offset: 1))
        #expect(error?.processor == "lookup" && error?.cause is AsyncTimeoutError)
        #expect(fixture.output == ["0"])
    }

    @Test func `the dead letter of a failed call contains the bytes of its input record`()
        async throws
    {
        let fixture = try AsyncTaskFixture {
            ($0.processingErrorHandler, $0.deadLetterTopic) = (.resume, "errors")
        }
        try fixture.process("abc")
        let calls = fixture.task.takeStartableAsyncCalls()
        calls[1].finish(.failure(SerializationError("The service failed.")))
        try await fixture.finish(calls)
        #expect(fixture.output == ["0", "1", "2"])
        #expect(fixture.collector.records.map(\.topic) == ["out", "errors", "out"])
    }

    @Test func `a stream-time punctuation waits for the results of all earlier records`()
        async throws
    {
        let fixture = try AsyncTaskFixture(after: .streamTime)
        #expect(try fixture.process("abcdefghijklm") == 11)
        try await fixture.finish(fixture.task.takeStartableAsyncCalls())
        #expect(fixture.output == (0...10).map { "\($0)" } + ["tick"])
        #expect(try fixture.process("") == 2)
    }

    @Test
    func `a wall-clock punctuation waits for a full queue and then runs before further input`()
        async throws
    {
        let fixture = try AsyncTaskFixture(maxConcurrency: 1, before: .wallClock)
        try fixture.process("ab")
        try fixture.task.advanceWallClock(to: 10)
        #expect(fixture.task.totals.punctuations == 0)
        try await fixture.finish(fixture.task.takeStartableAsyncCalls())
        #expect(try fixture.process("") == 0)
        try fixture.task.advanceWallClock(to: 11)
        try await fixture.finish(fixture.task.takeStartableAsyncCalls())
        #expect(try fixture.process("") == 1 && fixture.output == ["0", "tick"])
    }

    @Test(arguments: [AsyncOptions(maxConcurrency: 0), AsyncOptions(timeout: .zero)])
    func `a topology rejects an asynchronous processor with invalid limits`(options: AsyncOptions)
        throws
    {
        var topology = Topology()
        let source = try topology.addSource("source", topics: "in", key: .string, value: .string)
        #expect(throws: TopologyError.self) {
            try topology.addAsyncProcessor("lookup", parents: [source], options: options) { [$0] }
        }
    }
}

struct AsyncOperatorTests {
    private let builder = StreamsBuilder()
    private let options = AsyncOptions(maxConcurrency: 2, timeout: .seconds(600))
    private var input: KStream<String, String> { builder.stream("in") }

    private func run(_ values: [String?]) async throws -> [String?] {
        let driver = try TopologyTestDriver(builder.build())
        for value in values {
            try driver.input("in", key: .string, value: .string).pipe(key: "k", value: value)
        }
        try await driver.completeAsyncCalls()
        return try driver.output("out", key: .string, value: .string).readValues()
    }

    @Test func `chained asynchronous operators receive tombstones and can produce tombstones`()
        async throws
    {
        input.processAsync(options) { [$0, $0] }
            .mapValuesAsync(options) { _, value -> String? in value == nil ? "deleted" : nil }
            .to("out", key: .string, value: .string)
        #expect(
            try await run([nil, "a", nil]) == [
                "deleted", "deleted", nil, nil, "deleted", "deleted",
            ])
    }

    @Test func `a commit waits for the calls that the flush of a record cache causes`() async throws
    {
        input.groupByKey().count().toStream()
            .mapValuesAsync(options) { _, count -> String? in count.map { String($0) } }
            .to("out", key: .string, value: .string)
        #expect(try await run(["a", "b", "c"]) == ["1", "3"])
    }

    @Test func `the test driver cancels a call that exceeds its timeout`() async throws {
        let (cancellations, reporter) = AsyncStream.makeStream(of: Void.self)
        input.mapValuesAsync(AsyncOptions(timeout: .milliseconds(1))) { _, value -> String? in
            let (never, source) = AsyncStream.makeStream(of: Void.self)
            for await _ in never {}
            source.finish()
            reporter.finish()
            return value
        }.to("out", key: .string, value: .string)
        let error = await #expect(throws: StreamsError.self) { try await run(["a"]) }
        #expect(error?.cause is AsyncTimeoutError)
        for await _ in cancellations {}
    }
}
