internal import Serialization
internal import StreamsCore
internal import StreamsRuntime

/// The exactly-once check that `simulate --applications` runs. The topology repartitions words and counts them. The
/// committed output for each word must be exactly 1, 2, 3 and so on, up to the number of times that the word occurs.
package struct ExactCountScenario {
    private static let words = (0..<6).map { "word-\($0)" }
    private static let occurrences: Int64 = 50

    /// A description of the first exactly-once violation or other failure, or nil if the run passed.
    package private(set) var violation: String?
    package private(set) var log: [String] = []

    /// Runs the scenario. The seed also determines the number of standbys and whether the store is persistent.
    /// `configure` can change the simulation's settings before it runs.
    package init(seed: UInt64, configure: (inout TopologySimulation) -> Void = { _ in }) {
        do {
            var simulation = TopologySimulation(
                try Self.makeWordCountTopology(isInMemory: seed % 4 == 0), applicationID: "counter")
            simulation.standbyReplicas = Int(seed % 2)
            simulation.duration = .seconds(8)
            simulation.faultInterval = .milliseconds(600)
            simulation.faults += [.instanceCrash, .instanceCrash, .instanceCrash]
            simulation.runtime.repartitionPurgeInterval = .seconds(2)
            configure(&simulation)
            let input = (0..<Self.words.count * Int(Self.occurrences)).map {
                StreamRecord(
                    key: String($0), value: Self.words[$0 % Self.words.count], timestamp: Int64($0))
            }
            try simulation.addInput(input, to: "words", key: .string, value: .string)
            let output = try simulation.run(seed: seed, reading: ["counts"])
            log = output.log
            let counts = try output.records(in: "counts", key: .string, value: .int64)
            for word in Self.words where violation == nil {
                let seen = counts.filter { $0.key == word }.map { $0.value ?? 0 }
                if seen != Array(1...Self.occurrences) {
                    violation = "countsAreExact: \(word) was counted as \(seen)"
                }
            }
        } catch let failure as SimulationFailure {
            (violation, log) = (failure.reason, failure.log)
        } catch {
            violation = "\(error)"
        }
    }

    private static func makeWordCountTopology(isInMemory: Bool) throws -> Topology {
        var topology = Topology()
        let store = Stores.keyValue("totals", key: .string, value: .int64).inMemory(isInMemory)
        let source = try topology.addSource("words", topics: "words", key: .string, value: .string)
        let keyed = try topology.addProcessor("rekey", parents: [source]) {
            (context: ProcessorContext<String, String>) in
            ClosureProcessor<String, String> { try context.forward($0.withKey($0.value)) }
        }
        try topology.addRepartitionTopic("by-word")
        try topology.addSink(
            "shuffle", topic: "by-word", parents: [keyed], key: .string, value: .string)
        let grouped = try topology.addSource(
            "grouped", topics: "by-word", key: .string, value: .string)
        let counted = try topology.addProcessor("count", parents: [grouped], stores: [store]) {
            (context: ProcessorContext<String, Int64>) in
            let totals = try context.store(store)
            return ClosureProcessor<String, String> { record in
                let count = (try totals.get(record.key ?? "") ?? 0) + 1
                try totals.put(record.key ?? "", count)
                try context.forward(record.withValue(count))
            }
        }
        try topology.addSink(
            "counts", topic: "counts", parents: [counted], key: .string, value: .int64)
        return topology
    }
}
