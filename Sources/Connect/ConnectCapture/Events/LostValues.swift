package import ConnectDatabase

/// Collects the tables for which the connector has written a change event that lacks a column's real value.
///
/// Comparing a table with its Kafka topic would not reveal this problem. The comparison converts the rows in the same
/// way as the connector, so the value would be missing on both sides.
package final class LostValues {
    /// For each table name, the reason why a change event lacked the real value of a column. Only the first such reason
    /// is kept for each table.
    package private(set) var causes: [String: String] = [:]

    /// Creates the collector, and subscribes it to the reports of lost column values (`warnings.onLostValue`).
    package init(reportedTo warnings: TaskWarnings) {
        warnings.onLostValue = { [weak self] table, cause in
            if let self, causes[table] == nil { causes[table] = cause() }
        }
    }
}
