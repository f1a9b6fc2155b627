package import ConnectDatabase

/// A record of the tables in which the conversion of rows to events has lost a value. A verification converts the rows
/// in the same way as the task does, so the comparison alone cannot find such a value.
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
