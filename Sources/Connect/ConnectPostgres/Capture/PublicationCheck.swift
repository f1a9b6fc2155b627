internal import ConnectAPI
internal import ConnectCapture
internal import ConnectDatabase
internal import SQLClient

/// The database's tables at one point in time, and which of the tables are captured and published.
struct PublicationCoverage {
    private static let readAttemptsMax = 3

    let tables: [PostgresCatalog.Table]
    /// The tables that the connector's include and exclude lists select.
    let captured: [PostgresCatalog.Table]
    /// The table names under which the publication reports changes.
    let published: Set<TableName>
    /// The published tables that only the insert publication contains.
    let insertOnly: Set<TableName>
    /// The OIDs of the captured partitioned tables whose changes are published under the root table's name.
    private let streamedRoots: Set<UInt32>

    init(_ catalog: PostgresCatalog) throws {
        let (tables, published) = try Self.readTables(catalog)
        (self.tables, self.published) = (tables, published)
        let names = catalog.settings.publications
        let inserts = try catalog.publishedTables([names.inserts])
        insertOnly =
            inserts.isEmpty ? [] : inserts.subtracting(try catalog.publishedTables([names.main]))
        captured = try tables.filter { try catalog.settings.captures($0) }
        streamedRoots = Set(
            captured.filter { $0.isPartitioned && published.contains($0.name) }.map(\.rootID))
    }

    /// Returns all tables and the names of the published tables. The queries are repeated if a partition is detached
    /// between them, because that partition would seem to have left the publication while it was still attached.
    private static func readTables(_ catalog: PostgresCatalog) throws -> (
        [PostgresCatalog.Table], Set<TableName>
    ) {
        // List the tables first, so that a table created between the two queries is not reported as unpublished.
        var tables = try catalog.tables()
        var published: Set<TableName> = []
        for attempt in 1...readAttemptsMax {
            let names = catalog.settings.publications
            published = try catalog.publishedTables([names.main, names.inserts])
            let later = try catalog.tables()
            let rootIDs = later.rootIDs
            let isUnchanged = tables.allSatisfy { rootIDs[$0.id, default: $0.rootID] == $0.rootID }
            if isUnchanged || attempt == readAttemptsMax { break }
            tables = later
        }
        return (tables, published)
    }

    /// True if any captured table is published as the root of its partitions.
    var usesRoots: Bool { !streamedRoots.isEmpty }

    /// The tables and partitions that store the captured rows.
    var capturedLeaves: [PostgresCatalog.Table] {
        let ids = Set(captured.map(\.id))
        return tables.filter {
            !$0.isPartitioned && (ids.contains($0.id) || streamedRoots.contains($0.rootID))
        }
    }

    /// Returns true if the stream has the changes of a table, either under the table's name or under its root's name.
    func isStreamed(_ table: PostgresCatalog.Table) -> Bool {
        !table.isUnlogged
            && (published.contains(table.name) || streamedRoots.contains(table.rootID))
    }

    /// The captured tables that the publication omits, except partitioned tables with at least one published partition.
    var unpublished: [PostgresCatalog.Table] {
        let viaPartitions = Set(captured.filter { $0.isPartition && isStreamed($0) }.map(\.rootID))
        return captured.filter {
            !$0.isUnlogged && !isStreamed($0)
                && !($0.isPartitioned && viaPartitions.contains($0.rootID))
        }
    }
}

/// A check that the publication delivers every change that the connector's filters select. PostgreSQL reports no error
/// for an unpublished table, operation, row or column, and silently omits it from the replication stream.
struct PublicationCheck {

    let catalog: PostgresCatalog
    let coverage: PublicationCoverage
    /// The stopped tables, whose status has its own remedy.
    let stoppedTables: Set<String>

    private var settings: PostgresSettings { catalog.settings }
    private var publication: String { settings[PostgresKeys.publication] }

