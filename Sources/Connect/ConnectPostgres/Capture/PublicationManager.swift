internal import ConnectAPI
internal import ConnectCapture
internal import ConnectDatabase
internal import SQLClient

/// Creates a connector's publications, and converts an existing publication into a managed one without losing a change
/// (docs/design/capture.md). `PublicationMembers` selects their tables.
///
/// pgoutput looks up a publication by its name at the time of each change. The stream can therefore name the insert
/// publication only after it has passed all transactions that are older than that publication.
final class PublicationManager {
    private typealias Keys = PostgresKeys

    /// The progress of the wait for the transactions that are older than the insert publication.
    private enum Barrier {
        /// Transactions with lower IDs may still be running.
        case transaction(Int64)
        /// All these transactions have committed before this LSN.
        case lsn(LSN)
    }

    /// True if the session's stream names the insert publication too.
    private(set) var streamsInserts = false
    /// True once this session has seen that the publication is managed.
    private(set) var isManaged = false

    private let catalog: PostgresCatalog
    private let members: PublicationMembers
    private var barrier: Barrier?
    /// Whether the event trigger exists, or nil until this session has tried to install it.
    private var isGuarded: Bool?
    private let insertOnlyTables: InsertOnlyTables

    private var settings: PostgresSettings { catalog.settings }
    private var connection: PostgresConnection { catalog.connection }
    private var names: PublicationNames { settings.publications }

    /// - Parameter writer: The writer whose tables stop if they cannot be published, or nil outside a task.
    init(_ catalog: PostgresCatalog, writer: EventWriter?) {
        self.catalog = catalog
        members = PublicationMembers(catalog: catalog, writer: writer)
        insertOnlyTables = InsertOnlyTables(catalog: catalog, writer: writer)
    }

    /// Creates the publication unless it exists. Call this method before creating the slot, because pgoutput cannot
    /// decode a change that is older than the publication.
    func createIfMissing() throws {
        let mode = settings[Keys.publicationMode]
        let tables = try catalog.tables()
        let captured = try tables.filter(members.isCaptured)
        guard mode != .filtered || !captured.isEmpty else {
            throw ConnectError(
                .failed, "No table matches the connector's filters.",
                remedy:
                    "Check schema.include.list and table.include.list, whose patterns must match schema.table."
            )
        }
        guard try Publication(names.main, on: connection) == nil else { return }
        let viaRoot = settings[Keys.publishesViaRoot] == true
        switch mode {
        case .disabled:
            throw ConnectError(
                .failed, "The publication \(names.main) does not exist.",
                remedy: "Create the publication, or change publication.autocreate.mode.")
        case .allTables, .noTables:
            let statement =
                "CREATE PUBLICATION \(names.main.quoted)"
                + (mode == .allTables ? " FOR ALL TABLES" : "")
                + (viaRoot ? " WITH (publish_via_partition_root = true)" : "")
            try explainingPrivileges(alternative: statement) {
                try connection.executeScript(statement)
            }
        case .filtered, nil: try createManaged(for: captured, among: tables)
        }
    }

