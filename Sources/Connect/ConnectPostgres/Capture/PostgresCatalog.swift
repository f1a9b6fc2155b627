internal import ConnectAPI
internal import ConnectCapture
internal import ConnectDatabase
internal import SQLClient

/// A database connection that queries PostgreSQL's system catalogs for tables, columns and types.
final class PostgresCatalog {
    struct Table {
        var id: UInt32
        var name: TableName
        var isPartitioned: Bool
        var isPartition: Bool
        /// True for an unlogged table, which cannot be published.
        var isUnlogged: Bool
        /// False if publishing the table makes its UPDATE and DELETE statements fail.
        var hasReplicaIdentity: Bool
        var estimatedRows: Int64
        /// The number of updated and deleted rows, according to PostgreSQL's statistics.
        var modifiedRows: Int64
        /// The OID of the root of the table's partition tree, or the table's own OID if the table is not a partition.
        var rootID: UInt32
        var hasExcludedAncestor: Bool
    }

    /// The first OID that does not belong to a built-in object.
    private static let firstUserID: UInt32 = 16_384
    private static let typeDepthMax = 32
    /// The SQLSTATE codes that PostgreSQL reports for a missing table and for a missing column.
    static let undefinedObjectStates: [String?] = ["42P01", "42703"]
    static let lockNotAvailableState = "55P03"
    static let walPositionSQL =
        "CASE WHEN pg_is_in_recovery() THEN pg_last_wal_replay_lsn() ELSE pg_current_wal_flush_lsn() END"

    let connection: PostgresConnection
    let settings: PostgresSettings
    let warnings: TaskWarnings
    /// The task's record of the excluded and masked columns, which all its connections share.
    let hiddenColumns: HiddenColumns
    /// True while a statement on this connection fails after it has waited a second for a lock.
    private(set) var limitsLockWaits = false
    private let mapper: TypeMapper
    private var builtInTypes: [UInt32: PostgresType] = [:]

    init(
        _ settings: PostgresSettings, warnings: TaskWarnings, cancellation: SQLCancellation,
        hiddenColumns: HiddenColumns? = nil
    ) throws {
        self.hiddenColumns = hiddenColumns ?? HiddenColumns(settings.common)
        self.settings = settings
        self.warnings = warnings
        connection = try PostgresConnection(settings.address, cancellation: cancellation)
        // Run the user's statements first, so that they cannot override the output formats that the decoders expect.
        try connection.executeScript(settings[CaptureKeys.initialStatements])
        try connection.executeScript(connection.sessionSettingsSQL(isLocal: false))
        let scale = try connection.row("SELECT scale(0::money::numeric)", count: 1)[0].integer ?? 2
        mapper = TypeMapper(settings, moneyScale: Int32(min(max(scale, 0), 18)))
    }

    /// Passes PostgreSQL's system identifier and the database name to `writer`, which derives the connector's ID for
    /// the event headers from these values. See `EventWriter.identifyConnector`.
    func identifyConnector(named name: String, to writer: EventWriter) throws {
        let query: SQLStatement =
            "SELECT system_identifier::text, current_database()::text FROM pg_control_system()"
        writer.identifyConnector(
            named: name, port: Int(settings[PostgresKeys.port]),
            database: try connection.row(query, count: 2).map { $0.text ?? "" })
    }

    /// Runs `body` in a read-only transaction that has the connector's session settings.
    func inTransaction<Result>(_ body: () throws -> Result) throws -> Result {
        try inTransaction("BEGIN READ ONLY; " + connection.sessionSettingsSQL(isLocal: true), body)
    }

    /// Runs `body` in a transaction that may run DDL, and that waits at most ten seconds for a lock.
    func inWriteTransaction(_ body: () throws -> Void) throws {
        try inTransaction("BEGIN READ WRITE; SET LOCAL lock_timeout = '10s'", body)
    }

    private func inTransaction<Result>(_ begin: String, _ body: () throws -> Result) throws
        -> Result
    {
        try connection.executeScript(begin)
        do {
            let result = try body()
            try connection.executeScript("COMMIT")
            return result
        } catch let error as SQLError
            where ![.connection, .timedOut, .cancelled].contains(error.kind)
        {
            try connection.executeScript("ROLLBACK")
            throw error
        }
    }

    func limitLockWaits(_ isLimited: Bool) throws {
        guard isLimited != limitsLockWaits else { return }
        try connection.executeScript(isLimited ? "SET lock_timeout = '1s'" : "RESET lock_timeout")
        limitsLockWaits = isLimited
    }

