internal import ConnectCapture
internal import SQLClient

/// The statement that reads a table's rows for a snapshot.
struct SnapshotQuery {
    private let source: String
    private let condition: String?
    /// The columns that the user's custom query returns, or nil if the snapshot reads the table directly.
    private let provided: Set<String>?

    init(
        table: PostgresCatalog.Table, request: SnapshotRequest, settings: PostgresSettings,
        connection: PostgresConnection
    ) throws {
        let filter = try request.filter(for: table.name)
        condition = request.kind == .incremental ? filter : nil
        guard let query = try request.customQuery(for: table.name, settings: settings.common)
        else {
            source = table.relationSQL
            provided = nil
            return
        }
        source = "(\(query)\n) AS configured"
        provided = Set(try connection.start("SELECT * FROM \(sql: source) LIMIT 0").map(\.name))
    }

    func returnsColumn(_ column: String) -> Bool { provided?.contains(column) ?? true }

    /// Returns a COPY statement that reads the rows from the key `start` onward. The statement begins at the first row
    /// if `start` does not have one value for each column in `order`.
    ///
    /// - Parameter expressions: SQL expressions that the statement selects after the columns.
    func copyStatement(
        columns: [String], expressions: [String], order: [String], from start: [String], limit: Int?
    ) -> String {
        let product = SQLProduct.postgres
        let list =
            columns.map { returnsColumn($0) ? product.quoted($0) : "NULL" } + expressions + ["''"]
        let key = order.map(product.quoted).joined(separator: ", ")
        var conditions = condition.map { ["(\($0)\n)"] } ?? []
        if !start.isEmpty, start.count == order.count {
            conditions.append("(\(key)) >= (\(start.map(product.literal).joined(separator: ", ")))")
        }
        var query = "SELECT \(list.joined(separator: ", ")) FROM \(source)"
        if !conditions.isEmpty { query += " WHERE " + conditions.joined(separator: " AND ") }
        if !order.isEmpty { query += " ORDER BY \(key)" }
        if let limit { query += " LIMIT \(limit)" }
        return "COPY (\(query)) TO STDOUT"
    }
}

extension PostgresCatalog.Table {
    /// The table's name for a FROM clause. `ONLY` excludes inheriting tables, which have their own events.
    var relationSQL: String { (isPartitioned ? "" : "ONLY ") + name.sql }
}
