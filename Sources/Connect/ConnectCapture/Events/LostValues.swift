package import ConnectDatabase

/// A list of the tables for which the conversion of rows to change events has lost a column's value. The comparison of
/// a table with its topic cannot detect such a loss, because the comparison converts the table's rows in the same way
/// as the task.
package final class LostValues {
    /// For each table name, the reason why a change event lacked the real value of a column. Only the first such reason
    /// is kept for each table.
    package private(set) var causes: [String: String] = [:]

    /// Creates the collector, and registers it with `warnings` so that it records each table that reports a lost column
    /// value.
    package init(reportedTo warnings: TaskWarnings) {
        warnings.onLostValue = { [weak self] table, cause in
            if let self, causes[table] == nil { causes[table] = cause() }
        }
    }
}
