import MartletStreams

/// Usage: WordCount [BOOTSTRAP_SERVER [STATE_DIRECTORY]]
@main
struct WordCount {
    static func main() async throws {
        let arguments = CommandLine.arguments.dropFirst()
        var configuration = StreamsConfiguration(
            applicationID: "word-count", bootstrapServers: [arguments.first ?? "localhost:9092"])
        configuration.runtime.guarantee = .exactlyOnce
        configuration.runtime.stateDirectory = arguments.dropFirst().first ?? "streams-state"

        let application = try StreamsApplication(wordCountTopology(), configuration: configuration)
        try application.shutDownOnSignals()
        try await application.run()
    }
}
