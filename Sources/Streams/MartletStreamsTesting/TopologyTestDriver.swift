internal import Model
public import Serialization
public import StreamsCore

/// A test driver that runs a topology in a unit test without a broker (KIP-247).
///
///     let driver = try TopologyTestDriver(topology)
///     try driver.input("words", key: .string, value: .string).pipe(key: "a", value: "b")
///     let counts = try driver.output("counts", key: .string, value: .int64).readRecords()
///
/// As in Kafka's driver, every topic has one partition, a single task runs all sub-topologies, and the task commits
/// after each record. A call returns when the record and everything that it wrote to input topics have been processed.
/// All stores are in memory. After a ``StreamsError``, the driver throws the same error for all further input.
/// Asynchronous processors run only during ``completeAsyncCalls()``.
public final class TopologyTestDriver {
    /// The simulated system time, in milliseconds since the Unix epoch.
    public private(set) var wallClockTime: Int64

    /// The maximum number of records that one call may process. The limit stops a topology whose records cycle forever.
    public var recordLimit = 1_000_000

    let task: StreamTask
    private let global: GlobalTask?
    private let collector = OutputCollector()
    private var nextOffsets: [String: Int64] = [:]
    private var unread: [String: [StreamRecord<[UInt8], [UInt8]>]] = [:]
    var failure: (any Error)?

    /// Starts the topology. A `cacheBytes` of zero disables the record caches. As in Kafka's driver, closed windows are
    /// emitted at once. With `throttlesWindows`, closed windows wait for `options.windowEmitInterval` instead.
    /// - Throws: `TopologyError` if the topology is invalid, or `StreamsError` if a processor cannot be created.
    public init(
        _ topology: Topology, options: ProcessingOptions = ProcessingOptions(applicationID: "test"),
        cacheBytes: Int = 10 << 20, wallClockTime: Int64 = 0, throttlesWindows: Bool = false
    ) throws {
        var options = options
        if !throttlesWindows { options.windowEmitInterval = .zero }
        let plan = try TopologyPlan(topology, applicationID: options.applicationID)
        self.wallClockTime = wallClockTime
        global = try plan.global.map {
            try GlobalTask(
                subtopology: $0, state: TaskState(stores: $0.stores, persistentBackend: nil),
                options: options,
                now: wallClockTime)
        }
        task = StreamTask(
            id: StreamTaskID(subtopology: 0, partition: 0), subtopology: plan.merged,
            state: try TaskState(stores: plan.merged.stores, persistentBackend: nil),
            options: options,
            collector: collector)
        try task.start(
            inputTopics: plan.merged.inputTopics, committed: [],
            cacheBudget: cacheBytes > 0 ? CacheBudget(limit: cacheBytes) : nil,
            global: global?.stores,
            now: wallClockTime)
        for input in task.inputTopics.indices { task.setLag(0, ofInput: input) }
    }

    /// Returns a writer for an input topic. Records without a timestamp get `startTime`, which defaults to the
    /// wall-clock time and increases by `autoAdvance` after each such record.
    public func input<Key, Value>(
        _ topic: String, key: Serde<Key>, value: Serde<Value>, startTime: Int64? = nil,
        autoAdvance: Duration = .zero
    ) -> TestInputTopic<Key, Value> {
        TestInputTopic(
            self, topic, (key, value), time: startTime ?? wallClockTime,
            step: autoAdvance.inMilliseconds)
    }

    /// Returns a reader for an output, repartition, changelog or dead-letter topic.
    public func output<Key, Value>(_ topic: String, key: Serde<Key>, value: Serde<Value>)
        -> TestOutputTopic<Key, Value>
    {
        TestOutputTopic(driver: self, topic: topic, keySerde: key, valueSerde: value)
    }

    /// Processes a serialized record.
    /// - Throws: `StreamsError` if processing fails, or `TopologyError` if no source reads `topic`.
    public func pipe(_ record: StreamRecord<[UInt8], [UInt8]>, to topic: String) throws {
        guard try task.subtopology.reads(topic) || global?.topics.contains(topic) == true else {
            throw TopologyError("The topology has no source for topic \(topic).")
        }
        try runAndCommit {
            try deliverToSources(record, to: topic, offset: allocateNextOffset(in: topic))
        }
    }

    /// Advances the simulated wall clock, and runs the punctuations and processes the buffered records that become due.
    /// - Throws: `StreamsError` if a punctuator or a processor fails.
    public func advanceWallClock(by duration: Duration) throws {
        wallClockTime = wallClockTime.saturatingAdd(max(duration.inMilliseconds, 0))
        try runAndCommit {
            try task.advanceWallClock(to: wallClockTime)
            try commitTasks()
        }
    }

    /// Removes and returns up to `limit` of the serialized records that the topology wrote to `topic`.
    public func readRawRecords(from topic: String, limit: Int = .max) -> [StreamRecord<
        [UInt8], [UInt8]
    >] {
        let records = Array(unread[topic, default: []].prefix(limit))
        unread[topic]?.removeFirst(records.count)
        return records
    }

