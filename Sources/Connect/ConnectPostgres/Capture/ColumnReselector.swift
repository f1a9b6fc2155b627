internal import ConnectAPI
internal import SQLClient

/// A reader that queries a table for unchanged TOAST values, which the WAL of an update omits (docs/design/capture.md).
///
/// The table may already have newer values. In that case, a later event in the stream has those newer values too.
final class ColumnReselector {
    enum Outcome {
        case values([SQLValue])
        /// A later transaction has deleted the row or changed its key, so the stream has a delete event for the row.
        case rowDeleted
        /// The query has failed. The associated text explains the cause to the user.
        case unavailable(String)
    }

    /// The maximum wait for a streamed transaction to become visible. A commit may be waiting for a standby.
    private static let visibilityTimeout = Duration.seconds(5)
    private static let visibilityInterval = Duration.milliseconds(10)

    private let catalog: PostgresCatalog
    private let context: any TaskContext
    /// The result of the last visibility check, which avoids another wait for each row of the same transaction.
    private var checked: (transactionID: UInt32, isVisible: Bool)?

    private var connection: PostgresConnection { catalog.connection }

    init(_ catalog: PostgresCatalog, context: any TaskContext) {
        self.catalog = catalog
        self.context = context
    }

    /// Reads `columns` from the row whose replica identity columns have the values in `identity`.
    func read(
        _ columns: [String], ofTable id: UInt32, identity: [(column: String, value: String)],
        after transactionID: UInt32
    ) throws -> Outcome {
        guard try waitUntilVisible(transactionID) else {
            return .unavailable("The transaction is not yet visible to other connections.")
        }
        // Look up the table's current name, because the table may have been renamed since the change.
        let name: SQLStatement = """
            SELECT CASE relkind WHEN 'p' THEN '' ELSE 'ONLY ' END || oid::regclass FROM pg_class
            WHERE oid = \(Int64(id))
            """
        guard let table = try connection.rows(name, count: 1).first?[0].text else {
            return .unavailable("The table has been dropped.")
        }
        let list = columns.map(SQLProduct.postgres.quoted).joined(separator: ", ")
        var query: SQLStatement = "SELECT \(sql: list) FROM \(sql: table) WHERE true"
        for (column, value) in identity {
            query.append(sql: " AND \(SQLProduct.postgres.quoted(column)) = ")
            query.append(.text(value))
        }
        query.append(sql: " LIMIT 2")
        do {
            let rows = try catalog.inTransaction {
                try connection.rows(query, count: columns.count)
            }
            guard rows.count < 2 else { return .unavailable("The row's key is no longer unique.") }
            return rows.first.map(Outcome.values) ?? .rowDeleted
        } catch let error as SQLError where [.statement, .data, .permission].contains(error.kind) {
            return .unavailable(error.description)
        }
    }

    private func waitUntilVisible(_ transactionID: UInt32) throws -> Bool {
        if let checked, checked.transactionID == transactionID { return checked.isVisible }
        let deadline = context.uptime + Self.visibilityTimeout
        var isVisible = try connection.currentVisibility().contains(transactionID)
        while !isVisible, context.uptime < deadline {
            try context.sleep(for: Self.visibilityInterval)
            isVisible = try connection.currentVisibility().contains(transactionID)
        }
        checked = (transactionID, isVisible)
        return isVisible
    }
}
