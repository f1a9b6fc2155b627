internal import ConnectAPI
internal import ConnectorKit

/// The connector that writes record values to objects in Amazon S3 or a compatible store.
final class S3SinkConnector: SinkConnector {
    static let descriptor = PluginDescriptor(
        className: "io.confluent.connect.s3.S3SinkConnector",
        summary: "Writes records to an S3 bucket.",
        config: S3Settings.definition, usage: S3Settings.usage)

    private let config: Config
    private let workerProperties: [String: String]

    init(config: Config, context: any ConnectorContext) {
        (self.config, workerProperties) = (config, context.workerProperties)
    }

    func validate() -> [ConfigProblem] { S3Settings.problems(in: config) + converterProblems }

    /// The error for a converter whose values the format cannot write.
    private var converterProblems: [ConfigProblem] {
        guard
            let values = ConverterOutput(
                of: .value, config: config, workerProperties: workerProperties)
        else { return [] }
        switch config[S3Settings.format] {
        case .parquet:
            return [
                values.problem(
                    "ParquetFormat needs structs with schemas.", remedy: values.structRemedy)
            ]
        case .bytes where values.kind != .bytes:
            return [
                values.problem(
                    "ByteArrayFormat needs bytes.",
                    remedy: "Set value.converter=ByteArrayConverter.")
            ]
        case .bytes, .avro, .json: return []
        }
    }

    func taskConfigs(maxTasks: Int) -> [[String: String]] {
        Array(repeating: config.properties, count: maxTasks)
    }

    /// Accepts any change of offsets, because the sink stores no offsets outside Kafka.
    func alterOffsets(_ offsets: [SinkPartition: Int64?]) -> Bool { true }

    static func makeTask(config: Config, context: any SinkTaskContext) throws(ConnectError)
        -> any SinkTask
    {
        let problems = S3Settings.problems(in: config)
        guard problems.isEmpty else { throw ConnectError(problems) }
        return try S3SinkTask(config, context: context)
    }
}
