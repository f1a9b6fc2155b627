internal import ConnectAPI
internal import ConnectVerification
internal import SQLClient

/// A sink connector that writes each record as a row, at least once. The connector uses the settings of Confluent's
/// JDBC sink.
final class SQLSinkConnector: VerifiableSink {
    static let descriptor = PluginDescriptor(
        className: "io.confluent.connect.jdbc.JdbcSinkConnector",
        aliases: ["JdbcSink", "JdbcSinkConnector"],
        summary: "Writes records to a PostgreSQL, MariaDB or SQLite database.",
        config: SinkSettings.definition, usage: SinkSettings.usage)
    static let taskClassName = "io.confluent.connect.jdbc.sink.JdbcSinkTask"

    private let settings: SinkSettings
    private let context: any ConnectorContext

    init(config: Config, context: any ConnectorContext) throws(ConnectError) {
        settings = try SinkSettings(config)
        self.context = context
    }

    func validate() -> [ConfigProblem] { settings.validate(context) }

    func taskConfigs(maxTasks: Int) -> [[String: String]] {
        Array(repeating: settings.config.properties, count: maxTasks)
    }

    func openWrittenTables() throws(ConnectError) -> any WrittenTableReader {
        try SinkTableReader(settings, context: context)
    }

    static func makeTask(config: Config, context: any SinkTaskContext) throws(ConnectError)
        -> any SinkTask
    {
        try SQLSinkTask(SinkSettings(config), context: context)
    }
}

/// A task that commits each batch to the database before `put` returns.
final class SQLSinkTask: SinkTask {
    private let settings: SinkSettings
    private let context: any SinkTaskContext
    private let warnings: TaskWarnings
    private let connections: ConnectionProvider
    private var writer: TableWriter?
    private var consecutiveFailures = 0

    init(_ settings: SinkSettings, context: any SinkTaskContext) throws(ConnectError) {
        guard settings.problems.isEmpty else { throw ConnectError(settings.problems) }
        self.settings = settings
        self.context = context
        warnings = TaskWarnings(context)
        connections = ConnectionProvider(settings.database, context: context)
        warnings.reportIgnoredParameters(of: settings.database.address)
    }

    func put(_ records: [SinkRecord]) throws(ConnectError) {
        guard !records.isEmpty else { return }
        do {
            try context.interruption.runCancellable(connections.cancellation) {
                do {
                    if let writer { return try write(records, with: writer) }
                } catch let error as SQLError where error.kind == .connection {
                    // Reconnect at once without counting a retry, because the server may only have closed an idle
                    // connection.
                    context.log.warn("databaseConnectionLost", ["error": error])
                    writer = nil
                }
                let writer = TableWriter(
                    try connections.connect(), settings: settings, warnings: warnings)
                self.writer = writer
                try write(records, with: writer)
            }
            consecutiveFailures = 0
        } catch {
            writer = nil
            guard error.isRetriable else { throw error }
            consecutiveFailures += 1
            guard consecutiveFailures <= settings[SinkSettings.retriesMax] else {
                throw ConnectError(.failed, error.message, remedy: error.remedy)
            }
            context.setRetryBackoff(settings[SinkSettings.retryBackoff])
            throw error
        }
    }

    func stop() { writer = nil }

    /// Writes records. If the batch is rejected, this method bisects the batch to find and report each invalid record.
    private func write(_ records: [SinkRecord], with writer: TableWriter) throws {
        var cause: any Error
        do { return try writer.write(records) } catch  where error.isCausedByRecord {
            cause = error
        }
        guard records.count == 1 else {
            try write(Array(records[..<(records.count / 2)]), with: writer)
            return try write(Array(records[(records.count / 2)...]), with: writer)
        }
        // A restart can resolve a foreign key violation, because another task may write the referenced row meanwhile.
        let mayResolve = (cause as? SQLError)?.isForeignKeyViolation == true
        let belongsToRecord =
            (cause as? SQLError)?.belongsToRecord(in: settings.database.product) ?? true
        if let error = cause as? SQLError, settings[SinkSettings.hidesDatabaseMessages] {
            cause = SQLError(.data, "The database rejected the record", sqlState: error.sqlState)
        }
        let message =
            "The record at offset \(records[0].offset) of \(records[0].origin) cannot be written. \(cause)"
        guard belongsToRecord else {
            throw ConnectError(
                .failed, message,
                remedy:
                    "The sink does not skip the record, because the cause may be in the database. Check the table's "
                    + "partitions, sequences and triggers.")
        }
        guard let reporter = context.errantRecordReporter else {
            throw ConnectError(
                mayResolve ? .failed : .data, message,
                remedy:
                    "Correct the cause and restart the task, or configure a dead-letter topic to skip such records."
            )
        }
        try reporter.report(records[0], error: ConnectError(.data, message))
    }
}

extension SQLError {
    /// Returns true if an error of the kind `data` is known to result from the values of the row. The databases use
    /// some of the same codes for their own state, and the error of a trigger can have any cause.
    fileprivate func belongsToRecord(in product: SQLProduct) -> Bool {
        func mentions(_ texts: String...) -> Bool {
            texts.contains { message.firstRange(of: $0) != nil }
        }
        if product == .sqlite {
            return mentions("constraint failed", "datatype mismatch", "too big", "cannot store")
        }
        // A statement inside a trigger has failed, for example because it violates a constraint of an audit table.
        if mentions("PL/pgSQL"), !mentions(" RAISE") { return false }
        switch sqlState ?? "" {
        // A trigger has raised an error, a subquery has returned several rows, or a sequence is exhausted.
        case "P0001", "45000", "21000", "2200H": return false
        // PostgreSQL also reports a full table and an imminent transaction ID wraparound as an exceeded limit.
        case "54000": return mentions("index row", "row is too big", "too long")
        case "23514": return !mentions("no partition of relation")
        // MariaDB's error 167 means that an AUTO_INCREMENT column is exhausted.
        default: return number != 167
        }
    }

    /// True if a statement has violated a foreign key. Only PostgreSQL has a separate SQLSTATE for this error.
    fileprivate var isForeignKeyViolation: Bool {
        sqlState == "23503" || message.lowercased().contains("foreign key constraint fail")
    }
}
