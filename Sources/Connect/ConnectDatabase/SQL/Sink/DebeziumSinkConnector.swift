internal import ConnectAPI
internal import ConnectVerification

/// The SQL sink with the settings of Debezium's JDBC sink. The connector reads change events without a transform.
final class DebeziumSinkConnector: VerifiableSink {
    static let descriptor = PluginDescriptor(
        className: "io.debezium.connector.jdbc.JdbcSinkConnector", aliases: ["DebeziumJdbcSink"],
        summary: "Applies change events to a PostgreSQL, MariaDB or SQLite database.",
        config: DebeziumSinkSettings.definition, usage: DebeziumSinkSettings.usage)
    static let taskClassName = "io.debezium.connector.jdbc.JdbcSinkConnectorTask"

    private let config: Config
    private let settings: SinkSettings
    private let context: any ConnectorContext

    init(config: Config, context: any ConnectorContext) throws(ConnectError) {
        self.config = config
        settings = try SinkSettings(DebeziumSinkSettings(config))
        self.context = context
    }

    func validate() -> [ConfigProblem] { settings.validate(context) }

    func taskConfigs(maxTasks: Int) -> [[String: String]] {
        Array(repeating: config.properties, count: maxTasks)
    }

    func openWrittenTables() throws(ConnectError) -> any WrittenTableReader {
        try SinkTableReader(settings, context: context)
    }

    static func makeTask(config: Config, context: any SinkTaskContext) throws(ConnectError)
        -> any SinkTask
    {
        try SQLSinkTask(SinkSettings(DebeziumSinkSettings(config)), context: context)
    }
}
