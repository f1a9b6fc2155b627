internal import ConnectAPI
internal import SQLClient

/// The source of a task's database connections. It applies `connection.attempts` and `connection.backoff.ms`.
final class ConnectionProvider {
    let cancellation = SQLCancellation()

    private let database: DatabaseSettings
    private let context: any TaskContext
    private var consecutiveFailures = 0
    private var nextAttemptTime = Duration.zero

    init(_ database: DatabaseSettings, context: any TaskContext) {
        self.database = database
        self.context = context
    }

    func connect() throws -> any SQLConnection {
        let delay = nextAttemptTime - context.uptime
        if delay > .zero { try context.sleep(for: delay) }
        do {
            let connection = try database.connect(context, cancellation: cancellation)
            consecutiveFailures = 0
            return connection
        } catch let error as SQLError where error.isRetriable {
            consecutiveFailures += 1
            nextAttemptTime = context.uptime + (database.connectionBackoff ?? .zero)
            guard let limit = database.connectionAttempts, consecutiveFailures >= limit else {
                throw error
            }
            throw ConnectError(
                .failed,
                "The task could not connect in \(limit) attempts (connection.attempts). \(error)")
        }
    }
}

extension TaskWarnings {
    /// Reports the parameters of the JDBC URL that are accepted for compatibility but have no effect.
    func reportIgnoredParameters(of address: SQLAddress) {
        guard !address.ignoredParameters.isEmpty else { return }
        set(
            "urlParametersIgnored",
            "These parameters of connection.url have no effect and can be removed: "
                + "\(address.ignoredParameters.joined(separator: ", ")).")
    }
}
