import MartletStreamsTesting
import Serialization
import StreamsCore
import Testing

@Suite("Stream tasks")
struct TaskTests {
    private typealias Context = ProcessorContext<String, String>
    private typealias Step = ClosureProcessor<String, String>

    private final class OutputCollector: RecordCollector {
        var timestamps: [Int64] = []
        func send(_ record: OutputRecord) { timestamps.append(record.timestamp) }
    }

    /// Returns a topology that copies `in` and `other` to `out` through one processor.
    private func makeSingleProcessorTopology(_ make: @escaping @Sendable (Context) throws -> Step)
        throws -> Topology
    {
        var topology = Topology()
        let source = try topology.addSource(
            "source", topics: ["in", "other"], key: .string, value: .string)
        let step = try topology.addProcessor("step", parents: [source], make)
        try topology.addSink("sink", topic: "out", parents: [step], key: .string, value: .string)
        return topology
    }

    private func makeCountingTopology(store name: String) throws -> Topology {
        let counts = Stores.keyValue(name, key: .string, value: .int64).withCaching()
        var topology = Topology()
        try topology.addRepartitionTopic("words")
        let input = try topology.addSource("input", topics: "in", key: .string, value: .string)
        try topology.addSink(
            "write", topic: "words", parents: [input], key: .string, value: .string)
        let words = try topology.addSource("read", topics: "words", key: .string, value: .string)
        try topology.addProcessor("count", parents: [words], stores: [counts]) {
            (context: Context) in
            let store = try context.store(counts)
            return Step { try store.put($0.key ?? "", (store.get($0.key ?? "") ?? 0) + 1) }
        }
        return topology
    }

    @Test
    func `the test driver routes records through internal topics that a test can read`()
        throws
    {
        let driver = try TopologyTestDriver(makeCountingTopology(store: "counts"))
        for key in ["a", "b", "a"] {
            try driver.input("in", key: .string, value: .string).pipe(key: key, value: "")
        }
        #expect(driver.producedTopics == ["test-counts-changelog", "test-words"])
        #expect(
            try driver.output("test-counts-changelog", key: .string, value: .int64).readValues()
                == [1, 1, 2])
    }

    @Test
    func `a topology's Kafka-style description and its state summary identify each store by name`()
        throws
    {
        let expected = """
            Topologies:
               Sub-topology: 0
                Source: input (topics: [in])
                  --> write
                Sink: write (topic: words)
                  <-- input

              Sub-topology: 1
                Source: read (topics: [words])
                  --> count
                Processor: count (stores: [a])
                  --> none
                  <-- read


            """
        #expect(try makeCountingTopology(store: "a").describe().description == expected)
        let saved = try StateSummary(
            TopologyPlan(makeCountingTopology(store: "a"), applicationID: "app"))
        let renamed = try StateSummary(
            TopologyPlan(makeCountingTopology(store: "b"), applicationID: "app"))
        #expect(StateSummary(text: saved.text) == saved)
        #expect(renamed.orphanedState(since: saved) == "- store a key-value\n+ store b key-value")
    }

    @Test
    func
        `a task processes its inputs in timestamp order even if it must wait for a lagging input`()
        throws
    {
        let plan = try TopologyPlan(
            makeSingleProcessorTopology { context in Step(context.forward) }, applicationID: "app")
        let collector = OutputCollector()
        let task = StreamTask(
            id: StreamTaskID(subtopology: 0, partition: 0), subtopology: plan.merged,
            state: try TaskState(stores: [], persistentBackend: nil),
            options: ProcessingOptions(applicationID: "app"), collector: collector)
        try task.start(
            inputTopics: ["in", "other"], committed: [], cacheBudget: nil, global: nil, now: 0)
        func makeInputRecords(_ times: [Int64]) -> [InputRecord] {
            times.enumerated().map {
                InputRecord(offset: Int64($0), timestamp: $1, key: nil, value: [])
            }
        }
        try task.add(makeInputRecords([1, 5, 9]), toInput: 0, position: 3, lag: 0, now: 0)
        #expect(try task.process(limit: 10, now: 0) == 0)
        try task.add(makeInputRecords([2, 6]), toInput: 1, position: 3, lag: 4, now: 0)
        _ = try task.process(limit: 10, now: 0)
        #expect(collector.timestamps == [1, 2, 5, 6])
        let expected = [
            InputOffset(topic: "in", offset: 2, metadata: "AgAAAAAAAAAF"),
            InputOffset(topic: "other", offset: 3, metadata: "AgAAAAAAAAAG"),
        ]
        #expect(try task.prepareCommit() == expected)
    }

    @Test
    func
        `stream-time and wall-clock punctuations run at their scheduled times`()
        throws
    {
        let topology = try makeSingleProcessorTopology { context in
            func makeEmittingPunctuator(_ name: String) -> (Int64) throws -> Void {
                {
                    try context.forward(
                        StreamRecord(key: nil, value: "\(name)\($0)", timestamp: $0))
                }
            }
            try context.schedule(every: .milliseconds(10), .streamTime, makeEmittingPunctuator("s"))
            try context.schedule(
                every: .seconds(1), .wallClock, anchor: 30, makeEmittingPunctuator("w"))
            context.onQuietInput(makeEmittingPunctuator("q"))
            return Step { _ in }
        }
        var options = ProcessingOptions(applicationID: "app")
        options.quietInputTimeout = .milliseconds(100)
        let driver = try TopologyTestDriver(topology, options: options)
        let input = driver.input("in", key: .string, value: .string)
        for time: Int64 in [3, 9, 35, 39, 40] { try input.pipe(value: "", timestamp: time) }
        for _ in 0..<2 { try driver.advanceWallClock(by: .milliseconds(50)) }
        let values = try driver.output("out", key: .string, value: .string).readValues()
        #expect(values == ["s3", "s35", "s40", "w50", "q140", "s140"])
    }

    @Test(arguments: [false, true])
    func `a processing error is reported with the input record that caused the error`(
        resumes: Bool
    ) throws {
        var options = ProcessingOptions(applicationID: "app")
        options.processingErrorHandler = resumes ? .resume : .fail
        options.deadLetterTopic = "dead"
        let driver = try TopologyTestDriver(
            makeSingleProcessorTopology { _ in Step { _ in throw SerializationError("bad") } },
            options: options)
        var message = ""
        do {
            try driver.input("in", key: .string, value: .string).pipe(key: "k", value: "v")
        } catch {
            message = "\(error)"
        }
        let prefix =
            "Task 0_0 failed to process a record in processor step at topic in, partition 0, offset 0: bad."
        #expect(message.hasPrefix(prefix) == !resumes && driver.droppedRecords == (resumes ? 1 : 0))
        let letters = driver.readRawRecords(from: "dead")
        #expect(
            letters.map(\.value) == [[0x76]]
                && letters[0].headers.last?.key == "__streams.errors.offset")
    }
}
