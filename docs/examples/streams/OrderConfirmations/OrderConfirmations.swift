import MartletStreams

/// Usage: OrderConfirmations [BOOTSTRAP_SERVER [STATE_DIRECTORY]]
@main
struct OrderConfirmations {
    static func main() async throws {
        let arguments = CommandLine.arguments.dropFirst()
        var configuration = StreamsConfiguration(
            applicationID: "order-confirmations",
            bootstrapServers: [arguments.first ?? "localhost:9092"])
        configuration.processing = confirmationOptions()
        configuration.runtime.guarantee = .exactlyOnce
        configuration.runtime.stateDirectory = arguments.dropFirst().first ?? "streams-state"

        let application = try StreamsApplication(
            confirmationTopology(timeoutSeconds: 10), configuration: configuration)
        try application.shutDownOnSignals()
        try await application.run()
    }
}