    /// Returns the number of records of `topic` that have not been read.
    public func unreadRecordCount(in topic: String) -> Int { unread[topic]?.count ?? 0 }

    /// The topics that the topology has written to, including internal topics, sorted by name.
    public var producedTopics: [String] { unread.keys.sorted() }

    /// The number of records that were late or invalid, or that an error handler skipped.
    public var droppedRecords: Int {
        task.totals.droppedRecords + (global?.totals.droppedRecords ?? 0)
    }

    /// Returns a store, which the test may read and write.
    /// - Throws: `TopologyError` if the topology has no store with this name and type.
    public func store<Store>(_ definition: StoreDefinition<Store>) throws(TopologyError) -> Store {
        try store(named: definition.name)
    }

    /// Returns a store by name, which the test may read and write.
    /// - Throws: `TopologyError` if the topology has no store with this name and type.
    public func store<Store>(named name: String, as type: Store.Type = Store.self)
        throws(TopologyError) -> Store
    {
        let store =
            task.subtopology.store(named: name, in: task.state, as: type, mode: .readWrite)
            ?? global.flatMap {
                $0.subtopology.store(named: name, in: $0.state, as: type, mode: .readWrite)
            }
        guard let store else {
            throw TopologyError("The topology has no store \(name) of type \(type).")
        }
        return store
    }

    /// Closes the processors and the stores.
    /// - Throws: `StreamsError` if a processor fails to close.
    public func close() throws {
        failure = TopologyError("The test driver is closed.")
        try task.close()
        try task.state.close()
        try global?.close()
        try global?.state.close()
    }

    /// Runs `step`, and then processes records until no more records are ready.
    func runAndCommit(_ step: () throws -> Void) throws {
        if let failure { throw failure }
        do {
            try step()
            try routeOutput()
            var count = 0
            while try task.process(limit: 1, now: wallClockTime) > 0 {
                try commitTasks()
                try routeOutput()
                count += 1
                guard count <= recordLimit else {
                    throw TopologyError(
                        "One input caused more than \(recordLimit) records. "
                            + "Check whether the topology reads its own output."
                    )
                }
            }
        } catch {
            // Keep the records that were produced before the failure, so that a test can read a dead letter.
            for (topic, record) in collector.takeRecords() {
                unread[topic, default: []].append(record)
            }
            failure = error
            throw error
        }
    }

    /// Commits the task, unless the task has pending asynchronous calls.
    func commitTasks() throws {
        guard try task.drainForCommit() else { return }
        _ = try task.prepareCommit()
        try task.completeCommit(changelogOffsets: [:])
    }

    private func routeOutput() throws {
        // Delivering a record can produce a dead letter, and the topology may read the dead-letter topic as an input.
        for _ in 0...recordLimit {
            let output = collector.takeRecords()
            if output.isEmpty { return }
            for (topic, record) in output {
                unread[topic, default: []].append(record)
                try deliverToSources(record, to: topic, offset: allocateNextOffset(in: topic))
            }
        }
        throw TopologyError("The topology cannot deserialize the dead letters that it reads.")
    }

    private func allocateNextOffset(in topic: String) -> Int64 {
        defer { nextOffsets[topic, default: 0] += 1 }
        return nextOffsets[topic, default: 0]
    }

    /// Passes a record to the source that reads `topic`, if the topology has such a source.
    private func deliverToSources(
        _ record: StreamRecord<[UInt8], [UInt8]>, to topic: String, offset: Int64
    )
        throws
    {
        let records = [
            InputRecord(
                offset: offset, timestamp: record.timestamp, key: record.key, value: record.value,
                headers: record.headers)
        ]
        if let global, global.topics.contains(topic) {
            try global.process(
                records, from: topic, partition: 0, position: offset + 1, now: wallClockTime)
            try global.commit()
        } else if try task.subtopology.reads(topic) {
            let input =
                try task.inputTopics.firstIndex(of: topic) ?? task.addInput(topic, committed: nil)
            try task.add(records, toInput: input, position: offset + 1, lag: 0, now: wallClockTime)
        }
    }
}

/// A record collector that keeps the output in memory, and treats every topic as having one partition.
private final class OutputCollector: RecordCollector {
    private var records: [(topic: String, record: StreamRecord<[UInt8], [UInt8]>)] = []

    func send(_ output: OutputRecord) throws {
        if case .custom(let choose) = output.partitioning, try choose(1)?.isEmpty == true { return }
        let record = StreamRecord(
            key: output.key, value: output.value, timestamp: output.timestamp,
            headers: output.headers)
        records.append((output.topic, record))
    }

    func takeRecords() -> [(topic: String, record: StreamRecord<[UInt8], [UInt8]>)] {
        defer { records = [] }
        return records
    }
}
