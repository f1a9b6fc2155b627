import ConnectAPI
import Platform
import Testing
import TextFormats

/// Compares the plug-ins with results of Kafka Connect. `Tests/Interop/test_connect_plugins.py` records them, and also
/// runs this suite on fresh cases, whose file it passes in `MARTLET_CONNECT_CASES`.
@Suite struct KafkaComparisonTests {
    private let cases: [JSONValue]

    init() throws {
        let folder = #filePath.split(separator: "/", omittingEmptySubsequences: false).dropLast(2)
        let recorded = folder.joined(separator: "/") + "/kafka-plugin-results.jsonl"
        let bytes = try LinuxFileSystem().bytes(
            of: HostProcess.environment["MARTLET_CONNECT_CASES"] ?? recorded)
        cases = try bytes.split(separator: 0x0A).map {
            try JSONValue(parsing: String(decoding: $0, as: UTF8.self))
        }
    }

    @Test func `converters, transforms and predicates return the same results as Kafka Connect`() {
        for test in cases {
            let label = ["seed", "input", "transforms", "output"].compactMap { test[$0]?.text() }
                .joined(separator: " ")
            let pipeline = try? PipelineCase(test)
            guard let pipeline, let results = test["expected"]?.array else {
                #expect(pipeline == nil && test["expected"] == .string("invalid"), "\(label)")
                continue
            }
            for (record, expected) in zip(test["records"]?.array ?? [], results) {
                let actual = (try? pipeline.process(record)) ?? .string("failed")
                let isExact = test["exact"] == .bool(true)
                if isExact
                    ? actual == expected
                    : PipelineCase.unordered(actual) == PipelineCase.unordered(expected)
                {
                    continue
                }
                Issue.record(
                    "\(label)\nrecord: \(record.text())\nKafka: \(expected.text())\nours: \(actual.text())"
                )
            }
        }
    }

    @Test func `the results recorded from Kafka Connect include a success for every plug-in`() {
        var covered: Set<String> = []
        for test in cases
        where test["expected"]?.array?.contains(where: { $0 != .string("failed") }) == true {
            let plugins = ["input", "output", "headerOutput", "predicate"].compactMap { test[$0] }
            covered.formUnion(
                (plugins + (test["transforms"]?.array ?? [])).compactMap { $0.array?[0].string })
        }
        // Kafka lacks Confluent's transforms, which `ConfluentTransformTests` covers.
        let classes = registry.plugins.map(\.descriptor.className)
        let names = classes.filter { !$0.hasPrefix("io.confluent.") }.map {
            String($0.dropFirst("org.apache.kafka.connect.".count))
        }
        #expect(names.filter { !covered.contains($0) } == [])
    }
}
