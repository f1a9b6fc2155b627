public import ConnectAPI

/// The Datagen source connector plug-in.
public enum DatagenPlugins {
    public static var all: [Plugin] { [.source(DatagenConnector.self)] }
}

/// The connector that generates sample records from an annotated Avro schema.
final class DatagenConnector: SourceConnector {
    static let descriptor = PluginDescriptor(
        className: "io.confluent.kafka.connect.datagen.DatagenConnector",
        summary: "Generates sample records for tutorials and tests.",
        config: DatagenSettings.definition, usage: SettingUsage())

    private let config: Config
    private let context: any ConnectorContext

    init(config: Config, context: any ConnectorContext) {
        (self.config, self.context) = (config, context)
    }

    func validate() -> [ConfigProblem] {
        do {
            _ = try DatagenSettings.makeGenerator(
                config, at: RecordGenerator.Position(count: 0, seed: 0), context: context)
            return []
        } catch {
            let name = DatagenSettings.configuredSchemaSettings(in: config).first
            return [ConfigProblem(name ?? DatagenSettings.quickstart.name, error.description)]
        }
    }

    /// Adds `task.id` to each task's configuration, because Confluent's task needs that setting on a Java worker.
    func taskConfigs(maxTasks: Int) -> [[String: String]] {
        (0..<maxTasks).map { config.properties.merging([DatagenOffset.taskID: String($0)]) { $1 } }
    }

    func alterOffsets(_ offsets: [SourcePartition: SourceOffset?]) throws(ConnectError) -> Bool {
        for case let offset? in offsets.values { _ = try DatagenOffset(offset) }
        return true
    }

    static func makeTask(config: Config, context: any SourceTaskContext) throws(ConnectError)
        -> any SourceTask
    {
        try DatagenTask(config, context: context)
    }
}
