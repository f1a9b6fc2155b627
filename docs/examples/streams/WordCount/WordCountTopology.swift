import MartletStreams

/// Returns a topology that reads lines of text, and writes the running count of each word.
func wordCountTopology() throws -> Topology {
    let builder = StreamsBuilder()
    builder.stream("lines", key: .string, value: .string)
        .flatMapValues { line in line.lowercased().split { !$0.isLetter }.map(String.init) }
        .groupBy(named: "words") { _, word in word }
        .count(as: "counts")
        .toStream()
        .mapValues { count in String(count) }
        .to("word-counts")
    return try builder.build()
}
