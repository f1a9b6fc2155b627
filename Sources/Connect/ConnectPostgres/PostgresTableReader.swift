internal import ConnectAPI
internal import ConnectCapture
internal import ConnectDatabase
internal import ConnectVerification
internal import ConnectorKit
internal import SQLClient

/// Reads the rows of PostgreSQL tables, so that each captured table can be compared with its topic.
///
/// A snapshot reads a table in sorted pages. This reader deliberately uses a single unordered query instead. If a bug
/// in the sorting or paging has made a snapshot skip rows, this reader still returns these rows, and the comparison
/// shows that the topic lacks them.
final class PostgresTableReader: ConsistentTableReader {
    private typealias Keys = PostgresKeys

    private static let readTimeout = Duration.milliseconds(500)

    private let settings: PostgresSettings
    private let context: any PluginContext
    private let cancellation = SQLCancellation()
    private let catalog: PostgresCatalog
    private let writer: PostgresEventWriter
    private let placeholder: ToastPlaceholder
    private let lostValues: LostValues
    /// The connection for table scans, or nil if the last scan has failed and may have left its query open.
    private var scanCatalog: PostgresCatalog?
    /// The snapshot that all scans read, or nil if each scan reads the current rows.
    private var snapshot: ExportedSnapshot?
    private var knownTables: [String: PostgresCatalog.Table] = [:]
    private var mark = LSN.zero

    init(_ settings: PostgresSettings, context: any ConnectorContext) throws(ConnectError) {
        (self.settings, self.context) = (settings, context)
        writer = PostgresEventWriter(settings)
        placeholder = ToastPlaceholder(settings.placeholder)
        // Do not log the catalog's warnings about columns, because the running task already reports them.
        let warnings = TaskWarnings(log: PluginLog { _, _, _ in }, report: { _ in })
        lostValues = LostValues(reportedTo: warnings)
        let events = writer.events
        let offset = try context.offsets(for: [events.partition])[events.partition]
        try events.restoreWriterID(from: offset)
        settings.common.widenedColumns = try WidenedColumns(offset)
        let hiddenColumns = HiddenColumns(settings.common)
        try hiddenColumns.restore(from: offset)
        catalog = try context.interruption.runCancellable(cancellation) { [cancellation] in
            let catalog = try PostgresCatalog(
                settings, warnings: warnings, cancellation: cancellation,
                hiddenColumns: hiddenColumns)
            try catalog.identifyConnector(named: context.connectorName, to: events)
            return catalog
        }
    }

    func beginSnapshot(needsPosition: Bool) throws(ConnectError) -> DatabaseSnapshot {
        let opened = try runCancellable {
            try ExportedSnapshot(
                on: connectForScans(), needsPosition: needsPosition, cancellation: cancellation)
        }
        snapshot = opened
        return DatabaseSnapshot(position: opened.position?.description, exportedName: opened.name)
    }

    func blockingTransactions() throws(ConnectError) -> [String: String] {
        let query: SQLStatement =
            "SELECT backend_xid::text, pid::text FROM pg_stat_activity WHERE backend_xid IS NOT NULL"
        let rows = try runCancellable { try catalog.connection.rows(query, count: 2) }
        return Dictionary(rows.map { ($0[0].text ?? "", $0[1].text ?? "") }) { $1 }
    }

    func tables() throws(ConnectError) -> [CapturedTableDescription] {
        let catalog = snapshot?.catalog ?? catalog
        let tables = try runCancellable { try catalog.tablesWithEvents(among: catalog.tables()) }
        knownTables = Dictionary(tables.map { ($0.name.description, $0) }) { first, _ in first }
        return tables.filter { $0.name.description != settings.signalTable }.map {
            CapturedTableDescription(
                name: $0.name.description, topic: settings.common.topic(of: $0.name),
                estimatedRows: $0.estimatedRows)
        }
    }

    /// Returns false, because PostgreSQL's catalog shows all tables to every user.
    func mayHideTables() -> Bool { false }

    var writesTombstones: Bool { settings[CaptureKeys.writesTombstones] }

    func omission(in name: String) throws(ConnectError) -> InconclusiveCause? {
        try runCancellable {
            let table = try requireTable(name).name
            // Before PostgreSQL 15, the view `pg_publication_tables` has no column for the row filter.
            let query: SQLStatement = """
                SELECT NOT (pubinsert AND pubupdate AND pubdelete) OR to_jsonb(t) ->> 'rowfilter' IS NOT NULL
                FROM pg_publication JOIN pg_publication_tables t USING (pubname)
                WHERE pubname = \(settings[Keys.publication]) AND schemaname = \(table.schema)
                    AND tablename = \(table.table)
                """
            if try catalog.connection.rows(query, count: 1).first?[0].isTrue == true {
                return .omittedChanges(by: "the publication")
            }
            return try settings.common.omission(
                in: table,
                readsExistingRows: ![.noData, .never].contains(settings[Keys.snapshotMode]))
        }
    }

