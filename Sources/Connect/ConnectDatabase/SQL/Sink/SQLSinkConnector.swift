internal import ConnectAPI
internal import SQLClient

/// A sink that writes records as rows, with the settings of the JDBC sink connector. It delivers at least once.
final class SQLSinkConnector: SinkConnector {
    static let descriptor = PluginDescriptor(
        className: "io.confluent.connect.jdbc.JdbcSinkConnector",
        aliases: ["JdbcSink", "JdbcSinkConnector"],
        summary: "Writes records to a PostgreSQL, MariaDB or SQLite database.",
        config: SinkSettings.definition)
    static let taskClassName = "io.confluent.connect.jdbc.sink.JdbcSinkTask"

    private let settings: SinkSettings
    private let context: any ConnectorContext

    init(config: Config, context: any ConnectorContext) throws(ConnectError) {
        settings = try SinkSettings(config)
        self.context = context
    }

    func validate() -> [ConfigProblem] { settings.problems + settings.database.validate(context) }

    func taskConfigs(maxTasks: Int) -> [[String: String]] {
        Array(repeating: settings.config.properties, count: maxTasks)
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
    private let cancellation = SQLCancellation()
    private var writer: TableWriter?
    private var consecutiveFailures = 0

    init(_ settings: SinkSettings, context: any SinkTaskContext) throws(ConnectError) {
        guard settings.problems.isEmpty else { throw ConnectError(settings.problems) }
        self.settings = settings
        self.context = context
        warnings = TaskWarnings(context)
    }

    func put(_ records: [SinkRecord]) throws(ConnectError) {
        guard !records.isEmpty else { return }
        do {
            try context.interruption.cancelling(cancellation) {
                let writer =
                    try writer
                    ?? TableWriter(
                        settings.database.connect(context, cancellation: cancellation),
                        settings: settings, warnings: warnings)
                self.writer = writer
                try write(records, with: writer)
            }
            consecutiveFailures = 0
        } catch {
            writer = nil
            guard error.isRetriable else { throw error }
            consecutiveFailures += 1
            guard consecutiveFailures <= settings[SinkSettings.retriesMax] else {
                throw ConnectError(.failed, error.message)
            }
            context.setRetryBackoff(settings[SinkSettings.retryBackoff])
            throw error
        }
    }

    func stop() { writer = nil }

    /// Writes records. If the database rejects their values, it halves the batch until it has isolated each cause.
    private func write(_ records: [SinkRecord], with writer: TableWriter) throws {
        let cause: String
        do {
            return try writer.write(records)
        } catch let error as SQLError where error.kind == .data {
            cause = error.description
        } catch let error as ConnectError where error.kind == .data {
            cause = error.description
        }
        guard records.count == 1 else {
            try write(Array(records[..<(records.count / 2)]), with: writer)
            return try write(Array(records[(records.count / 2)...]), with: writer)
        }
        let message =
            "The record at offset \(records[0].offset) of \(records[0].origin) cannot be written. \(cause)"
        guard let reporter = context.errantRecordReporter else {
            throw ConnectError(
                .failed, message, remedy: "To skip such records, configure a dead-letter topic.")
        }
        try reporter.report(records[0], error: ConnectError(.data, message))
    }
}