    func updateWarnings() throws {
        try checkFilters()
        guard settings[PostgresKeys.snapshotMode] != .initialOnly else { return }
        // With copies, the task publishes or stops each table, and the stop has its own remedy.
        let unpublished = settings.copiesTables ? [] : coverage.unpublished.map(\.name.description)
        setWarning("tablesNotPublished", names: unpublished.filter { !stoppedTables.contains($0) })
        {
            "The changes of these tables are not captured, because the publication \(publication) lacks them: "
                + "\($0). Add the tables with ALTER PUBLICATION, and request a snapshot of the tables. "
                + "For a partitioned table, "
                + "include its partitions in the filters, or set publish_via_partition_root on the publication."
        }
        // With copies, the task copies an unlogged table again when its statistics show a change.
        let unlogged =
            settings.copiesTables
            ? [] : coverage.capturedLeaves.filter(\.isUnlogged).map(\.name.description)
        setWarning("tablesNotLogged", names: try unlogged + foreignPartitions()) {
            "The changes of these tables are not captured, because unlogged and foreign tables write no WAL: \($0). "
                + "Run ALTER TABLE with SET LOGGED and request a snapshot, or exclude the tables."
        }
        let signals = settings.signalTable
        let hasSignals =
            signals.isEmpty || coverage.published.contains { $0.description == signals }
        setWarning("signalTableNotPublished", names: hasSignals ? [] : [signals]) {
            "The connector receives no signals, because the publication \(publication) lacks the table \($0). "
                + "Create the table and add it to the publication, or correct signal.data.collection."
        }
        try checkOperations()
        try checkRowsAndColumns()
        try checkChildTables()
    }

    private func checkFilters() throws {
        guard !coverage.captured.isEmpty else {
            return catalog.warnings.set(
                "noTableCaptured",
                "No table of the database \(settings[PostgresKeys.database]) matches the filters, so the connector "
                    + "captures nothing. Check schema.include.list and table.include.list, whose patterns must "
                    + "match schema.table.")
        }
        let unmatched = try settings[CaptureKeys.tablesIncluded].expressions(
            matchingNoneOf: coverage.captured.map(\.name.description))
        setWarning("noTableCaptured", names: unmatched) {
            "These patterns of table.include.list match no captured table: \($0). A pattern must match "
                + "schema.table. Check whether the table has been renamed or dropped."
        }
    }

    private func checkOperations() throws {
        let query: SQLStatement = """
            SELECT pubinsert, pubupdate, pubdelete, pubtruncate, to_jsonb(p) ->> 'pubviaroot' = 'true'
            FROM pg_publication p WHERE pubname = \(publication)
            """
        // If the publication does not exist, the warning `tablesNotPublished` already reports the problem.
        guard let flags = try catalog.connection.rows(query, count: 5).first?.map(\.isTrue) else {
            return
        }
        let operations = [("c", "insert"), ("u", "update"), ("d", "delete"), ("t", "truncate")]
        let missing = zip(operations, flags).filter { operation, isPublished in
            !isPublished && !settings[CaptureKeys.skippedOperations].contains(operation.0)
        }
        setWarning("operationsNotPublished", names: missing.map(\.0.1)) {
            "These operations are not captured, because the publication \(publication) omits them: \($0). Change "
                + "its option publish with ALTER PUBLICATION, or add the operations to skipped.operations."
        }
        let ignoresRootSetting = settings[PostgresKeys.publishesViaRoot] == true && !flags[4]
        setWarning("publicationOptionDiffers", names: ignoresRootSetting ? [publication] : []) {
            "The setting publish.via.partition.root is ignored, because the publication \($0) already exists. Set "
                + "its option publish_via_partition_root with ALTER PUBLICATION, or remove the setting."
        }
        checkReplicaIdentities(publishesModifications: flags[1] || flags[2])
    }

    private func checkReplicaIdentities(publishesModifications: Bool) {
        let insertOnly = coverage.captured.filter { coverage.insertOnly.contains($0.name) }
        let names = insertOnly.map(\.name.description).filter { $0 != settings.signalTable }
        setWarning("onlyInsertsPublished", names: settings.copiesTables ? [] : names) {
            "An UPDATE or a DELETE stops the capture of these tables, because they have no replica identity: \($0). "
                + "Add a primary key, or set REPLICA IDENTITY FULL."
        }
        let roots = Set(insertOnly.filter(\.isPartitioned).map(\.id))
        let keyless = coverage.tables.filter {
            publishesModifications && !$0.hasReplicaIdentity && !$0.isPartitioned
                && coverage.isStreamed($0) && !coverage.insertOnly.contains($0.name)
                && !roots.contains($0.rootID)
        }
        setWarning("publishedTableHasNoReplicaIdentity", names: keyless.map(\.name.description)) {
            "PostgreSQL rejects UPDATE and DELETE statements for these tables, because they are published and "
                + "have no replica identity: \($0). Add a primary key, set REPLICA IDENTITY FULL, or set "
                + "publication.autocreate.mode=filtered."
        }
    }