    private func createManaged(
        for captured: [PostgresCatalog.Table], among tables: [PostgresCatalog.Table]
    ) throws {
        // Without the option, the changes of a table whose partitions the filters omit would have no events.
        let partitionRoots = Set(captured.filter { $0.isPartition }.map(\.rootID))
        let needsRoots =
            connection.serverVersion >= 130_000
            && captured.contains { $0.isPartitioned && !partitionRoots.contains($0.rootID) }
        let viaRoot = settings[Keys.publishesViaRoot] ?? needsRoots
        let list = try members.publishable(among: tables, viaRoot: viaRoot)
            .filter(\.hasReplicaIdentity).map { "ONLY " + $0.name.sql }.joined(separator: ", ")
        let alternative =
            "CREATE PUBLICATION \(names.main.quoted)" + (list.isEmpty ? "" : " FOR TABLE \(list)")
        let trigger = PublicationGuard(catalog: catalog)
        let needsTrigger =
            settings[Keys.publicationMode] == nil && (viaRoot || !connection.isFullIdentitySafe)
        let lacksTrigger = try needsTrigger && !trigger.install()
        try explainingPrivileges(alternative: alternative) {
            try catalog.inWriteTransaction {
                let generated = connection.serverVersion >= 180_000
                try create(names.main, viaRoot: viaRoot, withGeneratedColumns: generated)
                try connection.executeScript("DROP PUBLICATION IF EXISTS \(names.inserts.quoted)")
                try create(names.inserts, viaRoot: viaRoot, withGeneratedColumns: generated)
                try members.addAll(
                    to: names.main, viaRoot: viaRoot, scope: lacksTrigger ? .allWithoutRoots : .all)
                try markAsManaged()
                // This failure comes last, because the trigger would not make up for a missing privilege.
                guard lacksTrigger, !connection.isFullIdentitySafe else { return }
                throw ConnectError(
                    .failed,
                    "The user may not create an event trigger. Without the trigger, the publication would make "
                        + "PostgreSQL reject the updates of a table that loses its key or gains a virtual column.",
                    remedy:
                        "To accept that risk, set publication.autocreate.mode=filtered. Otherwise, have a "
                        + "superuser run these statements, and restart the task: \(try trigger.script())"
                )
            }
        }
    }

    /// Determines the stage and the publications of the session's stream.
    ///
    /// - Parameter storedStage: The stage in the latest offset that the worker has stored.
    func prepare(_ position: inout CapturePosition, storedStage: PublicationStage?) throws {
        try createIfMissing()
        guard let main = try Publication(names.main, on: connection) else { return }
        let previous = position.publication.stage
        let isConverting = previous == .preparing || previous == .switching
        if main.isManaged {
            position.publication.stage = isConverting ? .switching : .managed
            streamsInserts = true
        } else if try !wantsToConvert(main, position: position) {
            position.publication.stage = .external
        } else if try !catalog.isStandby() {
            try beginConversion(of: main)
            // Creating a slot waits for all running transactions.
            let isNew = try ReplicationSlot(settings[Keys.slot], catalog: catalog) == nil
            position.publication.stage = isNew || previous == .switching ? .switching : .preparing
            streamsInserts = isNew || (previous == .switching && storedStage == .switching)
        }
        _ = try maintain(&position)
    }

    /// A connector with the default mode converts only the publication that Martlet 0.1.0 has created. The offsets of
    /// that version have no stage.
    private func wantsToConvert(_ main: Publication, position: CapturePosition) throws -> Bool {
        guard main.isAlterable, settings.managesPublication else { return false }
        guard settings[Keys.publicationMode] == nil else { return true }
        let isFromEarlierVersion =
            position.publication.stage == nil && position.commit != nil && position.ownsSlotPosition
        return try main.publishesEverything
            && (isFromEarlierVersion || Publication(names.replacement, on: connection) != nil)
    }

    private func beginConversion(of main: Publication) throws {
        try explainingPrivileges(alternative: nil) {
            try catalog.inWriteTransaction {
                // Two publications of one stream must agree on the generated columns of their common tables.
                if try Publication(names.inserts, on: connection) == nil {
                    try create(
                        names.inserts, viaRoot: main.isViaRoot,
                        withGeneratedColumns: main.publishesGeneratedColumns)
                }
                guard main.isForAllTables else { return }
                if try Publication(names.replacement, on: connection) == nil {
                    try create(
                        names.replacement, viaRoot: main.isViaRoot,
                        withGeneratedColumns: connection.serverVersion >= 180_000)
                }
                try members.addAll(to: names.replacement, viaRoot: main.isViaRoot)
            }
        }
    }

