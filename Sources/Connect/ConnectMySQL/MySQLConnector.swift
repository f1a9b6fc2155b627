public import ConnectAPI
internal import ConnectCapture
internal import ConnectDatabase
internal import ConnectVerification
internal import SQLClient

/// The MySQL and MariaDB connectors.
public enum MySQLPlugins {
    public static let all: [Plugin] = [
        .source(MySQLConnector.self), .source(MariaDBConnector.self),
    ]
}

/// Change data capture from MySQL, with the settings, events and offsets of Debezium's connector.
final class MySQLConnector: BinlogConnector {
    static let variant = ConnectorVariant.mysql
    static let descriptor = makeDescriptor(
        "io.debezium.connector.mysql.MySqlConnector", product: "MySQL")

    let config: Config
    let context: any ConnectorContext

    init(config: Config, context: any ConnectorContext) {
        (self.config, self.context) = (config, context)
    }
}

/// Change data capture from MariaDB, with the settings, events and offsets of Debezium's connector.
final class MariaDBConnector: BinlogConnector {
    static let variant = ConnectorVariant.mariadb
    static let descriptor = makeDescriptor(
        "io.debezium.connector.mariadb.MariaDbConnector", product: "MariaDB")

    let config: Config
    let context: any ConnectorContext

    init(config: Config, context: any ConnectorContext) {
        (self.config, self.context) = (config, context)
    }
}

/// The shared implementation of both connectors. The connectors differ only in their names and in the default TLS mode,
/// because the task detects whether its server is MySQL or MariaDB.
protocol BinlogConnector: VerifiableSource {
    static var variant: ConnectorVariant { get }
    var config: Config { get }
    var context: any ConnectorContext { get }
}

extension BinlogConnector {
    static var taskClassName: String { descriptor.className + "Task" }

    fileprivate static func makeDescriptor(_ className: String, product: String) -> PluginDescriptor
    {
        PluginDescriptor(
            className: className, summary: "Captures the rows and changes of a \(product) server.",
            config: MySQLKeys.definition(of: variant), usage: MySQLKeys.usage)
    }

    private static func validSettings(_ config: Config) throws(ConnectError) -> MySQLSettings {
        let settings = MySQLSettings(config, variant: variant)
        guard settings.common.problems.isEmpty else { throw ConnectError(settings.common.problems) }
        return settings
    }

    var supportsExactlyOnce: Bool { true }

    /// Validates the settings and the server. An unreachable server is accepted, because the task retries and shows the
    /// error in its status.
    func validate() -> [ConfigProblem] {
        let settings = MySQLSettings(config, variant: Self.variant)
        guard settings.common.problems.isEmpty else { return settings.common.problems }
        settings.timeoutMax = .seconds(10)
        do {
            let catalog = try MySQLCatalog(settings, cancellation: SQLCancellation())
            let end = try ServerCheck(catalog: catalog).checkBinlogIsComplete()
            if settings[MySQLKeys.snapshotMode] != .initialOnly {
                // Only a dump request shows whether the user has the REPLICATION SLAVE privilege.
                try catalog.scan(from: end) { _, _ in false }
            }
            return []
        } catch let error as ConnectError where error.isRetriable {
            return []
        } catch let error as SQLError {
            let names: [SQLError.Kind: String] = [
                .authentication: CaptureKeys.password.name, .permission: MySQLKeys.user.name,
                .tls: MySQLKeys.tlsMode(of: Self.variant).name,
            ]
            return error.isRetriable
                ? []
                : [ConfigProblem(names[error.kind] ?? CaptureKeys.host.name, error.description)]
        } catch {
            return [
                ConfigProblem(
                    error is MissingPrivilege ? MySQLKeys.user.name : CaptureKeys.host.name,
                    "\(error)")
            ]
        }
    }

    func taskConfigs(maxTasks: Int) -> [[String: String]] { [config.properties] }

    func alterOffsets(_ offsets: [SourcePartition: SourceOffset?]) throws(ConnectError) -> Bool {
        for case let offset? in offsets.values { _ = try BinlogPosition(offset) }
        return true
    }

    func openCapturedTables() throws(ConnectError) -> any CapturedTableReader {
        try MySQLTableReader(Self.validSettings(config), context: context)
    }

    static func makeTask(config: Config, context: any SourceTaskContext) throws(ConnectError)
        -> any SourceTask
    {
        try MySQLSourceTask(validSettings(config), context: context)
    }
}
