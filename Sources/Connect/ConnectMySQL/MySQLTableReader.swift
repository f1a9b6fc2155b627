internal import ConnectAPI
internal import ConnectCapture
internal import ConnectDatabase
internal import ConnectVerification
internal import SQLClient

/// The reader of MySQL and MariaDB tables for the comparison of each captured table with its topic. The reader uses one
/// unordered query for each table, and deliberately does not share the sorting and paging code of snapshots. If a bug
/// in the snapshot code skips rows, the comparison still reads these rows and can detect that the topic lacks them.
final class MySQLTableReader: ConsistentTableReader {
    private static let lockWaitTimeoutError = 1205

    private let settings: MySQLSettings
    private let context: any PluginContext
    private let cancellation = SQLCancellation()
    private let writer: BinlogEventWriter
    private let lostValues: LostValues
    private let history: SchemaHistory
    private let source: SnapshotTables
    /// The connection for table scans, or nil if the last scan has failed and may have left its query open.
    private var scanConnection: MariaDBConnection?
    /// The transaction in which all scans run, or nil if each scan reads the current rows.
    private var snapshot: SnapshotTransaction?
    private let warnings: TaskWarnings
    private var knownTables: [String: TableName] = [:]
    private var mark: BinlogCoordinates?

    private var catalog: MySQLCatalog { source.catalog }

    init(_ settings: MySQLSettings, context: any ConnectorContext) throws(ConnectError) {
        let writer = BinlogEventWriter(settings)
        (self.settings, self.context, self.writer) = (settings, context, writer)
        // Discard this reader's warnings about columns, because the connector's running task already reports the same
        // warnings.
        let warnings = TaskWarnings(log: PluginLog { _, _, _ in }, report: { _ in })
        self.warnings = warnings
        lostValues = LostValues(reportedTo: warnings)
        let history = try SchemaHistory(settings, context: context)
        self.history = history
        let offset = try context.offsets(for: [writer.events.partition])[writer.events.partition]
        let position = try offset.map(BinlogPosition.init) ?? BinlogPosition()
        try writer.events.restoreWriterID(from: offset)
        settings.common.widenedColumns = try WidenedColumns(offset)
        source = try context.interruption.runCancellable(cancellation) { [cancellation] in
            // The history is optional here. It supplies the original names of a few types, such as BOOLEAN, and the
            // former names of excluded and masked columns.
            if try position.historyID.map(history.recover) == false {
                try history.recoverProtectedTables(from: offset)
            }
            settings.earlierBigintMode = try history.unsignedBigintMode(at: position)
            let catalog = try MySQLCatalog(settings, cancellation: cancellation)
            catalog.identifyConnector(named: context.connectorName, to: writer.events)
            let environment = TableEnvironment(
                settings: settings, characterSets: catalog.characterSets,
                sourceSchema: writer.sourceSchema, warnings: warnings)
            return SnapshotTables(catalog: catalog, environment: environment, history: history)
        }
    }

    func beginSnapshot(needsPosition: Bool) throws(ConnectError) -> DatabaseSnapshot {
        let opened = try runCancellable {
            let opened = try SnapshotTransaction(
                catalog: catalog, context: context, warnings: warnings)
            try opened.connection.execute("SAVEPOINT unlocked")
            return opened
        }
        snapshot = opened
        return DatabaseSnapshot(position: opened.coordinates.description)
    }

    func blockingTransactions() -> [String: String] { [:] }

    func tables() throws(ConnectError) -> [CapturedTableDescription] {
        let tables = try runCancellable { try catalog.tables(where: settings.captures) }
        knownTables = Dictionary(tables.map { ($0.name.description, $0.name) }) { first, _ in first
        }
        return tables.filter { $0.name.description != settings.common.signalTable }.map {
            CapturedTableDescription(
                name: $0.name.description, topic: settings.common.topic(of: $0.name),
                estimatedRows: $0.estimatedRows)
        }
    }

    func mayHideTables() throws(ConnectError) -> Bool {
        try runCancellable { try ServerCheck(catalog: catalog).mayHideCapturedTables() }
    }

    var writesTombstones: Bool { settings[CaptureKeys.writesTombstones] }

    func omission(in name: String) throws(ConnectError) -> InconclusiveCause? {
        let filter = [MySQLKeys.sourcesIncluded, MySQLKeys.sourcesExcluded].first {
            !settings[$0].isEmpty
        }
        if let filter, settings[MySQLKeys.filtersRowsBySource] {
            return .omittedChanges(by: filter.name)
        }
        let mode = settings[MySQLKeys.snapshotMode]
        return try runCancellable {
            try settings.common.omission(
                in: requireName(name), readsExistingRows: mode.readsRows || mode.recoversHistory)
        }
    }