    func isStandby() throws -> Bool {
        try connection.row("SELECT pg_is_in_recovery()", count: 1)[0].isTrue
    }

    /// Returns all user tables in the order of their names.
    ///
    /// - Parameter publication: The publication that determines `hasReplicaIdentity`, or nil for the main publication.
    func tables(identityIn publication: String? = nil) throws -> [Table] {
        let withoutIdentity = Publication.tablesWithoutIdentitySQL(
            in: publication ?? settings.publications.main, where: "l.oid >= \(Self.firstUserID)")
        let query: SQLStatement = """
            SELECT c.oid, n.nspname, c.relname, c.relkind = 'p', c.relispartition, c.relpersistence = 'u',
                c.oid NOT IN (\(sql: withoutIdentity)),
                greatest(c.reltuples, 0)::bigint, coalesce(pg_partition_root(c.oid)::oid, c.oid),
                pg_stat_get_tuples_updated(c.oid) + pg_stat_get_tuples_deleted(c.oid)
            FROM pg_class c JOIN pg_namespace n ON n.oid = c.relnamespace
            WHERE c.relkind IN ('r', 'p') AND c.relpersistence <> 't'
                AND n.nspname NOT IN ('pg_catalog', 'information_schema')
            """
        let rows = try connection.rows(query, count: 10)
        let descendants = try descendantsOfExcludedTables(among: rows.map { $0[0].objectID })
        return rows.map { row in
            Table(
                id: row[0].objectID,
                name: TableName(schema: row[1].text ?? "", table: row[2].text ?? ""),
                isPartitioned: row[3].isTrue, isPartition: row[4].isTrue, isUnlogged: row[5].isTrue,
                hasReplicaIdentity: row[6].isTrue, estimatedRows: min(row[7].integer ?? 0, 1 << 40),
                modifiedRows: row[9].integer ?? 0, rootID: row[8].objectID,
                hasExcludedAncestor: descendants.contains(row[0].objectID))
        }.sorted { $0.name < $1.name }
    }

    /// Returns the captured tables whose names appear in the replication stream. The changes of a partitioned table
    /// appear under the name of either the root table or the partition.
    func tablesWithEvents(among all: [Table]) throws -> [Table] {
        let names = settings.publications
        let usesRoots =
            try Publication(names.main, on: connection)?.isViaRoot
            ?? settings[PostgresKeys.publishesViaRoot] ?? false
        // A partition's changes appear under the partition's own name if the publication omits the root table.
        let published = usesRoots ? try publishedTables([names.main, names.inserts]) : []
        return try all.filter {
            try !(usesRoots ? $0.isPartition && !published.contains($0.name) : $0.isPartitioned)
                && settings.captures($0)
        }
    }

    /// Returns the current definition of a table, which is empty if the table has been dropped.
    func definition(ofTable id: UInt32) throws -> TableDefinition {
        let columns: SQLStatement = """
            SELECT attname, atttypid, atttypmod, attnotnull,
                CASE WHEN attgenerated = '' THEN pg_get_expr(adbin, adrelid) END, attndims > 1, is_published
            FROM pg_attribute LEFT JOIN pg_attrdef ON adrelid = attrelid AND adnum = attnum,
                LATERAL (SELECT attgenerated = '' OR attgenerated::text = (SELECT to_jsonb(p) ->> 'pubgencols'
                    FROM pg_publication p WHERE pubname = \(settings.publications.main))) g(is_published)
            WHERE attrelid = \(Int64(id)) AND attnum > 0 AND NOT attisdropped
                \(sql: settings.copiesTables ? "" : "AND is_published")
            ORDER BY attnum
            """
        // A nullable or deferrable key could stop the table, whereas copies can follow a table without a key.
        let isAlwaysUnique = """
            AND indimmediate
            AND NOT EXISTS (SELECT FROM pg_attribute WHERE attrelid = indrelid AND NOT attnotnull
                AND attnum = ANY ((indkey::int2[])[0:indnkeyatts - 1]))
            """
        let key: SQLStatement = """
            SELECT attname, NOT indimmediate FROM (
                SELECT * FROM pg_index
                WHERE indrelid = \(Int64(id)) AND indisunique AND indisvalid AND indpred IS NULL AND indexprs IS NULL
                    \(sql: settings.copiesTables ? isAlwaysUnique : "")
                ORDER BY \(sql: settings.copiesTables ? "indisreplident DESC," : "")
                    indisprimary DESC, indisreplident DESC, indexrelid LIMIT 1) i
            CROSS JOIN unnest(i.indkey::int2[]) WITH ORDINALITY k(number, place)
            JOIN pg_attribute ON attrelid = i.indrelid AND attnum = k.number
            WHERE k.place <= i.indnkeyatts ORDER BY k.place
            """
        let keyRows = try connection.rows(key, count: 2)
        return try TableDefinition(
            columns: connection.rows(columns, count: 7).map { row in
                let column = Relation.Column(
                    name: row[0].text ?? "", typeID: row[1].objectID,
                    typeModifier: Int32(clamping: row[2].integer ?? -1))
                return TableDefinition.Column(
                    column: column, isRequired: row[3].isTrue, defaultExpression: row[4].text,
                    isMultidimensional: row[5].isTrue, isUnpublished: !row[6].isTrue)
            },
            key: keyRows.compactMap { $0[0].text },
            isKeyDeferrable: keyRows.first?[1].isTrue ?? false)
    }