    /// Adapts the publications to the current tables, and advances a conversion. Returns true if it has changed a
    /// publication.
    func maintain(_ position: inout CapturePosition) throws -> Bool {
        guard let stage = position.publication.stage, stage != .external,
            let main = try Publication(names.main, on: connection)
        else { return false }
        isManaged = main.isManaged
        // A user has replaced the managed publication.
        guard isManaged || stage != .managed else { return false }
        let isStandby = try catalog.isStandby()
        // A standby has no stream before PostgreSQL 16.
        guard !isStandby || connection.serverVersion >= 160_000 else { return false }
        let isChanged =
            try settings.managesPublication && !isStandby
            && updatePublications(main, at: stage, position: &position)
        try insertOnlyTables.stopModifiedTables(
            isStandby: isStandby, counts: &position.publication.modificationCounts)
        return isChanged
    }

    private func updatePublications(
        _ main: Publication, at stage: PublicationStage, position: inout CapturePosition
    ) throws -> Bool {
        var isChanged = false
        if !isManaged {
            isChanged = try members.update(
                main.isForAllTables ? names.replacement : names.main, viaRoot: main.isViaRoot,
                scope: main.isForAllTables
                    ? .all : stage == .preparing ? .publishedTables : .additions)
            if stage == .preparing, try hasPassedOlderTransactions(position) {
                position.publication.stage = .switching
            }
            guard streamsInserts, try mayRestrictPublication() else { return isChanged }
            try finishConversion(of: main)
            (isManaged, isChanged) = (true, true)
        }
        catalog.warnings.set("publicationShared", nil)
        let trigger = PublicationGuard(catalog: catalog)
        if isGuarded == nil {
            isGuarded = try trigger.install()
        } else if isGuarded == false, try trigger.isCurrent() != nil {
            isGuarded = true
        }
        if isGuarded == true { try trigger.warn(ifNeededFor: []) }
        let lacksTrigger = isGuarded == false && settings[Keys.publicationMode] == nil
        let scope: PublicationMembers.Scope = lacksTrigger ? .allWithoutRoots : .all
        // A table without a replica identity needs a new copy after each change.
        if settings.copiesTables, connection.isFullIdentitySafe || isGuarded == true {
            try members.setFullIdentities(of: .insertOnly(withPartitions: isGuarded == true))
        }
        if try members.update(names.main, viaRoot: main.isViaRoot, scope: scope) {
            isChanged = true
        }
        if lacksTrigger, connection.isFullIdentitySafe { try members.setFullIdentities(of: .main) }
        return isChanged
    }

    private func hasPassedOlderTransactions(_ position: CapturePosition) throws -> Bool {
        switch barrier {
        case nil:
            let id = try connection.row("SELECT txid_current()", count: 1)[0].integer
            barrier = id.map(Barrier.transaction)
        case .transaction(let id):
            // The query's own commit record makes the WAL reach the returned position.
            let query: SQLStatement = """
                SELECT pg_current_wal_insert_lsn(), txid_current()
                WHERE txid_snapshot_xmin(txid_current_snapshot()) > \(id)
                """
            if let lsn = try connection.rows(query, count: 2).first?[0].lsn { barrier = .lsn(lsn) }
        case .lsn(let lsn): return position.commit ?? .zero >= lsn
        }
        return false
    }

    /// Returns true if no other slot can lose changes when tables leave the main publication. That is known only for an
    /// active slot whose stream names the insert publication too, or does not name the main publication.
    private func mayRestrictPublication() throws -> Bool {
        let query: SQLStatement = """
            SELECT slot_name FROM pg_replication_slots s LEFT JOIN pg_stat_activity a ON pid = active_pid
            WHERE database = current_database() AND plugin = 'pgoutput' AND slot_name <> \(settings[Keys.slot])
                AND NOT coalesce(query LIKE '%publication_names%'
                    AND (strpos(query, \(names.main)) = 0 OR strpos(query, \(names.inserts)) > 0), false)
            ORDER BY 1
            """
        let slots = try connection.rows(query, count: 1).compactMap { $0[0].text }
        let warning =
            "The publication \(names.main) can still make PostgreSQL reject UPDATE and DELETE statements. The "
            + "connector cannot restrict it, because these replication slots may depend on it: "
            + "\(slots.abbreviatedList). Upgrade and start their connectors, or drop the slots."
        catalog.warnings.set("publicationShared", slots.isEmpty ? nil : warning)
        return slots.isEmpty
    }