    func sampleEvent(of name: String) throws(ConnectError) -> ConnectRecord {
        try withScan(of: name, suffix: " LIMIT 1") { scan, origin in
            let table = scan.table
            if try scan.advance() {
                let first = try event(of: scan.checkedRow(), in: table, origin: origin)
                _ = try scan.advance()
                return first
            }
            return try event(of: table.events.sampleRow, in: table, origin: origin)
        }
    }

    func readRows(of name: String, _ receive: (ConnectRecord) throws -> Void) throws(ConnectError) {
        try withScan(of: name, suffix: "") { scan, origin in
            while try scan.advance() {
                try receive(event(of: scan.checkedRow(), in: scan.table, origin: origin))
            }
        }
    }

    /// Opens a connection that reads only committed rows, even if the server's default is READ UNCOMMITTED.
    private func connectForScans() throws -> MariaDBConnection {
        let connection = try catalog.connect()
        try connection.execute("SET SESSION TRANSACTION ISOLATION LEVEL REPEATABLE READ")
        return connection
    }

    /// Starts a query that scans a table, and calls `body` with the running scan. The second argument of `body` is the
    /// value for the `source` field of the change events that are built from the scanned rows.
    private func withScan<Result>(
        of name: String, suffix: String, _ body: (TableScan, _ origin: Value) throws -> Result
    ) throws(ConnectError) -> Result {
        try withScanConnection { connection in
            let qualified = try requireName(name)
            let changed = ConnectError(
                .failed, "DDL has changed the table \(name) during the verification.",
                remedy: "Repeat the verification.")
            guard let table = try source.table(named: qualified) else { throw changed }
            let end = try catalog.binlogStatus().end
            writer.events.now = context.currentTimeMillis
            let origin = writer.sourceField(
                EventSource(
                    marker: .incremental, time: writer.events.now &* 1_000, file: end.file,
                    position: end.position), database: qualified.schema, table: qualified.table)
            let scan = try TableScan(
                table, request: SnapshotRequest(.incremental), suffix: suffix, isVerification: true,
                on: connection,
                catalog: catalog)
            // Detect concurrent DDL by comparing the table's definition before and after the query starts. Locking the
            // table in a transaction would be unsafe: if the worker lost its connection before the COMMIT, the
            // transaction would keep its metadata lock and block DDL.
            guard try source.table(named: qualified)?.definition == table.definition else {
                throw changed
            }
            return try body(scan, origin)
        }
    }

    private func withScanConnection<Result>(_ body: (MariaDBConnection) throws -> Result)
        throws(ConnectError) -> Result
    {
        try runCancellable {
            guard let snapshot else {
                let connection = try scanConnection.take() ?? connectForScans()
                let result = try body(connection)
                scanConnection = connection
                return result
            }
            let result = Swift.Result { try body(snapshot.connection) }
            // Release the table's metadata lock, which would block DDL until the snapshot ends. The statement also
            // discards the remaining rows of a failed scan.
            try snapshot.connection.execute("ROLLBACK TO SAVEPOINT unlocked")
            return try result.get()
        }
    }

    func isBlocked(_ name: String) throws(ConnectError) -> Bool {
        try runCancellable {
            try catalog.connection.execute("SET lock_wait_timeout = 1")
            do {
                try catalog.connection.execute(
                    "SELECT 1 FROM \(sql: requireName(name).sql) LIMIT 0")
                return false
            } catch let error as SQLError where error.number == Self.lockWaitTimeoutError {
                return true
            }
        }
    }

    func missingValuesCause(in name: String) -> String? { lostValues.causes[name] }

    func isPlaceholder(_ value: Value) -> Bool { false }

    func markLogPosition() throws(ConnectError) {
        mark = try runCancellable { try catalog.binlogStatus().end }
    }

    func isMarkReached(by offsets: [SourcePartition: SourceOffset]) throws(ConnectError) -> Bool {
        guard let offset = offsets[writer.events.partition], let mark else { return false }
        let position = try BinlogPosition(offset)
        let isReached =
            position.serverIdentity == catalog.identity
            && position.coordinates.map { $0 >= mark } == true
        // A repair must not write a column that the stream has just renamed under its new name without protection.
        if isReached, let id = position.historyID {
            _ = try runCancellable { try history.recover(upTo: id) }
        }
        return position.snapshots.first?.isPaused != false
            && (isReached || settings[MySQLKeys.snapshotMode] == .initialOnly)
    }

    private func runCancellable<Result>(_ body: () throws -> Result) throws(ConnectError) -> Result
    {
        try context.interruption.runCancellable(cancellation, during: body)
    }

    private func requireName(_ name: String) throws -> TableName {
        guard let qualified = knownTables[name] else { throw MySQLCatalog.unexpectedResult }
        return qualified
    }

    private func event(of row: EventRow, in table: CapturedTable, origin: Value) throws
        -> ConnectRecord
    {
        writer.events.write(
            .read, to: table.events, rows: (nil, row), blocks: (origin, .null))
        guard let event = writer.events.records.popLast()?.record else {
            throw MySQLCatalog.unexpectedResult
        }
        return event
    }
}
