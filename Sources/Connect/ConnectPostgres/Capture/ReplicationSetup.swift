internal import ConnectAPI
internal import ConnectCapture
internal import ConnectDatabase
internal import SQLClient

/// Creates the replication slot, and checks that the slot still has all changes after the offset.
struct ReplicationSetup {
    private typealias Keys = PostgresKeys

    let catalog: PostgresCatalog

    private var settings: PostgresSettings { catalog.settings }
    private var warnings: TaskWarnings { catalog.warnings }
    private var slot: String { settings[Keys.slot] }

    /// Throws if the slot exists and this task cannot use it. Call this method before changing the publication,
    /// because the publication may belong to another connector that is using the slot.
    func checkSlotIsUsable() throws {
        guard let state = try ReplicationSlot(slot, catalog: catalog) else { return }
        try state.checkBelongsToDatabase()
        guard state.plugin == "pgoutput" else {
            throw ConnectError(
                .fatal,
                "The replication slot \(slot) uses the plug-in \(state.plugin), but only pgoutput is supported.",
                remedy:
                    "To convert the slot and keep its position, run martlet connect convert-slot with the "
                    + "connector's configuration file. Then restart the task.")
        }
        guard let process = state.activeProcess else { return }
        throw ConnectError(
            .retriable, "The replication slot \(slot) is in use by the server process \(process).",
            remedy:
                "Stop the other connector or worker that uses the slot, or give each connector its own slot.name."
        )
    }

    /// Checks the slot while the task is streaming from it, and updates the warnings about the slot.
    func checkActiveSlot() throws {
        guard let state = try ReplicationSlot(slot, catalog: catalog), !state.isLost else {
            throw ConnectError(.retriable, "The replication slot \(slot) is no longer available.")
        }
        let risk =
            "The replication slot \(slot) lags by more than max_slot_wal_keep_size, so the next checkpoint may "
            + "remove changes that the connector has not captured. Increase that limit on the server."
        warnings.set("slotAtRisk", state.isAtRisk ? risk : nil)
        let ignored =
            "The setting slot.failover is ignored, because it needs PostgreSQL 17. A failover loses the slot."
        warnings.set(
            "failoverSlotUnsupported",
            settings[Keys.isFailoverSlot] && state.isFailover == nil ? ignored : nil)
    }

    func connectForReplication(cancellation: SQLCancellation) throws -> PostgresConnection {
        try settings.address.explainingPermissionErrors {
            let connection = try PostgresConnection(
                settings.replicationAddress, cancellation: cancellation)
            // Override `wal_sender_timeout`, because a short timeout could expire between two of the task's status
            // updates. PostgreSQL 18 reports a missing publication only with a warning.
            try connection.executeScript(
                connection.sessionSettingsSQL(isLocal: false)
                    + "; SET wal_sender_timeout = '60s'; SET client_min_messages = warning"
            )
            return connection
        } remedy: {
            "Run ALTER ROLE \($0) REPLICATION, or on Amazon RDS, GRANT rds_replication TO \($0)."
        }
    }

    /// Applies `replica.identity.autoset.values` to the captured tables.
    func setReplicaIdentities() throws {
        guard !settings.replicaIdentities.isEmpty else { return }
        for table in try catalog.tables() where !table.isUnlogged {
            let name = table.name.description
            guard try settings.captures(table) || name == settings.signalTable else {
                continue
            }
            let rule = try settings.replicaIdentities.first { try $0.tables.matches(name) }
            if let rule { try setReplicaIdentity(rule.identity, of: table) }
        }
    }

    /// Throws if the publication does not exist yet, and creating it would make PostgreSQL reject the UPDATE and DELETE
    /// statements of a table.
    func checkPublicationKeepsTablesWritable() throws {
        let (name, mode) = (settings[Keys.publication], settings[Keys.publicationMode])
        let query: SQLStatement = "SELECT 1 FROM pg_publication WHERE pubname = \(name)"
        guard mode == .allTables, try catalog.connection.rows(query, count: 1).isEmpty else {
            return
        }
        let keyless = try catalog.tables().filter { table in
            guard !table.hasReplicaIdentity, !table.isPartitioned, !table.isUnlogged else {
                return false
            }
            guard try settings.captures(table) else { return true }
            return try !settings.replicaIdentities.contains {
                try $0.tables.matches(table.name.description)
            }
        }
        guard !keyless.isEmpty else { return }
        throw ConnectError(
            .failed,
            "With the publication \(name), PostgreSQL would reject UPDATE and DELETE statements for these tables, "
                + "because they have no replica identity: "
                + "\(keyless.map(\.name.description).abbreviatedList).",
            remedy:
                "Add primary keys, set REPLICA IDENTITY FULL, or remove publication.autocreate.mode."
        )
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
        let statement = "ALTER TABLE \(table.name.sql) REPLICA IDENTITY \(identity)"
        try settings.address.explainingPermissionErrors {
            try catalog.connection.executeScript(statement)
        } remedy: {
            "Make \($0) the owner of the table. Alternatively, remove replica.identity.autoset.values and "
                + "have the owner run \(statement)."
        }
    }

    /// The point at which a new replication stream starts.
    struct StreamStart {
        /// The name of the snapshot that a new slot exports. It is valid until the connection is used again.
        var exportedSnapshot: String?
        /// The check that the server's WAL is unchanged, or nil if the stream does not start before the offset.
        var replay: WALReplayCheck?
    }