    func capturedTable(_ relation: Relation, definition: TableDefinition) throws -> CapturedTable {
        try CapturedTable(
            relation, definition: definition,
            types: relation.columns.map { try lookUpType($0.typeID) },
            mapper: mapper, environment: (settings, warnings))
    }

    /// Locks a table against DDL until the transaction ends. Returns false if the table has been dropped, renamed or
    /// rewritten since the transaction's snapshot, or has lost a column. The transaction may then be aborted.
    func lockIfUnchanged(_ table: Table) throws -> Bool {
        // The query detects DDL by comparing the catalog tables, which show the snapshot's state, with catalog
        // functions, which show the current state. has_column_privilege fails if a column has been dropped.
        let id = Int64(table.id)
        let query: SQLStatement = """
            SELECT to_regclass(\(table.name.sql)) = \(id)::oid
                    AND relfilenode = coalesce(pg_relation_filenode(c.oid), 0),
                (SELECT count(has_column_privilege(attrelid, attname, 'SELECT')) FROM pg_attribute
                    WHERE attrelid = c.oid AND attnum > 0 AND NOT attisdropped)
            FROM pg_class c
            WHERE c.oid = ANY (ARRAY(SELECT relid::oid FROM pg_partition_tree(\(id)::oid)) || \(id)::oid)
            """
        do {
            // Lock the table with a query, because LOCK TABLE would need privileges on more than the captured columns.
            try explainingReadPermissionErrors(table) {
                try connection.executeScript("SELECT FROM \(table.relationSQL) LIMIT 0")
            }
            let rows = try connection.rows(query, count: 2)
            return !rows.isEmpty && rows.allSatisfy { $0[0].isTrue }
        } catch let error as SQLError where Self.undefinedObjectStates.contains(error.sqlState) {
            return false
        }
    }

    /// Runs a statement that reads a table. If the server denies access, the error names the required privileges.
    func explainingReadPermissionErrors(_ table: Table, _ statement: () throws -> Void) throws {
        try settings.address.explainingPermissionErrors(in: statement) { user in
            "Run GRANT USAGE ON SCHEMA \(SQLProduct.postgres.quoted(table.name.schema)) TO \(user); "
                + "GRANT SELECT ON \(table.name.sql) TO \(user). A table with row-level security also needs "
                + "ALTER ROLE \(user) BYPASSRLS."
        }
    }

    /// Returns the table names under which publications report changes.
    func publishedTables(_ publications: [String]) throws -> Set<TableName> {
        let list = publications.map(\.literal).joined(separator: ", ")
        let query: SQLStatement =
            "SELECT schemaname, tablename FROM pg_publication_tables WHERE pubname IN (\(sql: list))"
        return Set(
            try connection.rows(query, count: 2).map {
                TableName(schema: $0[0].text ?? "", table: $0[1].text ?? "")
            })
    }

    func mayHaveRows(_ table: Table) throws -> Bool {
        let query: SQLStatement = "SELECT pg_relation_size(\(Int64(table.id))::oid::regclass) > 0"
        return try table.isPartitioned || connection.row(query, count: 1)[0].isTrue
    }

    /// Returns the end of the durable WAL, which is the highest LSN that a replication stream can deliver.
    func walPosition() throws -> LSN {
        try connection.row("SELECT \(sql: Self.walPositionSQL)", count: 1)[0].lsn ?? .zero
    }

