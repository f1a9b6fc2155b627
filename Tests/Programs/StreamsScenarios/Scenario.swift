import MartletStreams

/// The topologies of the process tests. Each reads `<application.id>-in` and writes `<application.id>-out`.
enum Scenario {
    typealias Properties = [String: String]

    static let all: [String: @Sendable (Properties) throws -> Topology] = [
        "count": count,
        "numbers": numbers,
        "merge": merge,
        "stores": stores,
        "partitioned": partitioned,
        "quiet": quiet,
        "source-table": sourceTable,
        "sliding": sliding,
        "combined-count": combinedCount,
        "async-enrichment": asyncEnrichment,
        "fan-out": fanOut,
        "pipeline": pipeline,
        "foreign-key-join": foreignKeyJoin,
        "filter": Workload.scenario { $0.filter() },
        "word-count": Workload.scenario { $0.wordCount() },
        "windowed-count": Workload.scenario { $0.windowedCount() },
        "join": Workload.scenario { $0.join() },
        "table": Workload.scenario { $0.table() },
    ]

    static func topic(_ suffix: String, _ properties: Properties) -> String {
        "\(properties["application.id"] ?? "")-\(suffix)"
    }

    /// Repartitions the words of each value, and emits each word's running count as text.
    @Sendable static func count(_ properties: Properties) throws -> Topology {
        var topology = Topology()
        let counts = Stores.keyValue(
            properties["test.store"] ?? "counts", key: .string, value: .int64
        )
        .inMemory(properties["test.memory"] == "true")
        let unlogged = Stores.keyValue("unlogged", key: .string, value: .int64).inMemory()
            .withoutLogging()
        let input: SourceTopics =
            properties["test.pattern"].map { .pattern($0) } ?? .names([topic("in", properties)])
        let lines = try topology.addSource("lines", topics: input, key: .string, value: .string)
        let words = try topology.addProcessor("split", parents: [lines]) {
            (context: ProcessorContext<String, String>) in
            ClosureProcessor<String, String> { record in
                for word in (record.value ?? "").split(separator: " ") {
                    try context.forward(record.withKey(String(word)).withValue(""))
                }
            }
        }
        try topology.addRepartitionTopic("words-repartition")
        try topology.addSink(
            "shuffle", topic: "words-repartition", parents: [words], key: .string, value: .string)
        let grouped = try topology.addSource(
            "words", topics: "words-repartition", key: .string, value: .string)
        let totals = try topology.addProcessor("count", parents: [grouped], stores: [counts]) {
            (context: ProcessorContext<String, String>) in
            let store = try context.store(counts)
            return ClosureProcessor<String, String> { record in
                let count = try store.get(record.key ?? "") ?? 0
                try store.put(record.key ?? "", count + 1)
                try context.forward(record.withValue(String(count + 1)))
            }
        }
        if properties["test.unlogged"] == "true" {
            try topology.addStore(unlogged, connectedTo: ["count"])
        }
        try topology.addSink(
            "totals", topic: topic("out", properties), parents: [totals], key: .string,
            value: .string)
        return topology
    }

    /// Copies decimal numbers to partition 0. The processor throws an error for 13, and its result for 14 is too large
    /// to produce. A negative value blocks the thread for that many milliseconds.
    @Sendable static func numbers(_ properties: Properties) throws -> Topology {
        let decimal = Serde<Int> { number, _ in
            Array(String(number).utf8)
        } deserialize: { bytes, _ in
            guard let number = Int(String(decoding: bytes, as: UTF8.self)) else {
                throw ScenarioError("The record's value is not a number.")
            }
            return number
        }
        var topology = Topology()
        let source = try topology.addSource(
            "numbers", topics: .names([topic("in", properties)]), key: .string, value: decimal)
        let checked = try topology.addProcessor("check", parents: [source]) {
            (context: ProcessorContext<String, String>) in
            ClosureProcessor<String, Int> { record in
                let number = record.value ?? 0
                if number == 13 { throw ScenarioError("Unlucky.") }
                let end = ContinuousClock.now + .milliseconds(-number)
                while ContinuousClock.now < end {}
                try context.forward(
                    record.withValue(
                        number == 14 ? String(repeating: "x", count: 2 << 20) : String(number)))
            }
        }
        try topology.addSink(
            "copies", topic: topic("out", properties), parents: [checked], key: .string,
            value: .string,
            partitioner: .custom { _, _, _, _ in [0] })
        return topology
    }

    /// Merges two copartitioned topics, and appends to each value the value that a global table has for its key.
    @Sendable static func merge(_ properties: Properties) throws -> Topology {
        var topology = Topology()
        let names = Stores.keyValue("names", key: .string, value: .string).withoutLogging()
        try topology.addGlobalStore(
            names, names: ("global-source", "global-update"), topic: topic("global", properties),
            key: .string, value: .string
        ) { context in
            let store = try context.store(names)
            return ClosureProcessor<String, String> { try store.put($0.key ?? "", $0.value) }
        }
        if properties["test.global.only"] == "true" { return topology }
        let sources = try ["in", "other"].map {
            try topology.addSource(
                $0, topics: .names([topic($0, properties)]), key: .string, value: .string)
        }
        try topology.copartition(sources: ["in", "other"])
        let named = try topology.addProcessor("name", parents: sources) {
            (context: ProcessorContext<String, String>) in
            let store = try context.store(names)
            return ClosureProcessor<String, String> {
                try context.forward(
                    $0.withValue("\($0.value ?? "") \(try store.get($0.key ?? "") ?? "?")"))
            }
        }
        try topology.addSink(
            "named", topic: topic("out", properties), parents: [named], key: .string, value: .string
        )
        return topology
    }

    /// Writes each decimal value to a window, a session and a versioned store, at the record's timestamp.
    @Sendable static func stores(_ properties: Properties) throws -> Topology {
        let day = Duration.seconds(86_400)
        let windows = Stores.window(
            "windows", key: .string, value: .int64, windowSize: .seconds(1), retention: day)
        let sessions = Stores.session("sessions", key: .string, value: .int64, retention: day)
        let versions = Stores.versioned(
            "versions", key: .string, value: .int64, historyRetention: day)
        var topology = Topology()
        let source = try topology.addSource(
            "values", topics: .names([topic("in", properties)]), key: .string, value: .string)
        _ = try topology.addProcessor(
            "write", parents: [source], stores: [windows, sessions, versions]
        ) {
            (context: ProcessorContext<Never, Never>) in
            let stores = (
                try context.store(windows), try context.store(sessions), try context.store(versions)
            )
            return ClosureProcessor<String, String> { record in
                let (key, value, time) = (
                    record.key ?? "", Int64(record.value ?? ""), record.timestamp
                )
                try stores.0.put(key, value, windowStart: time)
                try stores.1.put(Windowed(key, window: Window(start: time, end: time)), value)
                _ = try stores.2.put(key, value, timestamp: time)
            }
        }
        return topology
    }
}
