import Glibc
import Serialization
import Testing

/// Compares the DSL with results of Kafka Streams. `Tests/Interop/test_streams_dsl.py` records them, and also runs
/// this suite on fresh cases, whose file it passes in `MARTLET_STREAMS_CASES`.
@Suite struct DifferentialTests {
    private let cases: [DifferentialCase]

    init() throws {
        // SAFETY: The C functions receive strings and a buffer that outlive the calls.
        let folder = #filePath.split(separator: "/", omittingEmptySubsequences: false).dropLast(2)
        let recorded = folder.joined(separator: "/") + "/kafka-results.jsonl"
        let path =
            unsafe getenv("MARTLET_STREAMS_CASES").map { unsafe String(cString: $0) } ?? recorded
        let descriptor = unsafe open(path, O_RDONLY)
        try #require(descriptor >= 0, "\(path) cannot be opened.")
        defer { close(descriptor) }
        var bytes = [UInt8](repeating: 0, count: lseek(descriptor, 0, SEEK_END))
        let count = unsafe pread(descriptor, &bytes, bytes.count, 0)
        try #require(count == bytes.count)
        let context = SerializationContext(topic: "", isKey: false)
        cases = try bytes.split(separator: 0x0A).map {
            try Serde<DifferentialCase>.json().deserialize(Array($0), context: context)
        }
    }

    @Test func `random topologies behave exactly as they do in Kafka Streams`() {
        for test in cases {
            do {
                if let difference = try test.firstDifference() {
                    Issue.record("Seed \(test.seed): \(difference)")
                }
            } catch {
                Issue.record("Seed \(test.seed) failed: \(error)")
            }
        }
    }

    @Test func `the cases recorded from Kafka Streams cover every variant of every DSL operator`() {
        let completed = cases.filter { $0.expected.steps?.count == $0.steps.count }
        var covered: Set<String> = []
        for test in completed where test.expected.steps?.contains(where: { !$0.isEmpty }) == true {
            let settings = [
                "cache": test.cache, "no cache": !test.cache, "headers": test.headers,
                "optimize": test.optimize, "throttle": test.throttle == true,
                "persistent": !test.inMemory, "in memory": test.inMemory,
                "copartition groups": test.expected.copartitionGroups?.isEmpty == false,
            ]
            covered.formUnion(settings.filter(\.value).keys)
            for op in test.operators {
                let variants = [
                    op.type, op.function, op.windows?.kind, op.pattern == true ? "pattern" : nil,
                    op.windows.flatMap { $0.onClose ? "\($0.kind) on close" : nil },
                    op.store?.history == nil ? nil : "versioned", op.grace == nil ? nil : "grace",
                ]
                covered.formUnion([op.op] + variants.compactMap { $0.map { "\(op.op) \($0)" } })
            }
        }
        #expect(Self.required.subtracting(covered).sorted() == [])
    }

    private static var required: Set<String> {
        let (functions, joins) = (["count", "reduce", "aggregate"], ["inner", "left", "outer"])
        let closing = ["tumbling", "hopping", "sliding", "session"]
        let variants = [
            "stream": ["pattern"], "table": ["versioned"], "aggregate": functions,
            "tableAggregate": functions,
            "windowAggregate": functions + closing + ["unlimited"]
                + closing.map { "\($0) on close" },
            "windowCogroup": closing, "streamJoin": joins, "tableJoin": joins,
            "streamTableJoin": ["inner", "left", "grace"], "globalJoin": ["inner", "left"],
            "foreignJoin": ["inner", "left"],
        ]
        return Set(variants.flatMap { op, variants in variants.map { "\(op) \($0)" } }).union([
            "globalTable", "filter", "filterNot", "map", "mapValues", "flatMap", "flatMapValues",
            "selectKey",
            "peek", "forEach", "print", "route", "merge", "split", "repartition", "process",
            "processValues",
            "toTable", "toStream", "cogroup", "tableFilter", "tableMapValues", "transformValues",
            "suppress",
            "suppressFinal", "windowedJoin", "windowedToStream",
            "cache", "no cache", "headers", "optimize", "throttle", "persistent", "in memory",
            "copartition groups",
        ])
    }
}
