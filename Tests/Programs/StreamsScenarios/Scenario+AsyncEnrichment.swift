import MartletStreams

extension Scenario {
    static let slowCallGate = AsyncStream.makeStream(of: Void.self)

    /// Counts the records of each key, passes each count through an asynchronous call, and counts the results again.
    /// Each output value is `INPUT FIRST-COUNT SECOND-COUNT`. Calls take different times, so they finish out of order.
    /// The call for the value `test.hang` prints a line, waits until it is cancelled, and prints another line.
    /// The call for the value `test.slow` prints a line and returns after the command `release-call`.
    @Sendable static func asyncEnrichment(_ properties: Properties) throws -> Topology {
        var topology = Topology()
        func addCounter(_ name: String, after parent: TopologyNode<String, String>) throws
            -> TopologyNode<String, String>
        {
            let counts = Stores.keyValue(name, key: .string, value: .int64)
            return try topology.addProcessor(name, parents: [parent], stores: [counts]) {
                (context: ProcessorContext<String, String>) in
                let store = try context.store(counts)
                return ClosureProcessor<String, String> { record in
                    let count = try (store.get(record.key ?? "") ?? 0) + 1
                    try store.put(record.key ?? "", count)
                    try context.forward(record.withValue("\(record.value ?? "") \(count)"))
                }
            }
        }
        let source = try topology.addSource(
            "source", topics: .names([topic("in", properties)]), key: .string, value: .string)
        let counted = try addCounter("before", after: source)
        let options = AsyncOptions(
            timeout: .milliseconds(Int(properties["test.timeout.ms"] ?? "") ?? 600_000))
        let enriched = try topology.addAsyncProcessor(
            "lookup", parents: [counted], options: options
        ) {
            (record: StreamRecord<String, String>) -> [StreamRecord<String, String>] in
            let value = String((record.value ?? "").prefix { $0 != " " })
            for _ in 0..<(Int(value) ?? 0) * 37 % 100 { await Task.yield() }
            if value == properties["test.slow"] {
                emit("call \(value) is slow")
                for await _ in slowCallGate.stream {}
            }
            if value == properties["test.hang"] {
                emit("call \(value) hangs")
                let (never, continuation) = AsyncStream.makeStream(of: Void.self)
                for await _ in never {}
                continuation.finish()
                emit("call \(value) was cancelled")
            }
            return [record]
        }
        let recounted = try addCounter("after", after: enriched)
        try topology.addSink(
            "sink", topic: topic("out", properties), parents: [recounted], key: .string,
            value: .string)
        return topology
    }
}
