internal import ConnectAPI
internal import SQLClient

/// A poller that repeatedly queries one table, or runs the configured query, and tracks the source offset.
final class TablePoller {
    private typealias Keys = SourceSettings

    /// The state of a query whose rows are being read.
    private struct RunningQuery {
        let converter: RowConverter
        let incrementingIndex: Int?
        /// The type of the extra timestamp column that the query appends to each row in the timestamp modes.
        let timestampKind: SQLColumn.Kind?
        /// The last row's timestamp. The offset excludes this timestamp while more rows with the same value may follow.
        var pendingTimestamp: SQLDateTime?
    }

    /// The table, or nil for the configured query.
    let table: SQLTable?
    let partition: SourcePartition
    var nextQueryTime = Duration.zero

    private let settings: SourceSettings
    private let topic: String
    private var incrementing: Int64?
    private var timestamp: SQLDateTime?
    private var lastOffset: SourceOffset = [:]
    private var scan: RunningQuery?

    /// Creates a poller that resumes at the stored offset. The poller looks up the source partition under several table
    /// names, because releases of Confluent's JDBC source qualify the name differently.
    init(_ table: SQLTable?, settings: SourceSettings, context: any SourceTaskContext) throws {
        self.table = table
        self.settings = settings
        topic = settings[Keys.topicPrefix] + (table?.name ?? "")
        var candidates: [SourcePartition] = [["query": .string("query")]]
        if let table {
            let names = settings.names(of: table).dropLast()
            candidates =
                names.map { ["protocol": .string("1"), "table": .string($0)] } + [
                    ["table": .string(table.name)]
                ]
        }
        let offsets = settings[Keys.mode] == .bulk ? [:] : try context.offsets(for: candidates)
        partition = candidates.first { offsets[$0] != nil } ?? candidates[0]
        incrementing = offsets[partition]?["incrementing"]?.integer
        timestamp = offsets[partition]?["timestamp"]?.integer.map { milliseconds in
            let time = SQLDateTime(milliseconds: milliseconds)
            let nanoseconds = offsets[partition]?["timestamp_nanos"]?.integer ?? 0
            return SQLDateTime(
                days: time.days, microseconds: time.microseconds + nanoseconds / 1_000 % 1_000)
        }
    }

    var isRunning: Bool { scan != nil }

    /// Returns the offset after the rows that `next` has returned, or nil if the previous call returned that offset.
    func takeOffset() -> SourceOffset? {
        var offset: SourceOffset = [:]
        offset["incrementing"] = incrementing.map { .int64($0) }
        offset["timestamp"] = timestamp.map { .int64($0.epochMilliseconds) }
        offset["timestamp_nanos"] = timestamp.map { .int64($0.microseconds % 1_000_000 * 1_000) }
        defer { lastOffset = offset }
        return offset == lastOffset ? nil : offset
    }

    /// Discards the running query after its connection has failed.
    func abandonQuery() { scan = nil }

    func start(on connection: any SQLConnection) throws {
        var query = settings[Keys.query]
        while query.last == ";" { query.removeLast() }
        let (mode, suffix) = (settings[Keys.mode], "\n" + settings[Keys.querySuffix])
        let source = table?.sql(connection.product) ?? "(\(query)\n) q"
        var columns: [TableColumn] = []
        if let table {
            guard let found = try connection.columns(of: table) else { return }
            columns = found
        } else if mode != .bulk {
            columns = try connection.columns(in: source)
        }
        var statement = SQLStatement(sql: table == nil ? query : "SELECT * FROM \(source)")
        let key = mode.usesIncrementing ? try incrementingColumn(in: columns) : nil
        let dates = mode.usesTimestamp ? try timestampColumns(in: columns) : []
        if mode != .bulk {
            statement = try incrementalQuery(source: source, key: key, dates: dates, on: connection)
        }
        statement.append(sql: suffix)
        let result = try connection.start(statement).dropLast(dates.isEmpty ? 0 : 1).map { column in
            TableColumn(
                name: column.name, kind: column.kind,
                isRequired: columns.contains { $0.name == column.name && $0.isRequired })
        }
        scan = RunningQuery(
            converter: try RowConverter(result, name: table?.name, settings: settings),
            incrementingIndex: key.flatMap { result.index(named: $0.name) },
            timestampKind: dates.first?.kind)
    }

    /// Returns the next record and its size in bytes, or nil at the end of the query.
    func next(on connection: any SQLConnection) throws -> (record: ConnectRecord, size: Int)? {
        guard let current = scan else { return nil }
        guard let row = try connection.nextRow() else {
            timestamp = current.pendingTimestamp ?? timestamp
            scan = nil
            return nil
        }
        let value = try current.converter.convert(row)
        if let index = current.incrementingIndex {
            guard let number = row[index].integer else {
                throw trackingColumnError("has an incrementing value that is not an integer")
            }
            incrementing = number
        }
        if let kind = current.timestampKind {
            guard let time = row.last.flatMap({ current.converter.instant($0, kind: kind) }) else {
                throw trackingColumnError("has a timestamp that cannot be read")
            }
            if current.incrementingIndex != nil {
                timestamp = time
            } else if time != current.pendingTimestamp {
                timestamp = current.pendingTimestamp ?? timestamp
                scan?.pendingTimestamp = time
            }
        }
        return (
            ConnectRecord(topic: topic, value: SchemaAndValue(value)),
            row.reduce(0) { $0 + $1.size }
        )
    }

