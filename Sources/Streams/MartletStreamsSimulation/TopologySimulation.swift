internal import Bytes
internal import ClientRuntime
internal import Model
internal import Records
public import Serialization
public import StreamsCore
public import StreamsRuntime

/// A deterministic run of a topology on several instances and three brokers, with crashes and rebalances.
///
/// The instances run the production runtime and the brokers run the production server, on one thread and in virtual
/// time. The seed determines the whole history, provided that the processors are deterministic.
///
/// ```swift
/// var simulation = TopologySimulation(topology, applicationID: "word-count")
/// try simulation.addInput(lines, to: "lines", key: .string, value: .string)
/// for seed in 1...20 as ClosedRange<UInt64> {
///     let output = try simulation.run(seed: seed, reading: ["counts"])
///     let counts = try output.records(in: "counts", key: .string, value: .int64)
///     #expect(counts.last { $0.key == "kafka" }?.value == 42)
/// }
/// ```
public struct TopologySimulation {
    /// A kind of event that the simulation injects.
    public enum Fault: CaseIterable, Hashable, Sendable {
        /// An instance is killed, often during a commit, and restarts. The instance can lose its newest store writes.
        case instanceCrash
        /// An instance is killed and restarts with an empty disk.
        case diskLoss
        /// The persistent stores of an instance become unreadable, so it deletes and restores them.
        case storeCorruption
        /// An instance is suspended until its tasks have moved to other instances, and then resumes as a zombie.
        case instancePause
        /// An instance shuts down gracefully and restarts later, or adds or removes a thread.
        case rebalance
        /// A broker is killed and restarts.
        case brokerCrash
    }

    /// The error handlers and time settings of each application instance.
    public var processing: ProcessingOptions
    /// The options of each instance. The default guarantee is exactly-once.
    public var runtime = RuntimeOptions()
    /// The number of application instances, from 1 to 100.
    public var instanceCount = 2
    /// The partition count of the input and output topics.
    public var partitionCount: Int32 = 2
    /// The number of standby tasks per stateful task, from 0 to 2.
    public var standbyReplicas = 0
    /// The kinds of faults that the simulation may inject. The default is all kinds.
    public var faults = Fault.allCases
    /// The virtual time during which the input is produced and faults occur.
    public var duration = Duration.seconds(10)
    /// The average virtual time between two faults.
    public var faultInterval = Duration.seconds(1)

    let topology: Topology
    private(set) var inputs: [(topic: String, records: [ProducerRecord])] = []

    /// Creates a simulation of `topology` with exactly-once processing and all kinds of faults.
    public init(_ topology: Topology, applicationID: String) {
        self.topology = topology
        processing = ProcessingOptions(applicationID: applicationID)
        runtime.guarantee = .exactlyOnce
    }

    /// Adds records that are produced in order, evenly spread over ``duration`` and partitioned by key. The records of
    /// a global topic are produced before the instances start.
    /// - Throws: The error of a serde.
    public mutating func addInput<Key, Value>(
        _ records: [StreamRecord<Key, Value>], to topic: String, key: Serde<Key>,
        value: Serde<Value>
    ) throws {
        let serialized = try records.map { typed in
            let record = try typed.serialized(for: topic, keySerde: key, valueSerde: value)
            return ProducerRecord(
                topic: Identifier(topic), key: record.key.map { SharedBytes($0) },
                value: record.value.map { SharedBytes($0) },
                headers: record.headers.map {
                    .init($0.key, value: $0.value.map { SharedBytes($0) })
                },
                timestamp: Timestamp(record.timestamp))
        }
        inputs.append((topic, serialized))
    }

    /// Runs the simulation until all input is processed and committed, and returns the committed records of `topics`.
    ///
    /// - Throws: ``SimulationFailure`` if an instance stops with an error or the application does not catch up.
    public func run(seed: UInt64, reading topics: [String]) throws -> SimulationOutput {
        guard (1...100).contains(instanceCount), (1...1000).contains(partitionCount),
            (0...2).contains(standbyReplicas),
            faultInterval >= .milliseconds(1), duration >= .zero
        else {
            throw ApplicationError(
                .invalidConfiguration,
                "A simulation needs 1 to 100 instances, 1 to 1,000 partitions, 0 to 2 standbys and positive durations."
            )
        }
        return try ApplicationRun(self, seed: seed).execute(reading: topics)
    }
}

/// The result of a ``TopologySimulation``.
public struct SimulationOutput {
    /// A log of the injected faults and the instances' messages. Each line includes its virtual time.
    public let log: [String]
    let committed: [String: [InputRecord]]

    /// Returns the records that a `read_committed` consumer reads, in order of partition and then of offset.
    /// - Throws: `ApplicationError` if the simulation did not read `topic`, or the error of a serde.
    public func records<Key, Value>(in topic: String, key: Serde<Key>, value: Serde<Value>) throws
        -> [StreamRecord<Key, Value>]
    {
        guard let records = committed[topic] else {
            throw ApplicationError(
                .invalidState,
                "The simulation did not read topic \(topic). Pass the topic to run(seed:reading:).")
        }
        return try records.map {
            try StreamRecord(
                key: $0.key, value: $0.value, timestamp: $0.timestamp, headers: $0.headers
            )
            .deserialized(from: topic, keySerde: key, valueSerde: value)
        }
    }
}

/// An error that reports why a ``TopologySimulation`` could not finish. The same seed reproduces the failure.
public struct SimulationFailure: Error, CustomStringConvertible {
    /// The seed that reproduces the failure.
    public let seed: UInt64
    /// The reason why the simulation stopped.
    public let reason: String
    /// The error that stopped an instance, if any.
    public let underlyingError: (any Error)?
    /// A log of the injected faults and the instances' messages. Each line includes its virtual time.
    public let log: [String]

    /// A message that contains the seed, the reason for the failure and the last 40 lines of the log.
    public var description: String {
        (["Seed \(seed) failed. \(reason)"] + log.suffix(40)).joined(separator: "\n")
    }
}
