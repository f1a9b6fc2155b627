internal import ConnectCapture
internal import ConnectDatabase
internal import SQLClient

/// A check for DDL that has added, changed or removed rows of captured tables without any change event. The check
/// compares the catalog with the task's `TableLedger`, and reports the differences as warnings.
struct SilentRowChangeCheck {
    static let lockNotAvailableState = "55P03"
    private static let earlierRowsKind = "tablesHadRows"
    private static let unstreamedRowsKind = "rowsNotStreamed"

    let catalog: PostgresCatalog
    let coverage: PublicationCoverage
    /// All transactions with a lower ID had ended before `coverage` was read.
    let horizon: UInt32

    private var publication: String { catalog.settings[PostgresKeys.publication] }

    /// Returns the kinds of the warnings about missing rows, except for a loss that `snapshot.mode` accepts.
    static func kindsOfMissingRows(_ settings: PostgresSettings) -> [String] {
        let omitsEarlierRows = [.noData, .never].contains(settings[PostgresKeys.snapshotMode])
        return omitsEarlierRows ? [unstreamedRowsKind] : [unstreamedRowsKind, earlierRowsKind]
    }

    /// Updates the ledger and the warnings.
    func run(ledger: inout TableLedger) throws {
        let nameVersions = Dictionary(coverage.tables.map { ($0.id, $0.nameVersion) }) { $1 }
        let memberships = try publicationMembershipHashes()
        var (states, tables) = ([String: TableLedger.State](), [String: PostgresCatalog.Table]())
        for table in coverage.capturedLeaves {
            let membership = coverage.isStreamed(table) ? memberships[table.id] ?? "" : ""
            let publishedID = coverage.published.contains(table.name) ? table.id : table.rootID
            states[table.name.description] = .init(
                id: table.id, file: table.fileID, membership: membership,
                nameVersion: nameVersions[publishedID] ?? table.nameVersion)
            tables[table.name.description] = table
        }
        ledger.acceptTruncations(of: coverage.capturedLeaves)
        let current = StreamHistory.Catalog(
            rootIDs: coverage.tables.rootIDs, nextTransactionID: try catalog.nextTransactionID())
        let removed = try ledger.update(to: states, catalog: current) { probe, name in
            try tables[name].flatMap { try evaluate(probe, about: $0) }
        }
        // Do not warn about a table that still exists, because the user may have excluded the table on purpose.
        let excluded = coverage.tables.filter { !coverage.usesRoots || $0.isPartition }
        let lost = Set(removed).subtracting(excluded.map(\.name.description)).sorted()
        if !lost.isEmpty {
            catalog.warnings.set(
                "tablesRemoved",
                "These tables or partitions have been dropped, renamed, detached or excluded, and their rows have "
                    + "no delete events: \(lost.abbreviatedList). "
                    + "Check the consumers that keep a copy of them."
            )
        }
        Self.updateWarnings(ledger, to: catalog.warnings)
        try checkUnstreamedTables(ledger: ledger)
    }

    /// Warns of the captured tables that have rows although the stream omits these tables. If the connector has no list
    /// of tables and does not maintain the publication, the user selects the tables through the publication instead.
    private func checkUnstreamedTables(ledger: TableLedger) throws {
        let settings = catalog.settings
        guard
            !settings[CaptureKeys.tablesIncluded].isEmpty
                || settings[PostgresKeys.publicationMode] == .filtered
        else { return }
        let unstreamed = coverage.unpublished + coverage.capturedLeaves.filter(\.isUnlogged)
        let names = try ledger.lossProbes(
            forUnstreamed: unstreamed, among: coverage.tables, horizon: horizon
        )
        .filter { try evaluate($0.probe, about: $0.table) == true }.map(\.table.name.description)
        let text =
            "These captured tables have rows, but they are unlogged or the publication \(publication) lacks them: "
            + "\(names.abbreviatedList). Publish the tables and request a snapshot, or exclude the tables."
        catalog.warnings.set(Self.unstreamedRowsKind, names.isEmpty ? nil : text)
    }

    /// Sets a warning for each reason why tables lack change events, and clears the warnings that no longer apply.
    static func updateWarnings(_ ledger: TableLedger, to warnings: TaskWarnings) {
        for gap in TableLedger.EventGap.allCases {
            let names = ledger.tableNames(with: gap)
            let (event, cause) =
                switch gap {
                case .earlierRows:
                    (
                        earlierRowsKind,
                        "they had rows before they were published, attached or renamed"
                    )
                case .possibleEarlierRows:
                    (
                        "tablesMayHaveHadRows",
                        "they may have had rows before they were published, attached or renamed"
                    )
                case .republished:
                    (
                        "tablesRepublished",
                        "their publication was altered or did not always contain them"
                    )
                case .replaced: ("tablesReplaced", "other tables have replaced them")
                case .rewritten:
                    (
                        "tablesRewritten",
                        "they were truncated without an event, or ALTER TABLE has rewritten them or made them "
                            + "unlogged for a time"
                    )
                case .renamed: ("tablesRenamed", "they had another name or schema for a time")
                }
            let text =
                "Events may be missing for these tables, because \(cause): "
                + "\(names.abbreviatedList). Request "
                + "a snapshot of them through signal.data.collection. A snapshot has no events for deleted rows."
            warnings.set(event, names.isEmpty ? nil : text)
        }
        // This warning remains until the user clears it, because a restarted task cannot know what the offset omitted.
        guard ledger.hasOverflowed else { return }
        warnings.set(
            "ledgerTooLarge",
            "The state of the captured tables has exceeded the size limit of the offset, so a restarted task may not "
                + "report the tables that lack events. Request a snapshot of each table that you add, and run "
                + "martlet connect verify. Alternatively, divide the tables among several connectors."
        )
    }

