internal import ConnectAPI
internal import ConnectDatabase
internal import SQLClient

/// Creates the publication and the replication slot, and checks that the slot still has all changes after the offset.
struct ReplicationSetup {
    private typealias Keys = PostgresKeys

    let settings: PostgresSettings
    let catalog: PostgresCatalog
    let warnings: TaskWarnings

    private var slot: String { settings[Keys.slot] }
    private var log: PluginLog { warnings.log }

    /// Throws if the slot exists and this task cannot use it. Call this method before changing the publication,
    /// because the publication may belong to another connector that is using the slot.
    func checkSlotIsUsable() throws {
        let query: SQLStatement = """
            SELECT plugin, database = current_database(), active_pid FROM pg_replication_slots WHERE slot_name = \(slot)
            """
        guard let row = try catalog.connection.rows(query, count: 3).first else { return }
        guard row[1].isTrue else {
            throw ConnectError(
                .fatal, "The replication slot \(slot) belongs to another database or to a standby.",
                remedy: "Set slot.name to a name that no other slot of the server has.")
        }
        guard row[0].text == "pgoutput" else {
            throw ConnectError(
                .fatal,
                "The replication slot \(slot) uses the plug-in \(row[0].text ?? ""), but only pgoutput is supported.",
                remedy:
                    "To keep the slot's position, create the publication, wait until Debezium has committed a later "
                    + "change, and stop Debezium. "
                    + "Then run SELECT pg_copy_logical_replication_slot('\(slot)', 'NEW', false, 'pgoutput'), "
                    + "set slot.name=NEW, and drop the old slot.")
        }
        guard let process = row[2].text else { return }
        throw ConnectError(
            .retriable, "The replication slot \(slot) is in use by the server process \(process).",
            remedy:
                "Stop the other connector or worker that uses the slot, or give each connector its own slot.name."
        )
    }

    func connectForReplication(cancellation: SQLCancellation) throws -> PostgresConnection {
        try settings.address.explainingPermissionErrors {
            try PostgresConnection(settings.replicationAddress, cancellation: cancellation)
        } remedy: {
            "Run ALTER ROLE \($0) REPLICATION, or on Amazon RDS, GRANT rds_replication TO \($0)."
        }
    }

    /// Creates or updates the publication. Call this method before creating the slot, because pgoutput fails on a
    /// change that is older than the publication.
    ///
    /// - Parameter isResuming: true if the connector has an offset, so that no initial snapshot follows.
    func preparePublication(isResuming: Bool) throws {
        let (name, mode) = (settings[Keys.publication], settings[Keys.publicationMode])
        let tables = try catalog.tables().filter { !$0.isUnlogged }
        let captured = try tables.filter {
            try settings.captures($0.name) || $0.name.description == settings.signalTable
        }
        for table in captured {
            let rule = try settings.replicaIdentities.first {
                try $0.tables.matches(table.name.description)
            }
            if let rule { try setReplicaIdentity(rule.identity, of: table) }
        }
        let existing = try catalog.connection.rows(
            "SELECT puballtables FROM pg_publication WHERE pubname = \(name)", count: 1
        ).first
        let list = Self.sqlTableList(captured)
        let quoted = SQLProduct.postgres.quoted(name)
        guard mode != .filtered || !captured.isEmpty else {
            throw ConnectError(
                .failed, "No table matches the connector's filters.",
                remedy:
                    "Check schema.include.list and table.include.list, whose patterns must match schema.table."
            )
        }
        if let existing {
            if mode == .filtered, !existing[0].isTrue {
                try update(publication: name, to: captured, isResuming: isResuming)
            }
            return
        }
        guard mode != .disabled else {
            throw ConnectError(
                .failed, "The publication \(name) does not exist.",
                remedy: "Create the publication, or change publication.autocreate.mode.")
        }
        let members =
            mode == .allTables ? " FOR ALL TABLES" : mode == .filtered ? " FOR TABLE \(list)" : ""
        let options =
            settings[Keys.publishesViaRoot] ? " WITH (publish_via_partition_root = true)" : ""
        let statement = "CREATE PUBLICATION \(quoted)\(members)\(options)"
        try settings.address.explainingPermissionErrors {
            try catalog.connection.executeScript(statement)
        } remedy: { user in
            let database = SQLProduct.postgres.quoted(settings[Keys.database])
            let needs =
                mode == .allTables
                ? "publication.autocreate.mode=all_tables needs a superuser."
                : "The user must own the tables, and needs GRANT CREATE ON DATABASE \(database) TO \(user)."
            return
                "\(needs) Alternatively, set publication.autocreate.mode=disabled and have an administrator "
                + "run \(statement)."
        }
    }

