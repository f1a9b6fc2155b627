internal import SQLClient

/// A cheap test for DDL since the last check of the catalog. The replication stream does not report DDL, so the task
/// runs this test before each cut, and runs the expensive check (`TableFingerprints`) only if a table has changed.
struct CatalogWatch {
    /// A text for each table that changes with the table's rows in the system catalogs, by the table's qualified name.
    typealias Versions = [String: String]

    /// The tables that DDL has created, changed or dropped since the last complete check.
    private(set) var uncheckedTables: [String] = []
    private var checked: Versions = [:]
    private var isCheckPostponed = false

    /// Reads the versions without locking a table. A partition also counts for its root.
    static func readVersions(on connection: PostgresConnection) throws -> Versions {
        let query: SQLStatement = """
            SELECT nspname || '.' || relname, concat_ws(' ', c.oid, count(*), sum(version::text::bigint),
                (SELECT sum(xmin::text::bigint)
                    FROM (SELECT xmin FROM pg_enum UNION ALL SELECT xmin FROM pg_publication
                        UNION ALL SELECT a.xmin FROM pg_attribute a JOIN pg_class t ON t.oid = attrelid
                            WHERE relkind = 'c') e))
            FROM (SELECT oid, xmin FROM pg_class WHERE oid >= 16384
                UNION ALL SELECT attrelid, xmin FROM pg_attribute WHERE attrelid >= 16384 AND attnum > 0
                UNION ALL SELECT indrelid, xmin FROM pg_index WHERE indrelid >= 16384 AND indisunique
                UNION ALL SELECT prrelid, xmin FROM pg_publication_rel
                UNION ALL SELECT pg_partition_root(oid), xmin FROM pg_class WHERE relispartition) v(id, version)
            JOIN pg_class c ON c.oid = id JOIN pg_namespace n ON n.oid = relnamespace
            WHERE relkind IN ('r', 'p') AND relpersistence <> 't' GROUP BY c.oid, nspname, relname
            """
        return Dictionary(
            try connection.rows(query, count: 2).map { ($0[0].text ?? "", $0[1].text ?? "") },
            uniquingKeysWith: { [$0, $1].sorted().joined() })
    }

    /// Compares the current versions with those of the last check. Returns true if the task should check the catalog.
    /// After a lock has postponed a check, only the periodic check tries again, because each attempt waits.
    mutating func observe(_ versions: Versions) -> Bool {
        uncheckedTables =
            versions == checked
            ? []
            : Set(versions.keys).union(checked.keys).filter { versions[$0] != checked[$0] }.sorted()
        return !uncheckedTables.isEmpty && !isCheckPostponed
    }

    /// - Parameter versions: The versions from just before the check.
    mutating func didCheck(_ versions: Versions) {
        (checked, uncheckedTables, isCheckPostponed) = (versions, [], false)
    }

    mutating func checkWasPostponed() { isCheckPostponed = true }
}
