internal import ConnectAPI
internal import ConnectCapture
internal import ConnectDatabase
internal import SQLClient

/// The queries about the tables that a table inherits from. PostgreSQL counts a partition as a child of its partitioned
/// table, and a query of a table also returns the rows of its child tables.
extension PostgresCatalog {
    typealias Ancestor = (id: UInt32, name: TableName)

    /// Returns the direct and indirect ancestors of each of `tables` that has any.
    func ancestors(of tables: [UInt32]) throws -> [UInt32: [Ancestor]] {
        let query: SQLStatement = """
            WITH RECURSIVE lineage(child, ancestor) AS (
                SELECT inhrelid, inhparent FROM pg_inherits WHERE inhrelid = ANY (\(tables.arrayLiteral)::oid[])
                UNION SELECT child, inhparent FROM lineage JOIN pg_inherits ON inhrelid = ancestor)
            SELECT child, ancestor, nspname, relname
            FROM lineage JOIN pg_class c ON c.oid = ancestor JOIN pg_namespace n ON n.oid = relnamespace ORDER BY 1, 2
            """
        return Dictionary(grouping: try connection.rows(query, count: 4)) { $0[0].objectID }
            .mapValues { rows in
                rows.map {
                    ($0[1].objectID, TableName(schema: $0[2].text ?? "", table: $0[3].text ?? ""))
                }
            }
    }

    /// Returns the `tables` that `verification.mode=copy` omits because `table.exclude.list` matches an ancestor.
    func descendantsOfExcludedTables(among tables: [UInt32]) throws -> Set<UInt32> {
        let excluded = settings[CaptureKeys.tablesExcluded]
        guard settings.copiesTables, !excluded.isEmpty else { return [] }
        let descendants = try ancestors(of: tables).filter { _, ancestors in
            try ancestors.contains { try excluded.matches($0.name.description) }
        }
        return Set(descendants.keys)
    }
}

extension PostgresSettings {
    func captures(_ table: PostgresCatalog.Table) throws -> Bool {
        try !table.hasExcludedAncestor && common.captures(table.name)
    }
}

extension [UInt32] {
    /// The OIDs in PostgreSQL's text format of an array.
    var arrayLiteral: String { "{\(map(String.init).joined(separator: ","))}" }
}
