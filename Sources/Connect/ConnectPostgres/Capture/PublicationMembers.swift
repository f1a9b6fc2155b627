internal import ConnectAPI
internal import ConnectCapture
internal import ConnectDatabase
internal import SQLClient

/// Keeps each captured table in the publication that suits its replica identity, and stops the tables whose changes
/// cannot be published.
final class PublicationMembers {
    typealias Table = PostgresCatalog.Table

    /// The changes that the stage of a conversion permits.
    enum Scope {
        /// Only tables that the stream already has may be added, because the stream lacks the insert publication.
        case publishedTables
        /// Tables may be added, but not removed.
        case additions
        case all
        /// Like `all`, but the root of a partitioned table is not published. Without the event trigger, a new partition
        /// would lack REPLICA IDENTITY FULL, and PostgreSQL would reject the application's updates of that partition.
        case allWithoutRoots

        var permitsRemovals: Bool { self == .all || self == .allWithoutRoots }
    }

    /// The tables that get REPLICA IDENTITY FULL.
    enum IdentityTargets: Equatable {
        /// The tables of the main publication, which then stay writable after they have lost their key.
        case main
        /// The tables of the insert publication, which can then move to the main publication. The root of partitions
        /// may move only if the event trigger exists.
        case insertOnly(withPartitions: Bool)
    }

    /// The number of tables whose locks one update fails to get, before it leaves the other tables to the next update.
    private static let failuresMax = 5
    /// The statement that limits the wait for a lock behind which the table's writers queue.
    static let briefWait = "SET LOCAL lock_timeout = '100ms'"

    private let catalog: PostgresCatalog
    private let writer: EventWriter?
    private var hasRemovedUncapturedTables = false
    private var (additionBackoff, identityBackoff) = (LockBackoff(), LockBackoff())

    private var settings: PostgresSettings { catalog.settings }
    private var connection: PostgresConnection { catalog.connection }
    private var inserts: String { settings.publications.inserts }

    init(catalog: PostgresCatalog, writer: EventWriter?) {
        (self.catalog, self.writer) = (catalog, writer)
    }

    func isCaptured(_ table: Table) throws -> Bool {
        try settings.captures(table) || table.name.description == settings.signalTable
    }

    /// Returns the captured tables that a publication must list. It lists a partitioned table only if it publishes
    /// the partitions under that table's name.
    func publishable(among tables: [Table], viaRoot: Bool) throws -> [Table] {
        let captured = try tables.filter { try !$0.isUnlogged && isCaptured($0) }
        let ids = Set(captured.map(\.id))
        return captured.filter {
            viaRoot ? !$0.isPartition || !ids.contains($0.rootID) : !$0.isPartitioned
        }
    }

    /// Adds the missing tables within the caller's transaction. The caller must not stream from the publications before
    /// all running transactions have ended.
    func addAll(to main: String, viaRoot: Bool, scope: Scope = .all) throws {
        let tables = try publishable(among: catalog.tables(identityIn: main), viaRoot: viaRoot)
            .filter { scope != .allWithoutRoots || !$0.isPartitioned || !$0.hasReplicaIdentity }
        for name in [main, inserts] {
            let current = try Publication.members(of: name, on: connection)
            let list = tables.filter {
                $0.hasReplicaIdentity == (name == main) && !current.contains($0.id)
            }.map { "ONLY " + $0.name.sql }.joined(separator: ", ")
            guard !list.isEmpty else { continue }
            try connection.executeScript("ALTER PUBLICATION \(name.quoted) ADD TABLE \(list)")
        }
    }

