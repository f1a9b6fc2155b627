internal import ConnectAPI
internal import SQLClient

/// A poller that repeatedly queries one table, or runs the configured query, and tracks the source offset.
final class TablePoller {
    private typealias Keys = SourceSettings

    /// The state of a query whose rows are being read.
    private struct RunningQuery {
        var converter: RowConverter
        let incrementingIndex: Int?
        /// The type of the extra timestamp column that the query selects if the `mode` setting uses a timestamp.
        let timestampKind: SQLColumn.Kind?
        /// The timestamp of the last row. It is not stored in the offset until all rows with this timestamp are read.
        var pendingTimestamp: SQLDateTime?
    }

    /// The timestamp 0001-01-01, at which a poller without an offset starts. MariaDB's zero dates are never read.
    private static let earliestTimestamp = SQLDateTime(days: -719_162)

    /// The table, or nil for the configured query.
    let table: SQLTable?
    let partition: SourcePartition
    var nextQueryTime = Duration.zero

    /// The number of queries that have failed since the last complete query.
    private(set) var consecutiveFailures = 0

    private let settings: SourceSettings
    private let context: any SourceTaskContext
    private let warnings: TaskWarnings
    private var nextTableCheckTime = Duration.zero
    /// The OID of the PostgreSQL table at the first check.
    private var firstTableID: Int64?
    private let topic: String
    private var incrementing: Int64?
    private var timestamp: SQLDateTime?
    private var lastOffset: SourceOffset = [:]
    private var scan: RunningQuery?

