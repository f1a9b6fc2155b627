internal import CSQL

extension PostgresConnection {
    /// The settings that determine the text format of values. As with the JDBC driver, the day and month order is kept.
    private static let transactionSettings = """
        SET LOCAL TimeZone = 'UTC'; SET LOCAL DateStyle = 'ISO'; SET LOCAL bytea_output = 'hex';
        SET LOCAL extra_float_digits = 3; SET LOCAL array_nulls = on;
        """
    /// Without this setting, a server crash could lose a transaction whose commit the server has acknowledged.
    private static let durableCommit = """
        SELECT set_config('synchronous_commit', 'local', true) WHERE current_setting('synchronous_commit') = 'off';
        """

    /// Begins a transaction and applies the settings to that transaction only. A connection pooler such as PgBouncer
    /// may run each transaction in another server session, and shares those sessions with other applications.
    public func begin(isolation: SQLIsolationLevel?, writes: Bool) throws(SQLError) {
        let level = isolation.map { " ISOLATION LEVEL \($0.rawValue)" } ?? ""
        try executeScript(
            "BEGIN\(level); \(Self.transactionSettings)\(writes ? Self.durableCommit : "")")
        if let searchPath { try execute("SELECT set_config('search_path', \(searchPath), true)") }
    }

    public func startDescribed(_ query: SQLStatement) throws(SQLError) -> [SQLColumn] {
        try discardResults()
        let text = try query.text { "$\($0 + 1)" }
        _ = try send(status: unsafe pq.pointee.PQsendPrepare(handle, "", text, 0, nil))
        try discardResults()
        let described = try send(status: unsafe pq.pointee.PQsendDescribePrepared(handle, ""))
        let values = described.enumerated().compactMap { index, column in
            column.origin.map { "(\(index), \($0.type)::oid, \($0.table)::oid, \($0.number))" }
        }
        guard !values.isEmpty else { return try start(query) }
        let details = try rows(
            """
            SELECT t.typtype = 'e', a.attnotnull OR d.typnotnull
            FROM (VALUES \(sql: values.joined(separator: ", "))) c(ordinal, type_id, table_id, number)
            LEFT JOIN pg_type t ON t.oid = type_id
            LEFT JOIN pg_attribute a ON a.attrelid = table_id AND a.attnum = number
            LEFT JOIN pg_type d ON d.oid = a.atttypid ORDER BY ordinal
            """)
        var columns = try start(query)
        for (index, row) in zip(columns.indices, details) where row.count == 2 {
            if row[0].isTrue { columns[index].kind = .text }
            columns[index].isRequired = row[1].isTrue
        }
        return columns
    }
}
