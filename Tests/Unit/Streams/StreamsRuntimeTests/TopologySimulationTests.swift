import MartletStreamsSimulation
import Serialization
import StreamsCore
import StreamsDSL
import StreamsRuntime
import Testing

struct TopologySimulationTests {
    @Test(arguments: [1, 2, 4] as [UInt64])
    func `an exactly-once application counts each record once while instances and brokers fail`(
        seed: UInt64
    ) {
        #expect(ExactCountScenario(seed: seed).violation == nil)
    }

    /// The simulation also fails if a warm-up task remains after the faults have ended.
    @Test(arguments: [1, 4] as [UInt64])
    func `warm-up tasks become active while instances restart and coordinators fail`(seed: UInt64) {
        let scenario = ExactCountScenario(seed: seed) {
            ($0.instanceCount, $0.partitionCount) = (3, 3)
            $0.faults = [.rebalance, .brokerCrash, .diskLoss]
        }
        #expect(scenario.violation == nil)
        let promoted = (1...3).flatMap { instance in
            let lines = scenario.log.filter { $0.contains("instance \(instance):") }
            return (0..<3).filter { partition in
                lines.drop { !$0.contains("1_\(partition) (warmup)") }
                    .contains { $0.contains("1_\(partition) (active)") }
            }
        }
        #expect(!promoted.isEmpty)
    }

    /// Runs a topology from `users` to `counts`, and returns the last count of each region.
    private func simulateRegionCounts(_ builder: StreamsBuilder, _ guarantee: ProcessingGuarantee)
        throws
        -> [String?: Int64]
    {
        var simulation = TopologySimulation(try builder.build(), applicationID: "regions")
        simulation.runtime.guarantee = guarantee
        simulation.runtime.commitInterval = .milliseconds(300)
        simulation.standbyReplicas = 1
        simulation.duration = .seconds(5)
        simulation.faultInterval = .milliseconds(500)
        // Each of 28 users moves to another region four times.
        let users = (0..<140).map {
            StreamRecord(
                key: "user-\($0 % 28)", value: "region-\(($0 + $0 / 28) % 7)", timestamp: Int64($0))
        }
        try simulation.addInput(users, to: "users", key: .string, value: .string)
        let counts = try simulation.run(seed: 3, reading: ["counts"]).records(
            in: "counts", key: .string, value: .int64)
        return Dictionary(counts.map { ($0.key, $0.value ?? 0) }) { $1 }
    }

    @Test func `a cached table that restores from its source topic is aggregated exactly once`()
        throws
    {
        var options = StreamsBuilderOptions()
        options.optimizations = .reuseSourceTopics
        let builder = StreamsBuilder(options)
        builder.table("users", key: Serde<String>.string, value: Serde<String>.string)
            .groupBy(key: Serde<String>.string, value: Serde<String>.string) { user, region in
                (region, user)
            }
            .count().toStream().to("counts", key: .string, value: .int64)
        #expect(
            try Array(simulateRegionCounts(builder, .exactlyOnce).values)
                == Array(repeating: 4, count: 7))
    }

    @Test func `an at-least-once count loses no record while instances and brokers fail`() throws {
        let builder = StreamsBuilder()
        builder.stream("users", key: Serde<String>.string, value: Serde<String>.string)
            .groupBy(key: Serde<String>.string) { _, region in region }
            .count().toStream().to("counts", key: .string, value: .int64)
        #expect(try simulateRegionCounts(builder, .atLeastOnce).values.count { $0 >= 20 } == 7)
    }

    @Test(arguments: [false, true])
    func `a combined count is exact while instances and brokers fail`(hasCustomStore: Bool) throws {
        // The custom store loses its contents whenever its task closes, while the task's other state survives.
        let supplier = StoreSupplier("volatile") { _ in InMemoryBackend() }
        let builder = StreamsBuilder()
        builder.stream("users", key: Serde<String>.string, value: Serde<String>.string)
            .groupBy { _, region in region }.combining()
            .count(as: Materialized("counts", storeType: hasCustomStore ? .custom(supplier) : nil))
            .toStream().toTable(as: "copy").toStream().to("counts")
        #expect(
            try Array(simulateRegionCounts(builder, .exactlyOnce).values)
                == Array(repeating: 20, count: 7))
    }

    @Test func `a processor error fails the simulation with the position of its record`() throws {
        var topology = Topology()
        let source = try topology.addSource("source", topics: "input", key: .string, value: .string)
        _ = try topology.addProcessor("throwing", parents: [source]) {
            (_: ProcessorContext<Never, Never>) in
            ClosureProcessor<String, String> { _ in throw SerializationError("Rejected.") }
        }
        var simulation = TopologySimulation(topology, applicationID: "failing")
        (simulation.faults, simulation.duration, simulation.partitionCount) = ([], .zero, 1)
        try simulation.addInput(
            [StreamRecord(key: "k", value: "v", timestamp: 0)], to: "input", key: .string,
            value: .string)
        let failure = #expect(throws: SimulationFailure.self) {
            try simulation.run(seed: 1, reading: [])
        }
        #expect(
            (failure?.underlyingError as? StreamsError)?.input
                == InputPosition(topic: "input", partition: 0, offset: 0))
    }
}
