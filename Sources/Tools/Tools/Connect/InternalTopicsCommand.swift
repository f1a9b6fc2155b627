internal import ClientRuntime
internal import ConnectWorker
internal import Model
package import ToolKit

/// The `connect-internal-topics` tool, for clusters whose workers may not create topics (KIP-1209).
package enum InternalTopicsCommand: Tool {
    package static let name = "connect-internal-topics"
    package static let summary = "Create the internal topics of a Connect cluster."
    package static let synopsis = "(create)"
    package static let scripts = ["connect-internal-topics.sh"]
    package static let maxPositionals = 1
    package static let lastValueWins = true
    package static let helpExitCode = ExitCode.success
    package static let flags = [
        Flag(
            "worker-config", .value("file"),
            "The worker's properties, which describe the topics and the cluster.",
            isRequired: true)
    ]

    /// The exit codes of Kafka's tool for an invalid file and for a failed request.
    private static let (invalidConfiguration, requestFailed): (Int32, Int32) = (2, 3)

    package static func run(_ arguments: Arguments, on host: ToolContext) async throws(ToolFailure)
        -> Int32
    {
        guard arguments.positionals == ["create"] else {
            throw invalidSubcommand(arguments.positionals.first)
        }
        let path = try arguments.required("worker-config")
        let (client, topics): (ClientConfiguration, [NewTopic])
        do { (client, topics) = try ConnectWorker.internalTopics(ofWorkerFile: path) } catch {
            host.output.error("\(error)")
            return invalidConfiguration
        }
        let admin = Admin(client, runtime: try host.runtime())
        for topic in topics {
            do throws(ClientError) {
                try await admin.createTopics([topic])
                host.output.line("Created internal topic: \(topic.name)")
            } catch .rejected(.topicAlreadyExists, _) {
                host.output.line("Internal topic already exists: \(topic.name)")
            } catch {
                host.output.error("Topic \(topic.name) could not be created: \(error)")
                return requestFailed
            }
        }
        await admin.close()
        return ExitCode.success
    }
}
