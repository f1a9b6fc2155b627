import MartletStreams

// The code in the guides of docs/streams. This file exists so that the build compiles the snippets.

func configureErrorHandling(_ configuration: inout StreamsConfiguration) {
    configuration.processing.deadLetterTopic = "word-count-errors"
    configuration.processing.processingErrorHandler = ErrorHandler { error, _ in
        error.cause is SerializationError ? .resume : .fail
    }
    configuration.runtime.uncaughtErrorHandler = { _ in .replaceThread }
}

func count(of word: String, in application: StreamsApplication) async throws -> Int64 {
    let counts = try application.store(named: "counts", as: KeyValueStore<String, Int64>.self)
    return try await counts.get(word).value ?? 0
}

func host(of word: String, in counts: StoreQuery<KeyValueStore<String, Int64>>) throws -> HostInfo?
{
    try counts.locate(word).activeHost
}

func configurationOfJavaApplication() throws -> StreamsConfiguration {
    try StreamsConfiguration(properties: [
        "application.id": "word-count",
        "bootstrap.servers": "localhost:9092",
        "processing.guarantee": "exactly_once_v2",
    ])
}

func builderThatRequiresNames() -> StreamsBuilder {
    StreamsBuilder(StreamsBuilderOptions(requiresExplicitNames: true))
}

func combinedCounts(of words: KStream<String, String>) -> KTable<String, Int64> {
    words.groupBy { _, word in word }.combining().count(as: "counts")
}