    /// Looks up a type by its OID. Only built-in types are cached, because a user's enum can gain labels.
    private func lookUpType(_ id: UInt32, depth: Int = 0) throws -> PostgresType {
        if let type = builtInTypes[id] { return type }
        let query: SQLStatement = """
            SELECT CASE typtype WHEN 'c' THEN 'record' ELSE typname END,
                typbasetype, typtypmod, CASE WHEN typcategory = 'A' THEN typelem ELSE 0 END,
                CASE WHEN typtype = 'e' THEN coalesce((SELECT string_agg(enumlabel, ',' ORDER BY enumsortorder)
                    FROM pg_enum WHERE enumtypid = t.oid), '') END
            FROM pg_type t WHERE oid = \(Int64(id))
            """
        // If the type was dropped after the change was written, the connector treats the type's values as text.
        guard depth < Self.typeDepthMax, let row = try connection.rows(query, count: 5).first else {
            return PostgresType(name: "text")
        }
        if row[1].objectID != 0 {
            let base = try lookUpType(row[1].objectID, depth: depth + 1)
            let modifier = max(Int32(clamping: row[2].integer ?? -1), base.modifier)
            return PostgresType(
                name: base.name, modifier: modifier, element: base.element, labels: base.labels)
        }
        // Catalog types such as `int2vector` have an element type, but do not use the text format of arrays.
        let name = row[0].text ?? ""
        let isArray = row[3].objectID != 0 && name.hasPrefix("_")
        let type = PostgresType(
            name: name, element: isArray ? try lookUpType(row[3].objectID, depth: depth + 1) : nil,
            labels: row[4].text)
        if id < Self.firstUserID { builtInTypes[id] = type }
        return type
    }
}

extension [PostgresCatalog.Table] {
    /// The `rootID` of each table, by the table's OID.
    var rootIDs: [UInt32: UInt32] { Dictionary(map { ($0.id, $0.rootID) }) { $1 } }
}

extension PostgresConnection {
    /// Returns the statements that override the defaults of the server, the database and the role.
    ///
    /// - Parameter isLocal: true for the current transaction only. A connection pooler may run each transaction in
    ///   another session, so every transaction that reads rows repeats the settings.
    func sessionSettingsSQL(isLocal: Bool) -> String {
        // Disable the server's timeouts, because they would abort a long snapshot or close an idle connection.
        var settings = [
            "statement_timeout = 0", "idle_in_transaction_session_timeout = 0",
            "quote_all_identifiers = off",
            "default_transaction_isolation = 'read committed'", "client_encoding = 'UTF8'",
            "TimeZone = 'UTC'",
            "DateStyle = 'ISO, MDY'", "IntervalStyle = 'postgres'", "bytea_output = 'hex'",
            "extra_float_digits = 3", "standard_conforming_strings = on", "lc_monetary = DEFAULT",
        ]
        if serverVersion >= 140_000 { settings.append("idle_session_timeout = 0") }
        if serverVersion >= 170_000 { settings.append("transaction_timeout = 0") }
        // With row_security off, a query fails instead of omitting rows.
        if isLocal { settings.append("row_security = off") }
        return settings.map { "SET \(isLocal ? "LOCAL " : "")\($0)" }.joined(separator: "; ")
    }

    func rows(_ query: SQLStatement, count: Int) throws -> [[SQLValue]] {
        let rows = try rows(query)
        guard rows.allSatisfy({ $0.count == count }) else { throw Self.unexpectedResult }
        return rows
    }

    func row(_ query: SQLStatement, count: Int) throws -> [SQLValue] {
        guard let row = try rows(query, count: count).first else { throw Self.unexpectedResult }
        return row
    }

    /// Returns the set of transactions whose changes are visible to this connection.
    func currentVisibility() throws -> SnapshotVisibility {
        let text = try row("SELECT txid_current_snapshot()", count: 1)[0].text
        guard let visibility = text.flatMap(SnapshotVisibility.init) else {
            throw Self.unexpectedResult
        }
        return visibility
    }

    static let unexpectedResult = ConnectError(
        .failed, "The database server returned an unexpected result for a query.",
        remedy: "Check that the server is PostgreSQL 12 or later.")
}

extension SQLValue {
    var objectID: UInt32 { UInt32(truncatingIfNeeded: integer ?? 0) }
    var lsn: LSN? { text.flatMap(LSN.init(text:)) }
}
