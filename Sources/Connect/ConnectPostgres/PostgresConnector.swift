public import ConnectAPI
internal import ConnectCapture
internal import ConnectVerification
internal import SQLClient

/// The PostgreSQL connector.
public enum PostgresPlugins {
    public static let all: [Plugin] = [.source(PostgresConnector.self)]
}

/// Change data capture from PostgreSQL, with the settings, events and offsets of Debezium's connector.
final class PostgresConnector: VerifiableSource {
    static let descriptor = PluginDescriptor(
        className: "io.debezium.connector.postgresql.PostgresConnector",
        summary: "Captures the rows and changes of a PostgreSQL database.",
        config: PostgresKeys.definition, usage: PostgresKeys.usage)
    static let taskClassName = "io.debezium.connector.postgresql.PostgresConnectorTask"
    private static let unknownDatabaseState = "3D000"

    private let config: Config
    private let settings: PostgresSettings
    private let context: any ConnectorContext

    init(config: Config, context: any ConnectorContext) {
        self.config = config
        self.context = context
        settings = PostgresSettings(config)
    }

    var supportsExactlyOnce: Bool { true }

    /// Validation accepts an unreachable server, because the task retries and shows the error in its status.
    func validate() -> [ConfigProblem] {
        guard settings.problems.isEmpty else { return settings.problems }
        do {
            var address = settings.address
            address.timeout = address.connectTimeout
            let level = try PostgresConnection(address, cancellation: SQLCancellation()).rows(
                "SHOW wal_level"
            ).first?.first?.text
            guard level != "logical", settings[PostgresKeys.snapshotMode] != .initialOnly else {
                return []
            }
            let message =
                "The server's wal_level is \(level ?? "unknown"). Set wal_level=logical and restart the server."
            return [ConfigProblem(CaptureKeys.host.name, message)]
        } catch {
            return error.isRetriable
                ? [] : [ConfigProblem(Self.setting(causing: error), error.description)]
        }
    }

    /// Returns the name of the setting that has most likely caused a login to fail.
    private static func setting(causing error: SQLError) -> String {
        if error.sqlState == Self.unknownDatabaseState { return PostgresKeys.database.name }
        let names: [SQLError.Kind: String] = [
            .authentication: CaptureKeys.password.name, .permission: PostgresKeys.user.name,
            .tls: PostgresKeys.tlsMode.name,
        ]
        return names[error.kind] ?? CaptureKeys.host.name
    }

    func taskConfigs(maxTasks: Int) -> [[String: String]] { [config.properties] }

    func alterOffsets(_ offsets: [SourcePartition: SourceOffset?]) throws(ConnectError) -> Bool {
        for case let offset? in offsets.values { _ = try CapturePosition(offset) }
        return true
    }

    func openCapturedTables() throws(ConnectError) -> any CapturedTableReader {
        guard settings.problems.isEmpty else { throw ConnectError(settings.problems) }
        return try PostgresTableReader(settings, context: context)
    }

    static func makeTask(config: Config, context: any SourceTaskContext) throws(ConnectError)
        -> any SourceTask
    {
        let settings = PostgresSettings(config)
        guard settings.problems.isEmpty else { throw ConnectError(settings.problems) }
        return try PostgresSourceTask(settings, context: context)
    }
}
