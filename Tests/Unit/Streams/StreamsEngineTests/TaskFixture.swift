import Serialization
import StreamsCore

/// An active task that counts the records of each key in `in` and `other`, and writes each count to `out`.
///
/// The values are decimal numbers. The processor throws an error for 13, and the sink cannot serialize the count 3.
final class TaskFixture {
    final class OutputCollector: RecordCollector {
        var records: [OutputRecord] = []
        func send(_ record: OutputRecord) { records.append(record) }
    }

    static let id = StreamTaskID(subtopology: 0, partition: 2)
    static let changelog = "app-counts-changelog"

    let task: StreamTask
    let collector = OutputCollector()
    private var positions: [Int64] = [0, 0]

    /// Opens the task's state in `backend`, and starts the task at the `committed` offsets.
    init(
        backend: any StateBackend = InMemoryBackend(), committed: [InputOffset] = [],
        restoresFromSource: Bool = false, configure: (inout ProcessingOptions) -> Void = { _ in }
    ) throws {
        var options = ProcessingOptions(applicationID: "app")
        options.maxTaskIdle = nil
        configure(&options)
        let subtopology = try Self.subtopology(restoresFromSource: restoresFromSource)
        task = StreamTask(
            id: Self.id, subtopology: subtopology,
            state: try TaskState(stores: subtopology.stores, persistentBackend: backend),
            options: options, collector: collector)
        try task.start(
            inputTopics: ["in", "other"], committed: committed,
            cacheBudget: CacheBudget(limit: 1 << 20), global: nil, now: 0)
    }

    static func subtopology(restoresFromSource: Bool = false) throws -> Subtopology {
        let decimal = Serde<Int>(
            serialize: { number, _ in
                if number == 3 { throw SerializationError("The sink failed.") }
                return Array(String(number).utf8)
            },
            deserialize: { bytes, _ in
                guard let number = Int(String(decoding: bytes, as: UTF8.self)) else {
                    throw SerializationError("The source failed.")
                }
                return number
            })
        let counts = Stores.keyValue("counts", key: .string, value: .int).withCaching()
        var topology = Topology()
        let source = try topology.addSource(
            "source", topics: ["in", "other"], key: .string, value: decimal)
        let count = try topology.addProcessor("count", parents: [source], stores: [counts]) {
            (context: ProcessorContext<String, Int>) in
            let store = try context.store(counts)
            return ClosureProcessor<String, Int> { record in
                if record.value == 13 { throw SerializationError("The processor failed.") }
                let count = try (store.get(record.key ?? "") ?? 0) + 1
                try store.put(record.key ?? "", count)
                try context.forward(record.withValue(count))
            }
        }
        try topology.addSink("sink", topic: "out", parents: [count], key: .string, value: decimal)
        if restoresFromSource { try topology.useSourceTopic("in", asChangelogOf: "counts") }
        return try TopologyPlan(topology, applicationID: "app").merged
    }

    /// Adds records with the key `k` and consecutive offsets to one of the task's input queues.
    func add(_ values: [String], toInput input: Int = 0, timestamp: Int64 = 0, now: Int64 = 0)
        throws
    {
        let records = values.enumerated().map {
            InputRecord(
                offset: positions[input] + Int64($0), timestamp: timestamp, key: Array("k".utf8),
                value: Array($1.utf8))
        }
        positions[input] += Int64(values.count)
        try task.add(records, toInput: input, position: positions[input], lag: 0, now: now)
    }

    /// Buffers and processes records. Returns the error that stopped the task, or nil.
    @discardableResult
    func process(_ values: [String], timestamp: Int64 = 0) -> StreamsError? {
        do {
            try add(values, timestamp: timestamp)
            _ = try task.process(limit: .max, now: 0)
            return nil
        } catch {
            return error as? StreamsError
        }
    }

    /// Returns the values that the task has written to a topic, as text.
    func values(in topic: String) -> [String] {
        collector.records.filter { $0.topic == topic }.map {
            String(decoding: $0.value ?? [], as: UTF8.self)
        }
    }
}

extension TaskState {
    /// Returns the count and the changelog offset that the state of a `TaskFixture` has in `backend`.
    static func savedCountAndOffset(in backend: any StateBackend) throws -> (
        count: Int?, offset: Int64?
    ) {
        let subtopology = try TaskFixture.subtopology()
        let state = try TaskState(stores: subtopology.stores, persistentBackend: backend)
        let store: KeyValueStore<String, Int>? = subtopology.store(
            named: "counts", in: state, mode: .committed)
        return (try store?.get("k"), state.stores[0].changelogOffset(partition: 2))
    }
}