    /// Runs DDL that only the owner of the objects may run.
    private func runAsOwner(_ statement: String, of objects: String, alternative: String) throws {
        try settings.address.explainingPermissionErrors {
            try catalog.connection.executeScript(statement)
        } remedy: {
            "Make \($0) the owner of \(objects). Alternatively, \(alternative) and have the owner run \(statement)."
        }
    }

    private static func sqlTableList(_ tables: [PostgresCatalog.Table]) -> String {
        tables.map { "ONLY " + $0.name.sql }.joined(separator: ", ")
    }

    /// Makes a publication contain `tables`. If the database has another pgoutput slot, this method removes no table,
    /// because that slot's connector may use the same publication and would silently miss changes.
    private func update(publication: String, to tables: [PostgresCatalog.Table], isResuming: Bool)
        throws
    {
        let current = try publishedTableIDs(in: publication)
        guard current != Set(tables.map(\.id)) else { return }
        let otherSlots: SQLStatement = """
            SELECT 1 FROM pg_replication_slots
            WHERE database = current_database() AND plugin = 'pgoutput' AND slot_name <> \(slot)
            """
        let mayBeShared = try !catalog.connection.rows(otherSlots, count: 1).isEmpty
        let members = mayBeShared ? tables.filter { !current.contains($0.id) } : tables
        guard !members.isEmpty else { return }
        let quoted = SQLProduct.postgres.quoted(publication)
        try runAsOwner(
            "ALTER PUBLICATION \(quoted) \(mayBeShared ? "ADD" : "SET") TABLE \(Self.sqlTableList(members))",
            of: "the publication and its tables",
            alternative: "set publication.autocreate.mode=disabled")
        let added = members.filter { !current.contains($0.id) && !$0.isPartition }.map(
            \.name.description)
        guard isResuming, !added.isEmpty else { return }
        warnings.set(
            "tablesAddedToPublication",
            "The connector has added these tables to the publication, and has not captured their earlier rows: "
                + "\(PublicationCheck.abbreviatedList(added)). Request a snapshot of these tables "
                + "through signal.data.collection."
        )
    }

    private func publishedTableIDs(in publication: String) throws -> Set<UInt32> {
        let query: SQLStatement = """
            SELECT prrelid FROM pg_publication_rel JOIN pg_publication p ON p.oid = prpubid
            WHERE pubname = \(publication)
            """
        return Set(try catalog.connection.rows(query, count: 1).map { $0[0].objectID })
    }

    /// Sets a table's replica identity unless the table already has it, because ALTER TABLE takes an exclusive lock.
    private func setReplicaIdentity(_ identity: String, of table: PostgresCatalog.Table) throws {
        let query: SQLStatement = """
            SELECT CASE relreplident WHEN 'd' THEN 'DEFAULT' WHEN 'f' THEN 'FULL' WHEN 'n' THEN 'NOTHING' ELSE
                (SELECT 'USING INDEX "' || i.relname || '"' FROM pg_index JOIN pg_class i ON i.oid = indexrelid
                    WHERE indrelid = c.oid AND indisreplident) END
            FROM pg_class c WHERE oid = \(Int64(table.id))
            """
        guard try catalog.connection.row(query, count: 1)[0].text != identity else { return }
        try runAsOwner(
            "ALTER TABLE \(table.name.sql) REPLICA IDENTITY \(identity)", of: "the table",
            alternative: "remove replica.identity.autoset.values")
    }

