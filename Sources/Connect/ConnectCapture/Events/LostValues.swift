package import ConnectDatabase

/// A collector of the tables in which the conversion of rows to events has lost a column's value. A verification
/// converts rows in the same way as the task, so comparing a table with its topic cannot detect such a loss.
package final class LostValues {
    /// The cause of the first lost value, by table name.
    package private(set) var causes: [String: String] = [:]

    /// Starts to record the lost values of the tables that report to `warnings`.
    package init(reportedTo warnings: TaskWarnings) {
        warnings.onLostValue = { [weak self] table, cause in
            if let self, causes[table] == nil { causes[table] = cause() }
        }
    }
}
