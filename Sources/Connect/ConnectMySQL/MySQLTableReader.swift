internal import ConnectAPI
internal import ConnectCapture
internal import ConnectDatabase
internal import ConnectVerification
internal import SQLClient

/// A reader that gives the verification access to the tables that the connector captures. The reader reads each table
/// with one query, so that a fault in the paging of snapshots cannot hide the same rows from the verification.
///
/// The locator of a row is its key as a SQL row constructor, such as `(7, 'north')`.
final class MySQLTableReader: CapturedTableReader {
    private let settings: MySQLSettings
    private let context: any PluginContext
    private let cancellation = SQLCancellation()
    private let writer: BinlogEventWriter
    /// The warnings about columns. These warnings are not logged, because the running task already reports them.
    private let warnings = TaskWarnings(log: PluginLog { _, _, _ in }, report: { _ in })
    private let source: SnapshotTables
    private var knownTables: [String: TableName] = [:]
    private var mark: BinlogCoordinates?

    private var catalog: MySQLCatalog { source.catalog }

    init(_ settings: MySQLSettings, context: any ConnectorContext) throws(ConnectError) {
        let writer = BinlogEventWriter(settings)
        (self.settings, self.context, self.writer) = (settings, context, writer)
        let history = try SchemaHistory(settings, context: context)
        let historyID = try context.offsets(for: [writer.events.partition])[
            writer.events.partition]?["history_id"]?.integer
        source = try context.interruption.runCancellable(cancellation) { [cancellation, warnings] in
            // The history is optional here. The history only supplies the original names of a few types, such as
            // BOOLEAN.
            _ = try historyID.map(history.recover)
            let catalog = try MySQLCatalog(settings, cancellation: cancellation)
            let environment = TableEnvironment(
                settings: settings, characterSets: catalog.characterSets,
                sourceSchema: writer.sourceSchema, warnings: warnings)
            return SnapshotTables(catalog: catalog, environment: environment, history: history)
        }
    }

    func tables() throws(ConnectError) -> [CapturedTableDescription] {
        let tables = try runCancellable { try catalog.tables(where: settings.captures) }
        knownTables = Dictionary(tables.map { ($0.name.description, $0.name) }) { first, _ in first
        }
        return tables.filter { $0.name.description != settings.common.signalTable }.map {
            CapturedTableDescription(name: $0.name.description, estimatedRows: $0.estimatedRows)
        }
    }

    func sampleEvent(of name: String) throws(ConnectError) -> ConnectRecord {
        try runCancellable {
            let table = try requireTable(name)
            let scan = try TableScan(
                table, request: SnapshotRequest(.incremental), suffix: " LIMIT 1",
                on: catalog.connection, catalog: catalog)
            guard try !scan.advance() else { return try event(of: scan.cells(), in: table) }
            let nulls = [Range<Int>?](repeating: nil, count: table.converters.count)
            return try event(
                of: table.cells(of: [], ranges: nulls, hasBinaryJSON: false), in: table)
        }
    }

    func readRows(of name: String, _ receive: (ConnectRecord, String) throws -> Void)
        throws(ConnectError)
    {
        try runCancellable {
            let table = try requireTable(name)
            let scan = try TableScan(
                table, request: SnapshotRequest(.incremental), on: catalog.connection,
                catalog: catalog)
            while try scan.advance() {
                if let column = scan.columnWithAlteredDate {
                    warnings.set(
                        "dateAltered", about: "\(name).\(column)",
                        "The column \(name).\(column) has a zero date, an invalid date or a year below 100, for which "
                            + "the events contain null or another day. Correct the dates, or exclude the column."
                    )
                }
                try receive(
                    event(of: scan.cells(), in: table),
                    "(\(scan.cursor.key.joined(separator: ", ")))")
            }
        }
    }

    func missingValuesCause(in name: String) -> String? {
        warnings.firstText(of: ["valueReplacedByNull", "dateAltered"]) { $0.hasPrefix("\(name).") }
    }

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
        return position.snapshots.first?.isPaused != false
            && (isReached || settings[MySQLKeys.snapshotMode] == .initialOnly)
    }

    func checkSnapshotsCanBeRequested() throws(ConnectError) { _ = try runCancellable(signalTable) }

    func requestSnapshot(of name: String, rows: RowSelection) throws(ConnectError) {
        try runCancellable {
            let captured = try requireTable(name)
            let key = captured.orderingIndexes.map {
                SQLProduct.mariaDB.quoted(captured.definition.columns[$0].name)
            }
            let table = try signalTable().sql
            try catalog.requiring("INSERT ON \(table)") {
                try catalog.connection.execute(
                    RepairSignal(table: name, key: key, rows: rows).insertion(into: table))
            }
        }
    }

    /// Returns the signal table. Throws if the connector would not receive a row that is inserted into the table.
    private func signalTable() throws -> TableName {
        guard settings[MySQLKeys.snapshotMode] != .initialOnly,
            let table = try catalog.tables(where: { $0.description == settings.common.signalTable })
                .first
        else {
            throw ConnectError(
                .failed,
                "A repair needs a signal table, but the connector does not stream changes from such a table.",
                remedy:
                    "Create a table with the columns id, type and data, and name it in signal.data.collection."
            )
        }
        return table.name
    }

    private func runCancellable<Result>(_ body: () throws -> Result) throws(ConnectError) -> Result
    {
        try context.interruption.runCancellable(cancellation, during: body)
    }

    private func requireTable(_ name: String) throws -> CapturedTable {
        guard let table = try knownTables[name].flatMap(source.table(named:)) else {
            throw ConnectError(
                .failed, "The table \(name) was dropped during the verification.",
                remedy: "Repeat the verification.")
        }
        return table
    }

    private func event(of cells: [Value], in table: CapturedTable) throws -> ConnectRecord {
        let block = writer.sourceField(
            EventSource(marker: .incremental, time: 0), database: table.name.schema,
            table: table.name.table)
        writer.events.write(
            .read, to: table.events, rows: (nil, try table.row(of: cells)), blocks: (block, .null))
        guard let event = writer.events.records.popLast()?.record else {
            throw MySQLCatalog.unexpectedResult
        }
        return event
    }
}
