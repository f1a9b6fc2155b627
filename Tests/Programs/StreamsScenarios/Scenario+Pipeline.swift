import MartletStreams

extension Scenario {
    /// Combines asynchronous calls, large output, cached aggregations, a combiner and a stream-stream join. The values
    /// of `in` are lines of words. Each result is a record of `out` whose key starts with the name of its operator.
    ///
    /// - `copy`: One record for each word of a line, with `test.size` bytes.
    /// - `count`, `combined`, `window`: The count of each word, in total and in each second.
    /// - `pair`: One record for each pair of `in` and `other` with the same key, at most one second apart.
    @Sendable static func pipeline(_ properties: Properties) throws -> Topology {
        let builder = StreamsBuilder(
            StreamsBuilderOptions(
                storeType: properties["test.memory"] == "true" ? .inMemory : .persistent))
        let (second, day) = (Duration.seconds(1), Duration.seconds(86_400))
        let padding = String(repeating: "x", count: Int(properties["test.size"] ?? "") ?? 0)
        func input(_ name: String) -> KStream<String, String> {
            builder.stream(.names([topic(name, properties)]), key: .string, value: .string)
        }
        func delay(_ stream: KStream<String, String>) -> KStream<String, String> {
            stream.mapValuesAsync(AsyncOptions(timeout: .seconds(600))) { _, value -> String? in
                // Calls take different times, so they finish out of order.
                for _ in 0..<Int(value?.utf8.last ?? 0) * 37 % 100 { await Task.yield() }
                return value
            }
        }
        func write(_ label: String, _ stream: KStream<String, String>) {
            stream.map { key, value -> (String?, String?) in ("\(label)/\(key ?? "")", value) }
                .to(topic("out", properties), key: .string, value: .string)
        }
        func text(_ counts: KStream<String, Int64>) -> KStream<String, String> {
            counts.mapValues { $0?.description }
        }

        let lines = delay(input("in"))
        let words: KStream<String, String> = lines.flatMapValues {
            $0?.split(separator: " ").map { String($0) } ?? []
        }
        write("copy", words.mapValues { word -> String? in "\(word ?? "") \(padding)" })
        let grouped = words.groupBy(named: "words") { _, word in word }
        // Each flush of the record cache starts further asynchronous calls.
        write("count", delay(text(grouped.count(as: "counts").toStream())))
        let combined = words.groupBy(named: "partial") { _, word in word }.combining().count()
        write("combined", text(combined.toStream()))
        let windows = grouped.windowed(by: .tumbling(second, grace: day)).count().toStream()
        write(
            "window",
            windows.map { key, count -> (String?, String?) in
                (key.map { "\($0.key)@\($0.window.start)" }, count?.description)
            })
        let pairs: KStream<String, String> = lines.join(
            stream: input("other"), window: .within(second, grace: day)
        ) { _, line, other in "\(line)+\(other)" }
        write("pair", pairs)
        return try builder.build()
    }
}
