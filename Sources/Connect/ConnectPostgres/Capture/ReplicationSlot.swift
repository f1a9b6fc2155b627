internal import ConnectAPI
internal import ConnectCapture
internal import SQLClient

/// The state of a replication slot, from the view `pg_replication_slots`.
struct ReplicationSlot {
    let name: String
    let plugin: String
    /// The ID of the server process that is using the slot.
    let activeProcess: String?
    /// The LSN at which the slot's stream starts, or nil while the slot is being created.
    let confirmed: LSN?
    /// True if the server has invalidated the slot, for example by removing its WAL.
    let isLost: Bool
    /// True if the next checkpoint may remove WAL that the slot needs.
    let isAtRisk: Bool
    /// The cause of the invalidation, which PostgreSQL reports from version 17 on.
    let invalidationReason: String?
    /// Whether standbys synchronize the slot, or nil before PostgreSQL 17.
    let isFailover: Bool?
    private let isInDatabase: Bool

    /// Reads the slot's state from the server. Returns nil if the slot does not exist.
    init?(_ name: String, catalog: PostgresCatalog) throws {
        // `to_jsonb` returns null instead of failing for a column that an older PostgreSQL version does not have.
        let query: SQLStatement = """
            SELECT plugin, active_pid, confirmed_flush_lsn, database = current_database(), to_jsonb(s) ->> 'wal_status',
                to_jsonb(s) ->> 'invalidation_reason', to_jsonb(s) ->> 'failover'
            FROM pg_replication_slots s WHERE slot_name = \(name)
            """
        guard let row = try catalog.connection.rows(query, count: 7).first else { return nil }
        (self.name, plugin, activeProcess) = (name, row[0].text ?? "", row[1].text)
        (confirmed, isInDatabase) = (row[2].lsn, row[3].isTrue)
        invalidationReason = row[5].text
        isLost = row[4].text == "lost" || invalidationReason != nil
        isAtRisk = row[4].text == "unreserved"
        isFailover = row[6].text.map { $0 == "true" }
    }

    func checkBelongsToDatabase() throws {
        guard !isInDatabase else { return }
        throw ConnectError(
            .fatal, "The replication slot \(name) belongs to another database or to a standby.",
            remedy: "Set slot.name to a name that no other slot of the server has.")
    }
}

extension PostgresCatalog {
    func dropSlot() throws {
        try connection.execute("SELECT pg_drop_replication_slot(\(settings[PostgresKeys.slot]))")
    }
}
