internal import ConnectAPI
internal import ConnectCapture
internal import ConnectMySQL
internal import ConnectPostgres
internal import ConnectWorker
internal import IcebergCatalog
internal import Model
internal import Platform
internal import SQLClient

/// The context of the connectors' code that the command calls outside a worker.
final class CopyContext: ConnectorContext, Sendable {
    let plan: CopyPlan
    let interruption: Interruption
    let log = PluginLog { _, _, _ in }

    init(_ plan: CopyPlan, interruption: Interruption) {
        (self.plan, self.interruption) = (plan, interruption)
    }

    var connectorName: String { plan.captureName }
    var workerProperties: [String: String] { [:] }
    var currentTimeMillis: Int64 { SystemClock.wall().rawValue }
    var uptime: Duration { SystemClock.monotonic() - Instant.zero }

    func sleep(for duration: Duration) throws(ConnectError) {
        interruption.sleepUnlessInterrupted(for: duration)
        try interruption.check()
    }

    func requestTaskReconfiguration() {}

    /// Reads the capture connector's offsets from the state directory.
    func offsets(for partitions: [SourcePartition]) throws(ConnectError) -> [SourcePartition:
        SourceOffset]
    {
        try EmbeddedWorker.offsets(of: connectorName, inFile: plan.state.offsetsFile)
            .filter { partitions.contains($0.key) }
    }

    func openDatabase() throws -> any CapturedDatabase {
        let address = plan.source.address
        return try connecting { () -> any CapturedDatabase in
            address.product == .postgres
                ? try PostgresDatabase(properties: plan.captureSettings, cancellation: interruption)
                : try MySQLDatabase(
                    properties: plan.captureSettings, database: address.database,
                    cancellation: interruption)
        }
    }

    /// Adds the command's own advice to the error of an attempt to connect to the database.
    func connecting<Connection>(_ connect: () throws -> Connection) throws -> Connection {
        do { return try connect() } catch let error as ConnectError where error.kind != .interrupted
        {
            let advice = plan.source.advice(afterConnectionError: error.message)
            throw ConnectError(
                error.kind, error.message,
                remedy: [error.remedy, advice].compactMap { $0 }.joined(separator: " "))
        }
    }

    /// Returns the catalog for reading.
    func openCatalog() throws(ConnectError) -> any Catalog {
        try CatalogSettings(plan.sinkSettings).makeCatalog(context: self) { _, _ in false }
    }

    /// Repeats an operation while it fails with a retriable error, for at most `limit`.
    func retrying(for limit: Duration, _ operation: () throws -> Void) throws {
        let deadline = uptime + limit
        while true {
            do { return try operation() } catch let error as ConnectError
                where error.isRetriable && uptime < deadline
            {
                try sleep(for: .milliseconds(100))
            }
        }
    }
}