    private func finishConversion(of main: Publication) throws {
        try catalog.inWriteTransaction {
            if main.isForAllTables {
                // The rename fails if another connector has just replaced the publication.
                try connection.executeScript(
                    "DROP PUBLICATION \(names.main.quoted); "
                        + "ALTER PUBLICATION \(names.replacement.quoted) RENAME TO \(names.main.quoted)"
                )
            }
            for name in [names.main, names.inserts] where connection.serverVersion >= 180_000 {
                try connection.executeScript(
                    "ALTER PUBLICATION \(name.quoted) SET (publish_generated_columns = stored)")
            }
            try markAsManaged()
        }
        catalog.warnings.log.info("publicationConverted", ["publication": names.main])
    }

    private func create(_ name: String, viaRoot: Bool, withGeneratedColumns: Bool) throws {
        let operations = name == names.inserts ? "" : ", update, delete"
        try connection.executeScript(
            "CREATE PUBLICATION \(name.quoted) WITH (publish = 'insert, truncate\(operations)'"
                + (viaRoot ? ", publish_via_partition_root = true" : "")
                + (withGeneratedColumns ? ", publish_generated_columns = stored)" : ")"))
    }

    private func markAsManaged() throws {
        try connection.executeScript(
            "COMMENT ON PUBLICATION \(names.main.quoted) IS '\(Publication.managedComment)'")
    }

    /// - Parameter alternative: The statement with which an administrator can create the publication instead.
    private func explainingPrivileges(alternative: String?, _ body: () throws -> Void) throws {
        let query: SQLStatement = """
            SELECT c.oid, rolname::text, rolsuper FROM pg_class c JOIN pg_roles r ON r.oid = relowner
            WHERE NOT pg_has_role(relowner, 'USAGE')
            """
        let owners = Dictionary(
            try connection.rows(query, count: 3).map {
                ($0[0].objectID, (name: $0[1].text ?? "", isSuperuser: $0[2].isTrue))
            }
        ) { $1 }
        let foreign = try catalog.tables().filter {
            try owners[$0.id] != nil && members.isCaptured($0)
        }
        // A former owner would lose its privileges, unless it is a superuser, whose role must not be granted.
        let transferred = foreign.filter { owners[$0.id]?.isSuperuser == true }
        let roles = Set(foreign.compactMap { owners[$0.id] }.filter { !$0.isSuperuser }.map(\.name))
        let mayCreate = try connection.row(
            "SELECT has_database_privilege(current_database(), 'CREATE')", count: 1)[0].isTrue
        try settings.address.explainingPermissionErrors(in: body) { user in
            let database = settings[Keys.database].quoted
            let grants =
                (mayCreate && !foreign.isEmpty
                    ? [] : ["GRANT CREATE ON DATABASE \(database) TO \(user)"])
                + roles.sorted().map { "GRANT \($0.quoted) TO \(user)" }
                + transferred.map { "ALTER TABLE \($0.name.sql) OWNER TO \(user)" }
            let needs =
                settings[Keys.publicationMode] == .allTables
                ? "publication.autocreate.mode=all_tables needs a superuser."
                : "The user must own the tables, and needs \(grants.joined(separator: "; "))."
            return "\(needs) Alternatively, set publication.autocreate.mode=disabled"
                + (alternative.map { " and have an administrator run \($0)." } ?? ".")
        }
    }
}