    func sampleEvent(of name: String) throws(ConnectError) -> ConnectRecord {
        try runCancellable {
            let table = try requireTable(name)
            var first: ConnectRecord?
            try read(table, limit: .rows(1)) { first = $0 }
            return try first ?? eventWithSampleValues(of: table)
        }
    }

    func readRows(of name: String, _ receive: (ConnectRecord) throws -> Void)
        throws(ConnectError)
    {
        try runCancellable { try read(requireTable(name), limit: .wholeTable, receive) }
    }

    func isBlocked(_ name: String) throws(ConnectError) -> Bool {
        try runCancellable {
            let probe = "SELECT FROM \(try requireTable(name).relationSQL) LIMIT 0"
            do {
                try catalog.inTransaction {
                    try catalog.connection.executeScript("SET LOCAL lock_timeout = 100; " + probe)
                }
                return false
            } catch let error as SQLError
                where error.sqlState == PostgresCatalog.lockNotAvailableState
            {
                return true
            }
        }
    }

    func missingValuesCause(in name: String) -> String? {
        catalog.warnings.firstText(of: ["columnOmitted"]) { $0.hasPrefix("\(name).") }
            ?? lostValues.causes[name]
    }

    func isPlaceholder(_ value: Value) -> Bool { placeholder.matchesAfterConversion(value) }

    func markLogPosition() throws(ConnectError) {
        // Wait until the visible transactions are flushed, because the stream delivers only flushed WAL. With
        // synchronous_commit=off, the flush can take three times wal_writer_delay.
        let query: SQLStatement = """
            SELECT pg_sleep(0.003 * setting::int) FROM pg_settings WHERE name = 'wal_writer_delay'
                AND CASE WHEN pg_is_in_recovery() THEN false
                    ELSE pg_current_wal_insert_lsn() > pg_current_wal_flush_lsn() END
            """
        mark = try runCancellable {
            try catalog.connection.execute(query)
            return try catalog.walPosition()
        }
    }

    func isMarkReached(by offsets: [SourcePartition: SourceOffset]) throws(ConnectError) -> Bool {
        guard let offset = offsets[writer.events.partition] else { return false }
        let position = try CapturePosition(offset)
        return position.snapshots.first?.isPaused != false
            && (settings[Keys.snapshotMode] == .initialOnly || position.commit ?? .zero >= mark)
    }

    private func runCancellable<Result>(_ body: () throws -> Result) throws(ConnectError) -> Result
    {
        try context.interruption.runCancellable(cancellation, during: body)
    }

    private func requireTable(_ name: String) throws(ConnectError) -> PostgresCatalog.Table {
        guard let table = knownTables[name] else { throw PostgresConnection.unexpectedResult }
        return table
    }

    private func connectForScans() throws -> PostgresCatalog {
        let scans = try PostgresCatalog(
            settings, warnings: catalog.warnings, cancellation: cancellation,
            hiddenColumns: catalog.hiddenColumns)
        // Make the server release the scan's lock within a minute if the worker becomes unreachable.
        try scans.connection.executeScript(
            "SET tcp_keepalives_idle = 30; SET tcp_keepalives_interval = 10; SET tcp_keepalives_count = 3"
        )
        return scans
    }

    /// Reads the rows of a table with one query. Converts each row into a change event, and passes that event to
    /// `receive`.
    private func read(
        _ table: PostgresCatalog.Table, limit: SnapshotReader.Limit,
        _ receive: (ConnectRecord) throws -> Void
    ) throws {
        let connection = try scanCatalog.take() ?? connectForScans()
        writer.events.now = context.currentTimeMillis
        let reader = try SnapshotReader(
            SnapshotRequest(.incremental), tables: [table],
            exported: snapshot.map { ($0.name, $0.position ?? .zero) }, catalog: connection,
            writer: writer)
        reader.limit = limit
        guard try reader.lockTables() == nil else {
            throw ConnectError(
                .failed, "DDL has changed the table \(table.name) during the verification.",
                remedy: "Repeat the verification.")
        }
        var isFinished = false
        while !isFinished {
            isFinished = try reader.writeNextRows(waiting: Self.readTimeout) == nil
            if let event = writer.events.records.popLast()?.record { try receive(event) }
        }
        scanCatalog = connection
    }

    /// Returns a snapshot event with arbitrary values, which stands in for a real row if the table is empty.
    private func eventWithSampleValues(of table: PostgresCatalog.Table) throws -> ConnectRecord {
        let definition = try catalog.definition(ofTable: table.id)
        var relation = Relation(
            id: table.id, name: table.name, columns: definition.columns.map(\.column))
        try catalog.hiddenColumns.annotate(&relation, catalog: catalog)
        let captured = try catalog.capturedTable(relation, definition: definition)
        let source = writer.sourceField(
            EventSource(
                marker: .incremental, time: writer.events.now &* 1_000,
                lsn: .zero), table: table.name)
        writer.events.write(
            .read, to: captured.events, rows: (nil, captured.events.sampleRow),
            blocks: (source, .null))
        guard let event = writer.events.records.popLast()?.record else {
            throw PostgresConnection.unexpectedResult
        }
        return event
    }
}
