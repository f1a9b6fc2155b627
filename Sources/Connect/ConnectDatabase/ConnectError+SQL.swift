package import ConnectAPI
package import SQLClient

extension ConnectError {
    /// Converts a database error. The worker retries the call if the error is retriable, and otherwise restarts the
    /// task with backoff, so the task recovers once an operator has corrected the database.
    package init(_ error: SQLError) {
        let kind: Kind =
            error.kind == .cancelled ? .interrupted : error.isRetriable ? .retriable : .failed
        self.init(kind, error.description)
    }
}

extension Interruption {
    /// Runs blocking database calls so that an interruption cancels them, and converts their errors.
    package func runCancellable<Result>(
        _ cancellation: SQLCancellation, during body: () throws -> Result
    ) throws(ConnectError) -> Result {
        do {
            return try withHandler(cancellation.cancel, during: body)
        } catch let error as SQLError {
            throw ConnectError(error)
        } catch let error as MissingPrivilege {
            throw ConnectError(.failed, error.message, remedy: error.remedy)
        } catch {
            throw error as? ConnectError ?? ConnectError(.failed, "\(error)")
        }
    }
}
