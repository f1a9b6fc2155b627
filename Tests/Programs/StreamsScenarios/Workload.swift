import MartletStreams

/// The topologies of the takeover tests and the benchmarks. Tests/Interop/Programs/StreamsWorkloads.java defines the
/// same topologies for Kafka Streams. `test.input` replaces the application ID in the names of the input topics.
struct Workload {
    private let builder = StreamsBuilder()
    private let properties: Scenario.Properties

    private var output: String { "\(properties["application.id"] ?? "")-out" }

    /// Returns a scenario that builds its topology by calling `define`.
    static func scenario(_ define: @escaping @Sendable (Workload) -> Void)
        -> @Sendable (Scenario.Properties) throws -> Topology
    {
        { properties in
            let workload = Workload(properties: properties)
            define(workload)
            return try workload.builder.build()
        }
    }

    private func topic(_ suffix: String) -> String {
        "\(properties["test.input"] ?? properties["application.id"] ?? "")-\(suffix)"
    }

    private func stream(_ suffix: String) -> KStream<String, String> {
        builder.stream(.names([topic(suffix)]), key: .string, value: .string)
    }

    /// Keeps the values that start with "a".
    func filter() {
        stream("in").filter { _, value in value?.hasPrefix("a") == true }.to(output)
    }

    /// Emits each word's running count as text. The store and the repartition topic have generated names.
    func wordCount() {
        stream("in")
            .flatMapValues { $0?.split(separator: " ").map { String($0) } ?? [] }
            .groupBy { _, word in word }
            .count()
            .toStream()
            .mapValues { $0?.description }
            .to(output)
    }

    /// Counts the records of each key per minute.
    func windowedCount() {
        stream("in").groupByKey()
            .windowed(by: .tumbling(.seconds(60)))
            .count()
            .toStream()
            .to(output)
    }

    /// Joins the values of `in` and `other` that are at most 10 seconds apart. `test.join=left` selects a left join.
    func join() {
        let (left, right) = (stream("in"), stream("other"))
        let window = JoinWindow.within(.seconds(10))
        if properties["test.join"] == "left" {
            left.leftJoin(stream: right, window: window) { _, left, right in
                "\(left)+\(right ?? "null")"
            }
            .to(output)
        } else {
            left.join(stream: right, window: window) { _, left, right in "\(left)+\(right)" }.to(
                output)
        }
    }

    /// Stores the last value of each key, and emits its length. This workload has no Java counterpart.
    func table() {
        builder.table(topic("in"), key: .string, value: .bytes, as: "rows")
            .toStream()
            .mapValues { $0?.count.description }
            .to(output)
    }
}
