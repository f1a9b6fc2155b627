import MartletStreams

extension Scenario {
    /// Emits as many records as each decimal input value specifies. Their keys are consecutive numbers, and their
    /// values have `test.size` bytes. With `test.punctuator=true`, a punctuator emits the records.
    @Sendable static func fanOut(_ properties: Properties) throws -> Topology {
        let value = String(repeating: "x", count: Int(properties["test.size"] ?? "") ?? 0)
        var topology = Topology()
        let source = try topology.addSource(
            "counts", topics: .names([topic("in", properties)]), key: .string, value: .string)
        let records = try topology.addProcessor("repeat", parents: [source]) {
            (context: ProcessorContext<String, String>) in
            var remaining = 0
            func emitRemainingRecords(at time: Int64) throws {
                for number in 0..<exchange(&remaining, with: 0) {
                    try context.forward(
                        StreamRecord(key: String(number), value: value, timestamp: time))
                }
            }
            let usesPunctuator = properties["test.punctuator"] == "true"
            if usesPunctuator {
                try context.schedule(every: .milliseconds(1), .streamTime, emitRemainingRecords)
            }
            return ClosureProcessor<String, String> { record in
                remaining = Int(record.value ?? "") ?? 0
                if !usesPunctuator { try emitRemainingRecords(at: record.timestamp) }
            }
        }
        try topology.addSink(
            "records", topic: topic("out", properties), parents: [records], key: .string,
            value: .string,
            partitioner: properties["test.partitioner"] == "true"
                ? .custom { _, _, _, _ in [0] } : nil)
        return topology
    }

    /// Replaces each value of `orders` with the row of `customers` that the value refers to.
    @Sendable static func foreignKeyJoin(_ properties: Properties) throws -> Topology {
        let builder = StreamsBuilder()
        let orders: KTable<String, String> = builder.table(
            topic("orders", properties), key: .string, value: .string)
        let customers: KTable<String, String> = builder.table(
            topic("customers", properties), key: .string, value: .string)
        orders.join(foreign: customers, on: { _, customer in customer }) { _, _, row in row }
            .toStream().to(topic("out", properties), key: .string, value: .string)
        return try builder.build()
    }
}
