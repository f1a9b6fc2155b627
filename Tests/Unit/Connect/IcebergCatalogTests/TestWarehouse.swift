import ConnectAPI
import IcebergFormat
import Model
import Platform
import Testing

@testable import IcebergCatalog

/// A warehouse in a temporary directory, and the context of the catalogs that use it.
final class TestWarehouse: PluginContext {
    let connectorName = "lake"
    let log = PluginLog { _, event, _ in Issue.record("The catalog logged \(event).") }
    let interruption = Interruption()
    var workerProperties: [String: String] = [:]
    let currentTimeMillis = SystemClock.wall().rawValue
    let uptime = Duration.zero

    let files = LinuxFileSystem()
    let root: String
    let orders = TableIdentifier(namespace: ["sales"], name: "orders")

    init() throws { root = try files.createTemporaryDirectory(prefix: "/tmp/martlet-warehouse-") }
    deinit { #expect(throws: Never.self) { try files.removeTree(root) } }

    func sleep(for duration: Duration) {}

    func catalog(ownsTables: Bool = true) throws -> any Catalog {
        try CatalogSettings([
            "iceberg.catalog.type": "hadoop", "iceberg.catalog.warehouse": "\(root)/lake/",
        ]).makeCatalog(context: self) { _, _ in ownsTables }
    }

    func create(properties: [String: String] = [:]) throws -> LoadedTable {
        let schema = IcebergSchema(fields: [IcebergField(id: 1, name: "id", type: .long)])
        return try catalog().createTable(
            orders, as: TableDefinition(identifier: orders, schema: schema, properties: properties))
    }

    /// Commits `count` times, and returns the table after the last commit.
    func advance(_ table: LoadedTable, by count: Int, ownsTables: Bool = true) throws -> LoadedTable
    {
        let catalog = try catalog(ownsTables: ownsTables)
        return try (1...count).reduce(table) { table, step in
            try #require(try catalog.commit(.setting("\(step)"), to: table).table)
        }
    }

    func path(_ name: String) -> String { "\(root)/lake/sales/orders/metadata/\(name)" }
}

extension TableCommit {
    static func setting(_ value: String) -> TableCommit {
        TableCommit(updates: [.setProperties(["step": value])])
    }
}

extension CommitResult {
    var table: LoadedTable? { if case .committed(let table) = self { table } else { nil } }
    var isConflict: Bool { if case .notConfirmed(_, true) = self { true } else { false } }
}
