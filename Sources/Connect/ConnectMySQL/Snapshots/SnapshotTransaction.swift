internal import ConnectAPI
internal import ConnectCapture
internal import ConnectDatabase
internal import SQLClient

/// A read-only transaction, and the binlog position that corresponds to the data that the transaction sees
/// (docs/design/capture.md).
final class SnapshotTransaction {
    /// The interval at which a snapshot without a lock checks whether MySQL has finished its commits.
    private static let commitCheckInterval = Duration.milliseconds(10)

    let connection: MariaDBConnection
    let coordinates: BinlogCoordinates
    /// The GTIDs of MySQL's transactions up to `coordinates`. The value is nil in MariaDB, and if the server does not
    /// assign GTIDs.
    let gtids: GTIDSet?
    /// The connection that blocks writes until the snapshot ends, with `snapshot.locking.mode=extended`.
    private let lock: MariaDBConnection?

    init(catalog: MySQLCatalog, context: any PluginContext, warnings: TaskWarnings) throws {
        let mode = catalog.settings[MySQLKeys.lockingMode]
        connection = try catalog.connect()
        let lock =
            mode == .extended || (!catalog.isMariaDB && mode != .unlocked)
            ? try Self.blockWrites(catalog) : nil
        if catalog.isMariaDB {
            (coordinates, gtids) = (try Self.beginInMariaDB(on: connection), nil)
        } else {
            let status = try catalog.binlogStatus()
            if lock == nil, try !Self.waitForCommits(catalog, context: context) {
                warnings.set(
                    "commitsUnconfirmed",
                    "A snapshot began while the server was still committing transactions, so the "
                        + "topics may lack their changes. Run martlet connect verify. To prevent "
                        + "this problem, set gtid_mode=ON or snapshot.locking.mode=minimal.")
            }
            try Self.begin(on: connection)
            (coordinates, gtids) = (status.end, status.gtids)
        }
        if mode != .extended { try lock?.execute("UNLOCK TABLES") }
        self.lock = mode == .extended ? lock : nil
    }

    /// Waits until all transactions that are in MySQL's binlog are visible to queries. Returns false if
    /// `snapshot.lock.timeout.ms` expires first.
    private static func waitForCommits(_ catalog: MySQLCatalog, context: any PluginContext) throws
        -> Bool
    {
        let deadline = context.uptime + catalog.settings[MySQLKeys.lockTimeout]
        var unfinished = try catalog.unfinishedCommits()
        while !unfinished.isEmpty {
            guard context.uptime < deadline else { return false }
            try context.sleep(for: commitCheckInterval)
            unfinished.formIntersection(try catalog.unfinishedCommits())
        }
        return true
    }

    /// Begins a transaction, and returns its position. MariaDB reports this position without a lock.
    static func beginInMariaDB(on connection: MariaDBConnection) throws -> BinlogCoordinates {
        try begin(on: connection)
        let rows = try connection.texts("SHOW SESSION STATUS LIKE 'binlog_snapshot_%'", count: 2)
        let values = Dictionary(rows.map { ($0[0].lowercased(), $0[1]) }) { $1 }
        guard let file = values["binlog_snapshot_file"],
            let position = values["binlog_snapshot_position"].flatMap({ Int64($0) })
        else { throw MySQLCatalog.unexpectedResult }
        return BinlogCoordinates(file: file, position: position)
    }

    private static func begin(on connection: MariaDBConnection) throws {
        try connection.execute("SET SESSION TRANSACTION ISOLATION LEVEL REPEATABLE READ")
        try connection.execute("START TRANSACTION WITH CONSISTENT SNAPSHOT, READ ONLY")
    }

    /// Returns a connection that holds the global read lock, or read locks on the captured tables if the user may not
    /// take the global lock.
    private static func blockWrites(_ catalog: MySQLCatalog) throws -> MariaDBConnection {
        let connection = try catalog.connect()
        do {
            try connection.execute("FLUSH TABLES WITH READ LOCK")
        } catch {
            guard error.kind == .permission || error.kind == .authentication else { throw error }
            let tables = try catalog.tables(where: catalog.settings.captures).map {
                $0.name.sql + " READ"
            }
            let remedy =
                "Run GRANT RELOAD ON *.* TO \(catalog.settings[MySQLKeys.user]), grant LOCK TABLES, "
                + "or set snapshot.locking.mode=none."
            guard catalog.settings[MySQLKeys.lockingMode] != .minimalPerconaWithoutTableLocks else {
                throw MissingPrivilege(error, remedy: remedy)
            }
            do {
                if !tables.isEmpty {
                    try connection.execute("LOCK TABLES \(sql: tables.joined(separator: ", "))")
                }
            } catch {
                guard error.kind == .permission else { throw error }
                throw MissingPrivilege(error, remedy: remedy)
            }
        }
        return connection
    }
}