    /// Adds and moves tables, each in its own transaction. Returns true if a publication has changed.
    func update(_ main: String, viaRoot: Bool, scope: Scope) throws -> Bool {
        let tables = try catalog.tables(identityIn: main)
        let wanted = try publishable(among: tables, viaRoot: viaRoot)
        let current = [
            main: try Publication.members(of: main, on: connection),
            inserts: try Publication.members(of: inserts, on: connection),
        ]
        let published = scope == .publishedTables ? try catalog.publishedTables([main]) : nil
        let wantedIDs = Set(wanted.map(\.id))
        let roots = Set(wanted.map(\.rootID))
        let removes = try scope.permitsRemovals && !hasRemovedUncapturedTables && !mayBeShared()
        let withheld = try scope == .allWithoutRoots ? stopRoots(among: wanted) : []
        var (isChanged, failures) = (false, 0)
        // A partitioned table comes last, because it publishes its partitions until they are listed themselves.
        for table in tables.filter({ !$0.isPartitioned }) + tables.filter(\.isPartitioned)
        where failures < Self.failuresMax && published?.contains(table.name) != false {
            let listing = [main, inserts].filter { current[$0]?.contains(table.id) == true }
            let isNeeded = table.isPartitioned && roots.contains(table.rootID)
            let stays = wantedIDs.contains(table.id) || !listing.isEmpty && (isNeeded || !removes)
            let target =
                stays && !withheld.contains(table.id)
                ? table.hasReplicaIdentity ? main : inserts : nil
            let addition = target.flatMap { listing.contains($0) ? nil : $0 }
            let removals = scope.permitsRemovals ? listing.filter { $0 != target } : []
            guard addition != nil || !removals.isEmpty,
                !listing.isEmpty || writer?.isStopped(table.name) != true
            else { continue }
            // A table that leaves the main publication needs no lock, because the stream already has its inserts.
            let locks = addition == main || listing.isEmpty
            guard !locks || additionBackoff.isDue(table.id) else { continue }
            if try move(table, to: addition, from: removals, locking: locks) {
                isChanged = true
            } else {
                failures += 1
            }
        }
        if scope.permitsRemovals { hasRemovedUncapturedTables = true }
        try stopUnloggedTables(among: tables)
        return isChanged
    }

    /// Stops the partitioned tables that belong in the main publication, and returns their OIDs.
    private func stopRoots(among tables: [Table]) throws -> Set<UInt32> {
        let roots = tables.filter { $0.isPartitioned && $0.hasReplicaIdentity }
        for root in roots {
            writer?.stop(
                root.name,
                because:
                    "The partitioned table \(root.name) is not published, because the user may not create an "
                    + "event trigger. Without the trigger, a new partition could make PostgreSQL reject updates.",
                remedy:
                    settings.copiesTables
                    ? "Have a superuser run the statements that the copy's warning about the event trigger lists."
                    : "Have a superuser run the statements in the task's warning about the event trigger."
            )
        }
        try PublicationGuard(catalog: catalog).warn(ifNeededFor: roots.map(\.name))
        return Set(roots.map(\.id))
    }

    /// Sets REPLICA IDENTITY FULL on tables. This method skips a table that a publication lists with selected columns,
    /// because PostgreSQL rejects updates unless such a column list covers the replica identity. It also skips a table
    /// with a virtual column, whose identity would not be usable.
    func setFullIdentities(of targets: IdentityTargets) throws {
        let publication = targets == .main ? settings.publications.main : inserts
        let kinds =
            switch targets {
            case .main: "relkind = 'r'"
            case .insertOnly(withPartitions: true): "relkind IN ('r', 'p')"
            case .insertOnly(withPartitions: false): "relkind = 'r' AND NOT relispartition"
            }
        let query: SQLStatement = """
            SELECT c.oid, nspname, relname, \(sql: FormerIdentities.identitySQL)
            FROM pg_class c JOIN pg_namespace n ON n.oid = relnamespace,
                LATERAL (SELECT bool_or(pubname = \(publication)) AS is_listed,
                        bool_or((pubupdate OR pubdelete) AND to_jsonb(r) ->> 'prattrs' IS NOT NULL) AS has_columns
                    FROM pg_publication_rel r JOIN pg_publication p ON p.oid = prpubid
                    WHERE prrelid = ANY (ARRAY(SELECT relid::oid FROM pg_partition_ancestors(c.oid)) || c.oid)) l
            WHERE \(sql: kinds) AND c.oid >= 16384 AND relreplident <> 'f' AND pg_has_role(relowner, 'USAGE')
                AND is_listed AND NOT has_columns
                AND NOT EXISTS (SELECT FROM pg_attribute WHERE attrelid = c.oid AND attgenerated = 'v')
            ORDER BY 1
            """
        var failures = 0
        for row in try connection.rows(query, count: 4) where failures < Self.failuresMax {
            let name = TableName(schema: row[1].text ?? "", table: row[2].text ?? "")
            guard
                try !settings.replicaIdentities.contains(where: {
                    try $0.tables.matches(name.description)
                }),
                identityBackoff.isDue(row[0].objectID)
            else { continue }
            var statements = [Self.briefWait, "ALTER TABLE ONLY \(name.sql) REPLICA IDENTITY FULL"]
            if settings.copiesTables {
                statements.append(
                    try FormerIdentities(catalog: catalog).statement(recording: row[3].text ?? ""))
            }
            let error = try attempt(statements)
            identityBackoff.record(row[0].objectID, hasFailed: error != nil)
            if error != nil { failures += 1 }
        }
    }

