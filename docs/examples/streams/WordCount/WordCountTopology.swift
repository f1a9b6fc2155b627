import MartletStreams

/// Returns a topology that reads lines of text, and writes the running count of each word.
func wordCountTopology() throws -> Topology {
    let builder = StreamsBuilder()
    builder.stream("lines", key: .string, value: .string)
        .flatMapValues { $0?.lowercased().split { !$0.isLetter }.map { String($0) } ?? [] }
        .groupBy(named: "words") { _, word in word }
        .count(as: "counts")
        .toStream()
        .mapValues { count in count?.description }
        .to("word-counts")
    return try builder.build()
}
