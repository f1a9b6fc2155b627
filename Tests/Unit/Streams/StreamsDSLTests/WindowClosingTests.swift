import MartletStreamsTesting
import Serialization
import StreamsCore
import StreamsDSL
import Testing

@Suite struct WindowClosingTests {
    /// Returns a topology with several operators that buffer records. Each operator writes to its own output topic.
    private func makeFinalResultsTopology() throws -> Topology {
        let builder = StreamsBuilder()
        let input = builder.stream("in", key: .string, value: .string)
        let (group, second) = (input.groupByKey(), Duration.seconds(1))
        func writeCounts(_ table: KTable<Windowed<String>, Int64>, to topic: String) {
            table.toStream().mapValues { $0?.description }.to(topic)
        }
        writeCounts(
            group.windowed(by: .tumbling(second), emit: .onWindowClose).count(), to: "tumbling")
        writeCounts(
            group.windowed(by: .sliding(second), emit: .onWindowClose).count(), to: "sliding")
        writeCounts(
            group.sessions(by: .inactivity(second), emit: .onWindowClose).count(), to: "session")
        writeCounts(
            group.windowed(by: .tumbling(second)).count().suppressUntilWindowCloses(),
            to: "suppressed")
        let other = builder.stream("other", key: .string, value: .string)
        input.leftJoin(stream: other, window: .within(second)) { _, value, _ in value }.to(
            "unmatched")
        let table: KTable<String, String> = builder.table(
            "table", as: .versioned("rows", history: second))
        input.leftJoin(table: table, grace: second) { _, value, _ in value }.to("delayed")
        return try builder.build()
    }

    private let topics = ["tumbling", "sliding", "session", "suppressed", "unmatched", "delayed"]

    private func outputTimestamps(in driver: TopologyTestDriver) -> [[Int64]] {
        topics.map { driver.readRawRecords(from: $0).map(\.timestamp) }
    }

    @Test func `final results are not lost when stream time jumps past the retention period`()
        throws
    {
        let driver = try TopologyTestDriver(makeFinalResultsTopology(), throttlesWindows: true)
        let input = driver.input("in", key: .string, value: .string)
        for time: Int64 in [5000, 1_000_000] {
            try input.pipe(key: "a", value: "1", timestamp: time)
        }
        try driver.advanceWallClock(by: .seconds(1))
        try input.pipe(key: "a", value: "1", timestamp: 2_000_000)
        #expect(outputTimestamps(in: driver) == topics.map { _ in [5000, 1_000_000] })
    }

    @Test func `the wall clock closes windows when the input is quiet`() throws {
        var options = ProcessingOptions(applicationID: "app")
        options.quietInputTimeout = .seconds(10)
        let driver = try TopologyTestDriver(makeFinalResultsTopology(), options: options)
        try driver.input("in", key: .string, value: .string).pipe(
            key: "a", value: "1", timestamp: 5000)
        try driver.advanceWallClock(by: .seconds(9))
        #expect(outputTimestamps(in: driver) == topics.map { _ in [] })
        try driver.advanceWallClock(by: .seconds(1))
        #expect(outputTimestamps(in: driver) == topics.map { _ in [5000] })
    }

    @Test func `a record with the maximum timestamp closes windows without an integer overflow`()
        throws
    {
        let driver = try TopologyTestDriver(makeFinalResultsTopology())
        let input = driver.input("in", key: .string, value: .string)
        for time: Int64 in [5000, .max - 1, .max, .max, 0] {
            try input.pipe(key: "a", value: "1", timestamp: time)
        }
        #expect(outputTimestamps(in: driver).map(\.first) == topics.map { _ in 5000 })
    }

    @Test
    func `buffered window results are emitted after the stores are restored from their changelogs`()
        throws
    {
        final class OutputCollector: RecordCollector {
            var records: [OutputRecord] = []
            func send(_ record: OutputRecord) { records.append(record) }
        }
        let plan = try TopologyPlan(makeFinalResultsTopology(), applicationID: "app").merged
        /// Runs a new task on one record, and returns its output.
        func runTask(restoring changelog: [OutputRecord], at time: Int64) throws -> [OutputRecord] {
            let state = try TaskState(stores: plan.stores, persistentBackend: nil)
            for store in state.stores {
                for record in changelog where record.topic == store.descriptor.changelogTopic {
                    try store.restore(
                        ChangelogRecord(
                            key: record.key ?? [], value: record.value, timestamp: record.timestamp,
                            headers: record.headers)
                    )
                }
            }
            let collector = OutputCollector()
            let task = StreamTask(
                id: StreamTaskID(subtopology: 0, partition: 0), subtopology: plan, state: state,
                options: ProcessingOptions(applicationID: "app"), collector: collector)
            try task.start(
                inputTopics: ["in"], committed: [], cacheBudget: nil, global: nil, now: 0)
            let record = InputRecord(offset: 0, timestamp: time, key: [97], value: [49])
            try task.add([record], toInput: 0, position: 1, lag: 0, now: 0)
            _ = try task.process(limit: 1, now: 0)
            _ = try task.prepareCommit()
            try task.close()
            return collector.records
        }
        let output = try runTask(restoring: runTask(restoring: [], at: 5000), at: 9000)
        for topic in topics {
            #expect(output.filter { $0.topic == topic }.map(\.timestamp) == [5000], "\(topic)")
        }
        // A sink partitions a windowed key by its inner key.
        guard case .hash(let bytes) = output.first(where: { $0.topic == "session" })?.partitioning
        else {
            Issue.record("The sink uses the default partitioner.")
            return
        }
        #expect(bytes == [97])
    }
}
