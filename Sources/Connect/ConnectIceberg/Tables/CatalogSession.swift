internal import ConnectAPI
internal import IcebergCatalog
internal import IcebergCore
internal import IcebergFormat
internal import Model

/// A catalog and the context whose interruption ends the catalog's calls. It commits snapshots together with positions.
final class CatalogSession {
    /// The number of attempts that a commit makes in a row while other writers win.
    private static let attemptsMax = 8
    /// The limit of the random pause after the first conflict. The limit doubles with each further conflict.
    private static let conflictPause = Duration.milliseconds(20)

    let catalog: any Catalog
    let environment: TableEnvironment
    /// The table of the latest `reload`, which precedes every commit.
    private(set) var lastReloaded: TableIdentifier?
    /// The compaction that has paused. It holds a row group in memory, so no other table's compaction may pause.
    weak var pausedCompaction: AnyObject?
    private let context: any PluginContext
    private var lastConflict: ConnectError?

    init(catalog: any Catalog, environment: TableEnvironment, context: any PluginContext) {
        (self.catalog, self.environment, self.context) = (catalog, environment, context)
    }

    convenience init(settings: SinkSettings, context: any PluginContext) {
        let maintainsTables = settings.maintainsTables
        let catalog = settings.catalog.makeCatalog(context: context) {
            maintainsTables && TableOwnership.isOwned($0, identity: $1)
        }
        let environment = TableEnvironment(
            interruption: context.interruption, now: { Timestamp(context.currentTimeMillis) },
            writeProperties: settings.writeProperties)
        self.init(catalog: catalog, environment: environment, context: context)
    }

    /// Loads a table that existed before.
    func reload(_ name: TableIdentifier) throws(ConnectError) -> LoadedTable {
        lastReloaded = name
        guard let table = try catalog.loadTable(name) else {
            throw SinkStop.tableDropped(name).error
        }
        return table
    }

    func owns(_ table: LoadedTable) -> Bool {
        TableOwnership.isOwned(table.metadata, identity: catalog.identity(of: table.identifier))
    }

    /// Sends a commit once. Returns the new version of the table, or nil after a conflict.
    ///
    /// Neither nil nor an error proves that the commit was not applied.
    func send(_ commit: TableCommit, to table: LoadedTable) throws(ConnectError) -> LoadedTable? {
        switch try catalog.commit(commit, to: table) {
        case .committed(let committed): return committed
        case .notConfirmed(let cause, let isConflict):
            guard isConflict else { throw cause }
            lastConflict = cause
            return nil
        }
    }

    /// Calls `attempt` until it returns a result, and pauses after each conflict, for which `attempt` returns nil.
    func retryingConflicts<Result>(on name: TableIdentifier, _ attempt: () throws -> Result?) throws
        -> Result
    {
        lastConflict = nil
        for conflicts in 0..<Self.attemptsMax {
            if let result = try attempt() { return result }
            try context.sleep(for: Self.conflictPause * (1 << conflicts) * Double.random(in: 0...1))
        }
        throw ConnectError(
            .retriable,
            "\(Self.attemptsMax) commits to the table \(name) in a row had no effect. "
                + (lastConflict?.message ?? "The catalog's table does not show the change."),
            remedy:
                "If the error persists, let fewer tasks write to the table, or raise the commit interval."
        )
    }
}

extension ProducedSnapshot {
    /// Returns the commit that adds the snapshot and stores `position`.
    func commit(storing position: TablePosition) -> TableCommit {
        TableCommit(
            requirements: commit.requirements,
            updates: commit.updates + [position.update(anchoredAt: snapshot)])
    }
}