    /// Returns true if the database has another pgoutput slot. That slot's connector may use the same publication, and
    /// would silently miss the changes of a removed table.
    private func mayBeShared() throws -> Bool {
        let query: SQLStatement = """
            SELECT 1 FROM pg_replication_slots
            WHERE database = current_database() AND plugin = 'pgoutput' AND slot_name <> \(settings[PostgresKeys.slot])
            """
        return try !connection.rows(query, count: 1).isEmpty
    }

    /// Returns false if the publications are unchanged, because the table is locked or has another owner, or because
    /// concurrent DDL has changed the table or the publications.
    private func move(_ table: Table, to addition: String?, from removals: [String], locking: Bool)
        throws -> Bool
    {
        let name = "ONLY " + table.name.sql
        // The lock of ALTER PUBLICATION blocks no writes. Its timeout lets PostgreSQL cancel an autovacuum.
        var statements = ["SET LOCAL lock_timeout = '2s'"]
        statements += removals.map { "ALTER PUBLICATION \($0.quoted) DROP TABLE \(name)" }
        if let addition {
            statements.append("ALTER PUBLICATION \(addition.quoted) ADD TABLE \(name)")
            // A transaction that has already written to the table could otherwise commit after the table's repair.
            if locking {
                statements.append(Self.briefWait)
                statements.append("LOCK TABLE \(table.relationSQL) IN SHARE MODE")
            }
        }
        let error = try attempt(statements)
        if locking { additionBackoff.record(table.id, hasFailed: error != nil) }
        guard let error else { return true }
        if let addition, try isCaptured(table),
            error.kind == .permission || (removals.isEmpty && additionBackoff.giveUp(table.id))
        {
            writer?.stop(
                table.name, because: "The table \(table.name) cannot be published: \(error)",
                remedy:
                    "Have an administrator run \(publishingStatements(for: table, in: addition))."
            )
        }
        // Only an addition needs ownership of the table, and a table without an identity must not stay published.
        guard error.kind == .permission, addition != nil, !removals.isEmpty else { return false }
        return try move(table, to: nil, from: removals, locking: false)
    }

    /// Returns the statements that publish a table so that it stays writable after it has lost its key.
    private func publishingStatements(for table: Table, in publication: String) -> String {
        let name = "ONLY " + table.name.sql
        guard connection.isFullIdentitySafe, !table.isPartitioned else {
            return "ALTER PUBLICATION \(publication.quoted) ADD TABLE \(name)"
        }
        let target = publication == inserts ? settings.publications.main : publication
        return
            "ALTER TABLE \(name) REPLICA IDENTITY FULL; ALTER PUBLICATION \(target.quoted) ADD TABLE \(name)"
    }

    /// Runs statements in one transaction. Returns the error with which the server has rejected a statement.
    private func attempt(_ statements: [String]) throws -> SQLError? {
        do {
            try catalog.inWriteTransaction {
                try connection.executeScript(statements.joined(separator: "; "))
            }
            return nil
        } catch let error as SQLError
            where [.transient, .statement, .data, .permission].contains(error.kind)
        {
            catalog.warnings.log.info("publicationChangePostponed", ["error": error])
            return error
        }
    }

    private func stopUnloggedTables(among tables: [Table]) throws {
        guard settings.stopsTables, !settings.copiesTables else { return }
        for table in tables where try table.isUnlogged && settings.captures(table) {
            writer?.stop(
                table.name, because: "The table \(table.name) is unlogged, so it writes no WAL.",
                remedy: "Run ALTER TABLE \(table.name.sql) SET LOGGED, or exclude the table.")
        }
    }
}
