public import ConnectAPI

/// The plug-ins of this module.
public enum S3Plugins {
    public static var all: [Plugin] { [.sink(S3SinkConnector.self)] }
}

/// The connector that writes record values to objects in Amazon S3 or a compatible store.
final class S3SinkConnector: SinkConnector {
    static let descriptor = PluginDescriptor(
        className: "io.confluent.connect.s3.S3SinkConnector",
        summary: "Writes records to an S3 bucket.",
        config: S3Settings.definition)

    private let config: Config

    init(config: Config, context: any ConnectorContext) { self.config = config }

    func validate() -> [ConfigProblem] { S3Settings.problems(in: config) }

    func taskConfigs(maxTasks: Int) -> [[String: String]] {
        Array(repeating: config.properties, count: maxTasks)
    }

    /// Accepts any offsets, because the sink stores none of its own.
    func alterOffsets(_ offsets: [SinkPartition: Int64?]) -> Bool { true }

    static func makeTask(config: Config, context: any SinkTaskContext) throws(ConnectError)
        -> any SinkTask
    {
        let problems = S3Settings.problems(in: config)
        guard problems.isEmpty else { throw ConnectError(problems) }
        return try S3SinkTask(config, context: context)
    }
}
