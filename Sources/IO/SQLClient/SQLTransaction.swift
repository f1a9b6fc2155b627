/// The isolation level of a transaction. The raw value is the level's name in SQL.
public enum SQLIsolationLevel: String, Sendable {
    case readUncommitted = "READ UNCOMMITTED"
    case readCommitted = "READ COMMITTED"
    case repeatableRead = "REPEATABLE READ"
    case serializable = "SERIALIZABLE"
}

extension SQLConnection {
    /// Runs `body` in a write transaction. The transaction is committed if `body` returns, and rolled back otherwise.
    public func transaction<Result>(_ body: () throws -> Result) throws -> Result {
        try begin(isolation: nil, writes: true)
        do {
            let result = try body()
            try execute("COMMIT")
            return result
        } catch {
            // After a retriable error or a cancellation, the caller closes the connection, which ends the transaction.
            if let cause = error as? SQLError, cause.isRetriable || cause.kind == .cancelled {
                throw error
            }
            try execute("ROLLBACK")
            throw error
        }
    }
}