    private func incrementalQuery(
        source: String, key: TableColumn?, dates: [TableColumn], on connection: any SQLConnection
    ) throws -> SQLStatement {
        let product = connection.product
        let id = key.map { product.quoted($0.name) } ?? ""
        guard let kind = dates.first?.kind else {
            guard let incrementing else {
                return
                    "SELECT * FROM \(sql: source) WHERE \(sql: id) IS NOT NULL ORDER BY \(sql: id)"
            }
            return
                "SELECT * FROM \(sql: source) WHERE \(sql: id) > \(incrementing) ORDER BY \(sql: id)"
        }
        let names = dates.map { product.quoted($0.name) }
        var date = names.count == 1 ? names[0] : "COALESCE(\(names.joined(separator: ", ")))"
        // SQLite compares timestamps as text, so both sides must have the same format.
        let format = "strftime('%Y-%m-%d %H:%M:%f', "
        if product == .sqlite {
            date =
                "CASE typeof(\(date)) WHEN 'integer' THEN \(format)\(date) / 1000.0, 'unixepoch') "
                + "ELSE \(format)\(date)) END"
        }
        let clock = try connection.rows(
            SQLStatement(
                sql: product == .sqlite ? "SELECT \(format)'now')" : "SELECT CURRENT_TIMESTAMP(6)"))
        guard
            let now = clock.first?.first?.text.flatMap({
                SQLDateTime(timestamp: Array($0.utf8)[...])
            })
        else {
            throw ConnectError(.failed, "The database did not return its current time.")
        }
        func formatTimestamp(_ instant: SQLDateTime) -> String {
            settings.database.localDateTime(instant, for: kind).sqlText(
                hasDate: true, hasTime: true, digits: product == .sqlite ? 3 : 6)
        }
        let initial = Int64(settings[Keys.initialTimestamp])
        if timestamp == nil, initial != 0 {
            timestamp = initial < 0 ? now : SQLDateTime(milliseconds: initial)
        }
        let start = formatTimestamp(timestamp ?? SQLDateTime())
        let end = formatTimestamp(
            SQLDateTime(
                days: now.days, microseconds: now.microseconds - Int64(settings[Keys.delay]) * 1_000
            ))
        let head = "SELECT \(table?.sql(product) ?? "q").*, \(date) FROM \(source) WHERE \(date)"
        guard key != nil else {
            return "\(sql: head) > \(start) AND \(sql: date) < \(end) ORDER BY \(sql: date)"
        }
        return """
            \(sql: head) >= \(start) AND \(sql: date) < \(end)
            AND (\(sql: date) > \(start) OR \(sql: id) > \(incrementing ?? -1)) ORDER BY \(sql: date), \(sql: id)
            """
    }

    private func incrementingColumn(in columns: [TableColumn]) throws -> TableColumn {
        let name =
            try settings.columns(Keys.incrementingMapping, of: table)?.first
            ?? settings[Keys.incrementingColumn]
        guard let name = name.isEmpty ? columns.first(where: \.isAutoIncrement)?.name : name else {
            throw trackingColumnError("has no auto-increment column")
        }
        let column = try requireColumn(name, in: columns)
        try requireNotNull([column])
        return column
    }

    private func timestampColumns(in columns: [TableColumn]) throws -> [TableColumn] {
        let names =
            try settings.columns(Keys.timestampMapping, of: table)
            ?? settings[Keys.timestampColumns]
        guard !names.isEmpty else {
            throw trackingColumnError("has no entry in timestamp.columns.mapping")
        }
        let dates = try names.map { try requireColumn($0, in: columns) }
        try requireNotNull(dates)
        return dates
    }

    private func requireColumn(_ name: String, in columns: [TableColumn]) throws -> TableColumn {
        guard let index = columns.index(named: name) else {
            throw trackingColumnError("has no column '\(name)'")
        }
        return columns[index]
    }

    private func requireNotNull(_ columns: [TableColumn]) throws {
        guard table != nil, settings[Keys.validatesNotNull], !columns.contains(where: \.isRequired)
        else { return }
        throw ConnectError(
            .failed,
            "The column '\(columns[0].name)' of \(table?.description ?? "") allows NULL.",
            remedy:
                "Make the column NOT NULL, or set validate.non.null=false to skip rows with NULL.")
    }

    private func trackingColumnError(_ problem: String) -> ConnectError {
        ConnectError(
            .failed, "The \(table.map { "table \($0)" } ?? "query") \(problem).",
            remedy:
                "Correct the settings for the incrementing and timestamp columns, or exclude the table."
        )
    }
}
