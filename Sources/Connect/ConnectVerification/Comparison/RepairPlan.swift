/// The number of rows that a repair would write to a topic and delete from the topic.
package struct RepairPlan: Equatable, CustomStringConvertible {
    /// The limit on the size of an automatic topic repair. A repair needs the user's consent if it corrects more than
    /// this number of rows, and also more than 1 % of the table's rows.
    private static let rowsWithoutConsentMax: Int64 = 1_000

    private let topic: String
    private let writes: Int64
    private let deletes: Int64
    private let tableRows: Int64

    /// Creates the plan from the result of a comparison. Returns nil if no difference can be repaired.
    package init?(_ result: TableComparisonResult) {
        (topic, tableRows) = (result.topics[0], result.rowCount)
        writes = result.counts[.onlyInTable, default: 0] + result.counts[.different, default: 0]
        deletes = result.counts[.onlyInTopic, default: 0]
        guard writes + deletes > 0 else { return nil }
    }

    /// True if the repair is so large that it needs the user's consent. When many rows differ, the difference is often
    /// intentional or has a systematic cause.
    package var isLarge: Bool {
        writes + deletes > max(Self.rowsWithoutConsentMax, tableRows / 100)
    }

    package var description: String {
        "\(topic): rows to write: \(writes), rows to delete: \(deletes), rows in the table: \(tableRows)"
    }
}