    /// Checks `position` against the replication slot, and creates the slot if it does not exist.
    ///
    /// - Returns: the name of the snapshot that a new slot exports. The snapshot is valid until `replication` is used
    ///   again.
    /// - Throws: a fatal error if changes after `position` are no longer available.
    func prepareSlot(on replication: PostgresConnection, position: inout CapturePosition) throws
        -> String?
    {
        let query: SQLStatement = """
            SELECT confirmed_flush_lsn, to_jsonb(s) ->> 'wal_status' = 'lost'
            FROM pg_replication_slots s WHERE slot_name = \(slot)
            """
        guard let row = try catalog.connection.rows(query, count: 2).first else {
            if position.commit != nil {
                try handleLostChanges("The replication slot \(slot) does not exist", &position)
            }
            return try createSlot(on: replication, position: &position)
        }
        if row[1].isTrue {
            try handleLostChanges(
                "The server has removed the WAL of the replication slot \(slot)", &position)
            try catalog.connection.execute("SELECT pg_drop_replication_slot(\(slot))")
            return try createSlot(on: replication, position: &position)
        }
        guard let confirmed = row[0].lsn else {
            throw ConnectError(
                .retriable, "Another connection is still creating the replication slot \(slot).")
        }
        if let commit = position.commit {
            try checkStoredOffset(commit, withSlot: confirmed, &position)
        }
        position.commit = max(position.commit ?? .zero, confirmed)
        position.ownsSlotPosition = true
        return nil
    }

    private func checkStoredOffset(
        _ commit: LSN, withSlot confirmed: LSN, _ position: inout CapturePosition
    )
        throws
    {
        if try commit > catalog.walPosition() {
            try handleLostChanges(
                "The offset \(commit) is beyond the server's WAL, as after a restore from a backup",
                &position)
        } else if commit != .zero, confirmed > commit {
            let strategy = settings[Keys.mismatchStrategy]
            if strategy == .trustOffset || (strategy == nil && position.ownsSlotPosition) {
                try handleLostChanges(
                    "The replication slot \(slot) is at \(confirmed), ahead of the offset \(commit)",
                    &position)
            } else {
                log.warn("slotAheadOfOffset", ["slot": confirmed, "offset": commit])
            }
        }
    }

    /// Handles lost changes: resets `position` if the settings allow capture to start again, and otherwise throws.
    private func handleLostChanges(_ cause: String, _ position: inout CapturePosition) throws {
        let mode = settings[Keys.snapshotMode]
        let takesSnapshot = mode == .whenNeeded || mode == .always || position.commit == nil
        guard takesSnapshot || settings[Keys.dropsSlot] else {
            throw ConnectError(
                .fatal, "\(cause), so changes may be missing.",
                remedy:
                    "For a new snapshot, reset the connector's offsets or set snapshot.mode=when_needed."
            )
        }
        warnings.set(
            "changesMayBeMissing",
            "\(cause), so the connector has started again. Its topics lack the missed changes, and a "
                + "snapshot has no events for deleted rows. Check the consumers that keep a copy of the tables."
        )
        position = CapturePosition()
        if takesSnapshot, mode != .noData, mode != .never {
            position.snapshots = [SnapshotRequest(.initial)]
        }
    }

    private func createSlot(on replication: PostgresConnection, position: inout CapturePosition)
        throws -> String?
    {
        let failover = settings[Keys.isFailoverSlot] && replication.serverVersion >= 170_000
        let options = failover ? "(SNAPSHOT 'export', FAILOVER)" : "EXPORT_SNAPSHOT"
        try replication.startScript(
            "CREATE_REPLICATION_SLOT \"\(slot)\" LOGICAL pgoutput \(options)")
        guard let row = try replication.nextRow(), row.count >= 3, let start = row[1].lsn else {
            throw PostgresConnection.unexpectedResult
        }
        log.info("replicationSlotCreated", ["slot": slot, "lsn": start])
        position.commit = start
        return row[2].text
    }

    func startStream(on replication: PostgresConnection, from start: LSN) throws
        -> PostgresReplicationStream
    {
        let publication = SQLProduct.postgres.quoted(settings[Keys.publication])
        var options = [(name: "proto_version", value: "1"), ("publication_names", publication)]
        if replication.serverVersion >= 140_000 { options.append(("messages", "true")) }
        for pair in settings[Keys.streamParameters].split(separator: ";") {
            let name = pair.prefix { $0 != "=" }
            options.append((name: String(name), value: String(pair.dropFirst(name.count + 1))))
        }
        return try PostgresReplicationStream(replication, slot: slot, from: start, options: options)
    }
}