    /// Checks `position` against the server's history and the replication slot, and creates the slot if it does not
    /// exist.
    ///
    /// - Throws: a fatal error if changes after `position` are no longer available.
    func prepareSlot(on replication: PostgresConnection, position: inout CapturePosition) throws
        -> StreamStart
    {
        let history = try TimelineHistory(on: replication)
        let state = try ReplicationSlot(slot, catalog: catalog)
        if state?.isLost == false, state?.confirmed == nil {
            throw ConnectError(
                .retriable, "Another connection is still creating the replication slot \(slot).")
        }
        // With `trust_slot`, accept the slot of a different cluster, because pg_upgrade may have carried the slot over.
        if position.wal?.systemID != history.identity.systemID, position.wal != nil, state != nil,
            settings[Keys.mismatchStrategy] == .trustSlot
        {
            warnings.set(
                "systemChanged",
                "The server's system identifier has changed. The connector continues at the slot's position, "
                    + "because offset.mismatch.strategy is trust_slot. It cannot check whether changes are missing."
            )
            (position.commit, position.partial, position.lastTransaction) = (.zero, nil, nil)
            (position.wal, position.snapshotLSN) = (nil, .zero)
            position.generation += 1
        }
        if let cause = try history.moveToCurrentTimeline(&position)
            ?? lostChangesCause(between: position, and: state)
        {
            try handleLostChanges(cause, &position)
            position.wal = history.identity
        }
        guard let state, !state.isLost, let confirmed = state.confirmed else {
            if state != nil { try catalog.dropSlot() }
            return StreamStart(
                exportedSnapshot: try createSlot(on: replication, position: &position))
        }
        if settings[Keys.isFailoverSlot], state.isFailover == false {
            try replication.executeScript("ALTER_REPLICATION_SLOT \"\(slot)\" (FAILOVER true)")
        }
        let commit = max(position.commit ?? .zero, confirmed)
        // Ignore the stored last transaction if the publication or the options have changed, because the server may
        // then send different transactions for the same WAL.
        let known = position.streamOptions == streamOptions ? position.lastTransaction : nil
        let last = known ?? LastSentTransaction(lsn: commit)
        (position.commit, position.ownsSlotPosition) = (commit, true)
        (position.lastTransaction, position.streamOptions) = (last, streamOptions)
        return StreamStart(replay: WALReplayCheck(offset: commit, last: last, confirmed: confirmed))
    }

    private var streamOptions: String {
        "\(settings[Keys.publication]);\(settings[Keys.streamParameters])"
    }

    /// Returns the reason why the slot cannot deliver all changes after `position`, or nil if the slot can.
    private func lostChangesCause(between position: CapturePosition, and state: ReplicationSlot?)
        throws
        -> String?
    {
        if let state, state.isLost {
            return state.invalidationReason == nil || state.invalidationReason == "wal_removed"
                ? "The server has removed the WAL of the replication slot \(slot)"
                : "The server has invalidated the replication slot \(slot) (\(state.invalidationReason ?? ""))"
        }
        guard let commit = position.commit else { return nil }
        guard let confirmed = state?.confirmed else {
            return "The replication slot \(slot) does not exist"
        }
        let walEnd = try catalog.walPosition()
        if max(commit, position.endOfEvents) > walEnd {
            guard try !catalog.isStandby() else {
                throw ConnectError(
                    .retriable,
                    "The standby has replayed the WAL only up to \(walEnd), and the offset is \(commit).",
                    remedy: "Check the standby's replication if this error persists.")
            }
            return
                "The offset \(commit) is beyond the server's WAL, as after a restore from a backup"
        }
        guard commit != .zero, confirmed > commit else { return nil }
        let cause = "The replication slot \(slot) is at \(confirmed), ahead of the offset \(commit)"
        let strategy = settings[Keys.mismatchStrategy]
        if strategy == .trustOffset || (strategy == nil && position.ownsSlotPosition) {
            return cause
        }
        warnings.set(
            "slotAheadOfOffset",
            "\(cause), and the connector continues there. Debezium may advance an idle slot. "
                + "If anything else has advanced or recreated the slot, the tables need a snapshot."
        )
        return nil
    }

    /// Handles lost changes: resets `position` if the settings allow capture to start again, and otherwise throws.
    func handleLostChanges(_ cause: String, _ position: inout CapturePosition) throws {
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
        let (generation, publication) = (position.generation, position.publication)
        position = CapturePosition()
        (position.generation, position.publication) = (generation + 1, publication)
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
        warnings.log.info("replicationSlotCreated", ["slot": slot, "lsn": start])
        position.commit = start
        (position.lastTransaction, position.streamOptions) = (
            LastSentTransaction(lsn: start), streamOptions
        )
        return row[2].text
    }

    func startStream(on replication: PostgresConnection, from start: LSN, withInserts: Bool) throws
        -> PostgresReplicationStream
    {
        let names = settings.publications
        let list = names.main.quoted + (withInserts ? "," + names.inserts.quoted : "")
        var options = [(name: "proto_version", value: "1"), ("publication_names", list)]
        if replication.serverVersion >= 140_000 { options.append(("messages", "true")) }
        for pair in settings[Keys.streamParameters].split(separator: ";") {
            let name = pair.prefix { $0 != "=" }
            options.append((name: String(name), value: String(pair.dropFirst(name.count + 1))))
        }
        return try PostgresReplicationStream(replication, slot: slot, from: start, options: options)
    }
}