    /// Returns, for each table, a hash of the catalog rows that add the table or its parent to the publication. The
    /// hash covers each row's `xmin`, so the hash also reveals a change that was later reverted.
    private func publicationMembershipHashes() throws -> [UInt32: String] {
        let schemaRows =
            catalog.connection.serverVersion < 150_000
            ? "''"
            : """
            (SELECT string_agg(n.xmin::text, ',' ORDER BY n.oid) FROM pg_publication_namespace n
                WHERE pnpubid = p.oid AND pnnspid IN (SELECT relnamespace FROM pg_class WHERE oid = ANY (lineage)))
            """
        let query: SQLStatement = """
            SELECT c.oid, left(encode(sha256(concat_ws('/', p.xmin, \(sql: schemaRows),
                (SELECT string_agg(r.xmin::text, ',' ORDER BY r.oid) FROM pg_publication_rel r
                    WHERE prpubid = p.oid AND prrelid = ANY (lineage)),
                (SELECT string_agg(i.xmin::text, ',' ORDER BY inhrelid) FROM pg_inherits i
                    WHERE c.relispartition AND inhrelid = ANY (lineage)))::bytea), 'hex'), 8)
            FROM pg_publication p, pg_class c,
                LATERAL (SELECT ARRAY(SELECT relid::oid FROM pg_partition_ancestors(c.oid)) || c.oid) l(lineage)
            WHERE pubname = \(publication) AND c.relkind = 'r'
            """
        let rows = try catalog.connection.rows(query, count: 2)
        return Dictionary(rows.map { ($0[0].objectID, $0[1].text ?? "") }) { first, _ in first }
    }

    /// Returns the aggregate condition of the probe `wasRewritten`.
    ///
    /// The transaction that creates a data file also writes the pg_class rows of the table and its indexes. The table
    /// was rewritten if that transaction wrote a row, or if no row is older. An empty table was rewritten unless the
    /// cause is VACUUM FULL, which sets `reltuples` to 0, or a change of a column, which removes no row.
    private static func rewriteCondition(tableID id: String) -> String {
        let relations =
            "pg_class WHERE oid = \(id) OR oid IN (SELECT indexrelid FROM pg_index WHERE indrelid = \(id))"
        return """
            coalesce(bool_or(writer = ANY (SELECT xmin FROM \(relations)))
                    OR bool_and(age(writer) BETWEEN 0 AND (SELECT age(xmin) FROM pg_class WHERE oid = \(id))),
                (SELECT reltuples < 0 FROM pg_class WHERE oid = \(id)) AND NOT EXISTS (SELECT FROM pg_attribute a
                    WHERE attrelid = \(id) AND a.xmin = ANY (SELECT xmin FROM \(relations))))
            """
    }

    /// Returns whether the table's first 1,000 rows satisfy `probe`. Returns nil if the table is locked.
    private func evaluate(_ probe: TableLedger.RowProbe, about table: PostgresCatalog.Table) throws
        -> Bool?
    {
        let id = "\(table.id)::oid"
        let schemaAges =
            catalog.connection.serverVersion < 150_000
            ? ""
            : """
            UNION ALL SELECT age(n.xmin) FROM pg_publication_namespace n JOIN pg_publication p ON p.oid = pnpubid
                WHERE pubname = name AND pnnspid IN (SELECT relnamespace FROM pg_class WHERE oid = \(id))
            """
        let condition =
            switch probe {
            case .hasRows: "bool_or(true)"
            case .hasRowsBefore(let horizon):
                "age('\(horizon)'::xid) >= 0 AND bool_or(age(writer) > age('\(horizon)'::xid))"
            case .hasRowsSince(let transactionID):
                "bool_or(age(writer) BETWEEN 0 AND age('\(transactionID)'::xid))"
            case .hasRowsFromBeforeCapture:
                // Compare with the `xmin` in pg_type, which changes with a rename but not with GRANT or CREATE INDEX.
                """
                bool_or(age(writer) > ANY (SELECT age(xmin) FROM pg_type WHERE typrelid = \(id)
                    UNION ALL SELECT age(xmin) FROM pg_inherits WHERE inhrelid = \(id)
                    UNION ALL SELECT age(r.xmin) FROM pg_publication_rel r JOIN pg_publication p ON p.oid = prpubid
                        WHERE pubname = name AND prrelid IN (\(id), \(table.rootID)::oid)
                    UNION ALL SELECT age(xmin) FROM pg_publication WHERE pubname = name \(schemaAges)))
                """
            case .wasRewritten: Self.rewriteCondition(tableID: id)
            }
        let query: SQLStatement = """
            SELECT 1 FROM (SELECT xmin, \(publication)::name FROM \(sql: table.relationSQL) LIMIT 1000)
                sample(writer, name) HAVING \(sql: condition)
            """
        do {
            return try catalog.inTransaction {
                try catalog.connection.executeScript("SET LOCAL lock_timeout = 100")
                return try !catalog.connection.rows(query, count: 1).isEmpty
            }
        } catch let error as SQLError where error.kind == .permission {
            // Without the privilege to read the rows, the task cannot confirm a loss, but warns of a possible loss.
            switch probe {
            case .hasRowsBefore, .hasRowsSince: return false
            case .hasRows, .hasRowsFromBeforeCapture, .wasRewritten: return true
            }
        } catch let error as SQLError
            where error.sqlState == Self.lockNotAvailableState
            || PostgresCatalog.undefinedObjectStates.contains(error.sqlState)
        {
            return nil
        }
    }
}
