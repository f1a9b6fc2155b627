import MartletStreamsTesting
import Serialization
import StreamsCore
import StreamsDSL
import Testing

/// The test driver commits after each input record, so these tests put several words into one record.
@Suite struct CombinerTests {
    private let builder = StreamsBuilder()
    private let repartitionTopic = "app-totals-combined-repartition"

    /// The words of the input lines, grouped by their first character. The word `~` stands for a tombstone.
    private var words: KGroupedStream<String, String> {
        builder.stream("in", key: .string, value: .string)
            .flatMapValues { $0?.split(separator: " ").map { String($0) } ?? [] }
            .map { ($1?.first.map { String($0) }, $1 == "~" ? nil : $1) }
            .groupByKey()
    }

    private func run(_ lines: String..., handler: ErrorHandler = .fail) throws -> TopologyTestDriver
    {
        var options = ProcessingOptions(applicationID: "app")
        options.processingErrorHandler = handler
        let driver = try TopologyTestDriver(builder.build(), options: options)
        for line in lines { try driver.input("in", key: .string, value: .string).pipe(value: line) }
        return driver
    }

    private func partials<Value>(_ serde: Serde<Value>, in driver: TopologyTestDriver) throws
        -> [String]
    {
        try driver.output(repartitionTopic, key: .string, value: serde).readRecords()
            .map { "\($0.key, default: "~")=\($0.value, default: "~")" }
    }

    @Test func `a combined count repartitions one record per key and commit`() throws {
        words.combining().count(as: "totals").toStream().to("out")
        let driver = try run("b a b ~ b", "a a")
        #expect(try partials(.int64, in: driver) == ["b=3", "a=1", "a=2"])
        #expect(
            try driver.output("out", key: .string, value: .int64).readTable() == ["a": 3, "b": 3])
        #expect(driver.droppedRecords == 1)
    }

    @Test(arguments: [0, 450, 1 << 20])
    func `a combined reduction keeps the order of each key's values at any memory limit`(
        maxBytes: Int
    ) throws {
        words.combining(maxBytes: maxBytes).reduce(as: "totals") { $0 + $1 }.toStream().to("out")
        let rows = try run("a1 b1 a2 c1 a3 b2", "b3 a4").output("out", key: .string, value: .string)
        #expect(try rows.readTable() == ["a": "a1a2a3a4", "b": "b1b2b3", "c": "c1"])
    }

    @Test func `a combiner flushes early when its keys exceed the memory limit`() throws {
        _ = words.combining(maxBytes: 500).count(as: "totals")
        #expect(try partials(.int64, in: run("a b a c a a")) == ["a=2", "b=1", "c=1", "a=2"])
    }

    @Test func `a combiner flushes early when one growing value exceeds the memory limit`() throws {
        _ = words.combining(maxBytes: 2000).reduce(as: "totals") { $0 + $1 }
        let line = Array(repeating: String(repeating: "a", count: 1000), count: 5).joined(
            separator: " ")
        #expect(
            try run(line).readRawRecords(from: repartitionTopic).map(\.value?.count) == [
                2000, 2000, 1000,
            ])
    }

    @Test func `a combiner separates strings that are equal in Swift but have different bytes`()
        throws
    {
        _ = words.combining().count(as: "totals")
        #expect(
            try run("\u{E9} e\u{301}").readRawRecords(from: repartitionTopic).map(\.key?.count) == [
                2, 3,
            ])
    }

    @Test func `a skipped record leaves the partial result of its key unchanged`() throws {
        _ = words.combining().reduce(as: "totals") { sum, word in
            guard word != "a!" else { throw SerializationError("The word is not valid.") }
            return sum + word
        }
        #expect(try partials(.string, in: run("a1 a! a2", handler: .resume)) == ["a=a1a2"])
    }

    @Test func `a partial result has the largest timestamp of its records`() throws {
        builder.stream("in", key: .string, value: .string)
            .process { (context: ProcessorContext<String, String>) in
                ClosureProcessor<String, String> { _ in
                    for time: Int64 in [5, 9, 7] {
                        try context.forward(StreamRecord(key: "a", value: "", timestamp: time))
                    }
                }
            }
            .groupByKey().combining().count(as: "totals").toStream().to("out")
        #expect(try run("").readRawRecords(from: "out").map(\.timestamp) == [9])
    }

    @Test func `a commit includes the records that the last cache flush sends to a combiner`()
        throws
    {
        let cached = builder.stream("in", key: .string, value: .string)
            .processValues { (context: FixedKeyProcessorContext<String, String>) in
                CommitDelayedProcessor(context)
            }
            .toTable(as: "rows")
        _ = cached.toStream().groupBy { _, value in value }.combining().count(as: "totals")
        let driver = try run()
        try driver.input("in", key: .string, value: .string).pipe(key: "k", value: "a")
        #expect(try partials(.int64, in: driver) == ["a=1"])
    }

    @Test func `combining a stream that needs no repartitioning fails the build`() {
        _ = builder.stream("in", key: .string, value: .string).groupByKey().combining().count()
        let error = #expect(throws: TopologyError.self) { try builder.build() }
        #expect(error?.description.hasSuffix("Remove combining().") == true)
    }
}

/// A processor that holds its records until the task commits.
private final class CommitDelayedProcessor: FixedKeyProcessor {
    private var records: [FixedKeyRecord<String, String>] = []

    init(_ context: FixedKeyProcessorContext<String, String>) {
        context.beforeCommit { [self] in
            for record in exchange(&records, with: []) { try context.forward(record) }
        }
    }

    func process(_ record: FixedKeyRecord<String, String>) { records.append(record) }
}