    /// Creates a poller that resumes at the stored offset. The poller looks up the source partition under several table
    /// names, because releases of Confluent's JDBC source qualify the name differently.
    init(
        _ table: SQLTable?, settings: SourceSettings, context: any SourceTaskContext,
        warnings: TaskWarnings
    ) throws {
        (self.table, self.settings, self.context, self.warnings) = (
            table, settings, context, warnings
        )
        topic = settings[Keys.topicPrefix] + (table?.name ?? "")
        var candidates: [SourcePartition] = [["query": .string("query")]]
        if let table {
            let names = settings.acceptedNames(of: table).dropLast()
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

    /// The text that names the polled table or query in messages.
    private var subject: String { table.map { "table \($0)" } ?? "query" }

    /// Returns the source offset of the last returned row, or nil if the offset is unchanged since the previous call.
    func takeOffset() -> SourceOffset? {
        var offset: SourceOffset = [:]
        offset["incrementing"] = incrementing.map { .int64($0) }
        offset["timestamp"] = timestamp.map { .int64($0.epochMilliseconds) }
        offset["timestamp_nanos"] = timestamp.map { .int64($0.microseconds % 1_000_000 * 1_000) }
        defer { lastOffset = offset }
        return offset == lastOffset ? nil : offset
    }

    func abandonQuery() {
        scan = nil
        consecutiveFailures += 1
    }

    /// Starts the next query. The connection must be in a transaction.
    func startQuery(on connection: any SQLConnection) throws {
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
        try checkForHiddenRows(in: source, key: mode == .incrementing ? key : nil, on: connection)
        let moneyScale =
            connection.product == .postgres
            ? try connection.rows("SELECT scale(0::money::numeric)").first?.first?.integer : nil
        // SQLite's query results do not identify NOT NULL columns, so the table's definition is used instead.
        let required = connection.product == .sqlite ? columns.filter(\.isRequired).map(\.name) : []
        let result = try connection.startDescribed(statement).dropLast(dates.isEmpty ? 0 : 1).map {
            TableColumn(
                name: $0.name, kind: $0.kind,
                isRequired: $0.isRequired || required.contains($0.name))
        }
        let converter = try RowConverter(
            result, name: table?.name, settings: settings, moneyScale: Int(moneyScale ?? 0))
        setWarning(
            "columnsOmitted",
            if: !converter.omittedColumns.isEmpty
                && settings.config.properties[Keys.includesUnknownTypes.name] == nil,
            "The records of the \(subject) omit the columns \(converter.omittedColumns.joined(separator: ", ")), "
                + "because Connect lacks their types. Set include.unknown.datatypes=true to read them as strings, "
                + "or to false to hide this warning.")
        scan = RunningQuery(
            converter: converter, incrementingIndex: key.flatMap { result.index(named: $0.name) },
            timestampKind: dates.first?.kind)
    }

    /// Returns the next record and its size in bytes, or nil at the end of the query.
    func nextRecord(on connection: any SQLConnection) throws -> (record: ConnectRecord, size: Int)?
    {
        guard var current = scan else { return nil }
        guard let row = try connection.nextRow() else {
            timestamp = current.pendingTimestamp ?? timestamp
            (scan, consecutiveFailures) = (nil, 0)
            return nil
        }
        let value = try current.converter.convert(row)
        defer { scan = current }
        if let index = current.incrementingIndex {
            guard let number = row[index].integer else {
                throw trackingColumnError("has an incrementing value that is not an integer")
            }
            incrementing = number
        }
        if let kind = current.timestampKind {
            guard
                let time = row.last.flatMap({ current.converter.convertToInstant($0, kind: kind) })
            else {
                throw trackingColumnError("has a timestamp that cannot be read")
            }
            if current.incrementingIndex != nil {
                timestamp = time
            } else if time != current.pendingTimestamp {
                timestamp = current.pendingTimestamp ?? timestamp
                current.pendingTimestamp = time
            }
        }
        return (
            ConnectRecord(topic: topic, value: SchemaAndValue(value)),
            row.reduce(0) { $0 + $1.size }
        )
    }

    /// Warns of conditions under which queries succeed but skip rows. The checks run every `table.poll.interval.ms`.
    private func checkForHiddenRows(
        in source: String, key: TableColumn?, on connection: any SQLConnection
    ) throws {
        guard let table, context.uptime >= nextTableCheckTime else { return }
        setWarning(
            "rowSecurityActive", if: try connection.hasRowSecurity(on: table),
            "Row-level security may hide rows of the \(subject). To read all rows, give the database user the "
                + "attribute BYPASSRLS.")
        if connection.product == .postgres, settings[Keys.mode] != .bulk {
            let id = try connection.rows("SELECT \(source)::text::regclass::oid").first?.first?
                .integer
            firstTableID = firstTableID ?? id
            setWarning(
                "tableReplaced", if: id != firstTableID,
                "Another table has replaced the \(subject), and its rows before the offset are skipped. To read "
                    + "these rows, reset the connector's offsets.")
        }
        if let key, let incrementing {
            let column = connection.product.quoted(key.name)
            let highest = try connection.rows("SELECT max(\(sql: column)) FROM \(sql: source)")
                .first?.first?.integer
            setWarning(
                "offsetAheadOfTable", if: highest ?? .max < incrementing,
                "The offset \(incrementing) is above the highest \(key.name) in the \(subject), so new rows up to "
                    + "that value are skipped. If the table was recreated or restored, reset the connector's offsets."
            )
        }
        nextTableCheckTime = context.uptime + settings[Keys.discoveryInterval]
    }

    /// Shows a warning about this table in the task's status, or removes the warning if `condition` is false.
    private func setWarning(_ event: String, if condition: Bool, _ text: @autoclosure () -> String)
    {
        warnings.set(event, about: subject, condition ? text() : nil)
    }

    /// Returns the bounds for the timestamps of the next query's rows, as SQL text.
    private func timestampRange(kind: SQLColumn.Kind, on connection: any SQLConnection) throws -> (
        start: String, end: String
    ) {
        let calendar = settings.database.calendar
        let clock = try DatabaseClock(
            delay: Int64(settings[Keys.delay]), kind: kind, calendar: calendar, on: connection)
        let initial = Int64(settings[Keys.initialTimestamp])
        if timestamp == nil, initial != 0 {
            timestamp =
                initial < 0
                ? calendar.convertToInstant(clock.now, from: kind)
                : SQLDateTime(milliseconds: initial)
        }
        let start =
            timestamp.map { calendar.localDateTime($0, for: kind) } ?? Self.earliestTimestamp
        setWarning(
            "repeatedHour", if: clock.isInRepeatedHour,
            "Daylight saving time is ending, so local timestamps are ambiguous. New rows of the \(subject) are "
                + "delayed for up to two hours, until the repeated hour has passed.")
        setWarning(
            "offsetAheadOfClock",
            if: !clock.isInRepeatedHour && start.epochMilliseconds > clock.now.epochMilliseconds,
            "The offset of the \(subject) is later than the database's clock, so new rows are skipped. Check "
                + "db.timezone, timestamp.initial and the server's time zone.")
        let digits = connection.product == .sqlite ? 3 : 6
        return (
            start.sqlText(hasDate: true, hasTime: true, digits: digits),
            clock.end.sqlText(hasDate: true, hasTime: true, digits: digits)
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
        let (start, end) = try timestampRange(kind: kind, on: connection)
        let head = "SELECT \(table?.sql(product) ?? "q").*, \(date) FROM \(source) WHERE \(date)"
        guard key != nil else {
            let comparison = timestamp == nil ? ">=" : ">"
            return
                "\(sql: head) \(sql: comparison) \(start) AND \(sql: date) < \(end) ORDER BY \(sql: date)"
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
            .failed, "The \(subject) \(problem).",
            remedy:
                "Correct the settings for the incrementing and timestamp columns, or exclude the table."
        )
    }
}