    /// Checks for the row filters and column lists of PostgreSQL 15, and for generated columns.
    private func checkRowsAndColumns() throws {
        // Before PostgreSQL 18, `attnames` can list generated columns although the stream omits them.
        let omitsGenerated = catalog.connection.serverVersion < 180_000
        let query: SQLStatement = """
            SELECT schemaname, tablename, details ->> 'rowfilter' IS NOT NULL, attname
            FROM (SELECT *, to_jsonb(t) AS details FROM pg_publication_tables t
                WHERE pubname IN (\(publication), \(settings.publications.inserts))) t
            JOIN pg_namespace n ON nspname = schemaname
            JOIN pg_class c ON relnamespace = n.oid AND relname = tablename
            LEFT JOIN pg_attribute ON attrelid = c.oid AND attnum > 0 AND NOT attisdropped
                AND (attgenerated = '' OR \(sql: "\(!settings.copiesTables)"))
                AND (attgenerated <> '' AND \(sql: "\(omitsGenerated)")
                    OR NOT jsonb_exists(details -> 'attnames', attname))
            ORDER BY 1, 2, attnum
            """
        let captured = Set(coverage.captured.map(\.name))
        var (filtered, omitted) = ([String](), [String]())
        for row in try catalog.connection.rows(query, count: 4) {
            let table = TableName(schema: row[0].text ?? "", table: row[1].text ?? "")
            guard captured.contains(table) else { continue }
            if row[2].isTrue, filtered.last != table.description {
                filtered.append(table.description)
            }
            if let column = row[3].text, try settings.columns.accepts("\(table).\(column)") {
                omitted.append("\(table).\(column)")
            }
        }
        setWarning("rowsNotPublished", names: filtered) {
            "Some changes of these tables are not captured, because the publication \(publication) has a row filter "
                + "for them: \($0). Snapshots read all rows. To capture all changes, remove the WHERE clause."
        }
        setWarning("columnsNotPublished", names: omitted) {
            "Change events lack these columns, because they are generated or are not in a column list of the "
                + "publication \(publication): \($0). Publish the columns, or add them to column.exclude.list."
        }
    }

    /// Checks for child tables whose rows belong to a captured table, but whose changes are missing or have no key.
    private func checkChildTables() throws {
        let query: SQLStatement = """
            SELECT inhrelid, inhparent,
                (SELECT relreplident <> 'i' FROM pg_class WHERE oid = pg_partition_root(inhrelid))
                AND EXISTS (SELECT FROM pg_index WHERE indrelid = inhrelid AND indisreplident AND NOT indisprimary)
            FROM pg_inherits ORDER BY 1
            """
        let captured = Set(coverage.captured.map(\.id))
        let tables = Dictionary(coverage.tables.map { ($0.id, $0) }) { $1 }
        var (uncaptured, keyless) = ([String](), [String]())
        for row in try catalog.connection.rows(query, count: 3) {
            guard let child = tables[row[0].objectID] else { continue }
            let name = child.name.description
            if child.isPartition {
                let usesRoot =
                    coverage.isStreamed(child) && !coverage.published.contains(child.name)
                if usesRoot, row[2].isTrue { keyless.append(name) }
            } else if captured.contains(row[1].objectID), !captured.contains(child.id),
                try !settings[CaptureKeys.tablesExcluded].matches(name)
            {
                uncaptured.append(name)
            }
        }
        setWarning("childTablesNotCaptured", names: uncaptured) {
            "These tables inherit from a captured table, but their rows are not captured: \($0). Include the tables "
                + "in the filters, or add them to table.exclude.list."
        }
        setWarning("partitionIdentityDiffers", names: keyless) {
            "The delete events of these partitions can have a wrong key, because their replica identity is not the "
                + "primary key: \($0). Set REPLICA IDENTITY DEFAULT or FULL on the partitions."
        }
    }

    private func foreignPartitions() throws -> [String] {
        let query: SQLStatement = """
            SELECT pg_partition_root(c.oid)::oid, nspname || '.' || relname
            FROM pg_class c JOIN pg_namespace n ON n.oid = relnamespace
            WHERE relkind = 'f' AND relispartition ORDER BY 2
            """
        let captured = Set(coverage.captured.map(\.id))
        return try catalog.connection.rows(query, count: 2)
            .filter { captured.contains($0[0].objectID) }.compactMap { $0[1].text }
    }

    private func setWarning(_ event: String, names: [String], text: (_ list: String) -> String) {
        catalog.warnings.set(event, names.isEmpty ? nil : text(names.abbreviatedList))
    }
}
