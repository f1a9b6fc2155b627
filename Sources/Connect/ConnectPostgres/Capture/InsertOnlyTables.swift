internal import ConnectAPI
internal import ConnectCapture
internal import ConnectDatabase
internal import ConnectVerification
internal import SQLClient

/// The monitor of the captured tables that only the insert publication contains. It stops a table whose rows were
/// updated or deleted according to PostgreSQL's statistics, because the stream lacks these changes. With
/// `verification.mode=copy`, it requests a copy of the table instead.
final class InsertOnlyTables {
    private let catalog: PostgresCatalog
    private let writer: EventWriter?
    /// The last observed numbers of modified rows of the other tables, by OID. These modifications do not stop a table
    /// that loses its key later.
    private var baselines: [UInt32: Int64] = [:]
    private var isFirstCheck = true

    private var settings: PostgresSettings { catalog.settings }

    init(catalog: PostgresCatalog, writer: EventWriter?) {
        (self.catalog, self.writer) = (catalog, writer)
    }

    /// - Parameter isStandby: True to stop all these tables, because a standby does not count replayed changes.
    /// - Parameter counts: See `PublicationProgress.modificationCounts`.
    func stopModifiedTables(isStandby: Bool, counts: inout [UInt32: Int64]?) throws {
        // A count that is read before the publications cannot include a change after the table's move.
        let tables = try catalog.tables()
        let names = settings.publications
        let insertOnly = try Publication.members(of: names.inserts, on: catalog.connection)
            .subtracting(Publication.members(of: names.main, on: catalog.connection))
        let trees = Dictionary(grouping: tables, by: \.rootID)
        var (current, others) = ([UInt32: Int64](), [UInt32: Int64]())
        for table in tables {
            let leaves = table.isPartitioned ? trees[table.rootID] ?? [] : [table]
            let count = leaves.reduce(0) { $0 &+ $1.modifiedRows }
            guard insertOnly.contains(table.id) else {
                if count > 0 { others[table.id] = count }
                continue
            }
            if count > 0 { current[table.id] = count }
            let known = counts.map { $0[table.id] ?? baselines[table.id] ?? 0 } ?? count
            if isStandby {
                try stop(
                    table,
                    because: "A standby cannot show whether rows of \(table.name) are modified")
            } else if settings.copiesTables {
                // The statistics lag by some seconds, and a crash resets them, so they prove nothing about the time
                // before this session.
                guard count != known || (isFirstCheck && counts != nil) else { continue }
                writer?.checks.requestRepair(
                    of: table.name.description, for: .deletedRows,
                    because: "Rows of the table may have been updated or deleted")
            } else if count > 0, count != known {
                try stop(table, because: "Rows of \(table.name) were updated or deleted")
            }
        }
        try repairIfStatisticsWereReset(
            tables.filter { insertOnly.contains($0.id) }, earlier: counts, current: &current)
        (counts, baselines, isFirstCheck) = (current, others, false)
    }

    /// Requests the repair of `tables` if the statistics have restarted, as they do after a crash or a failover. They
    /// may have counted a modification since the task last read them.
    private func repairIfStatisticsWereReset(
        _ tables: [PostgresCatalog.Table], earlier: [UInt32: Int64]?, current: inout [UInt32: Int64]
    ) throws {
        guard let checks = writer?.checks, !tables.isEmpty else { return }
        let query: SQLStatement = """
            SELECT (extract(epoch FROM greatest(pg_stat_get_bgwriter_stat_reset_time(), stats_reset)) * 1000)::bigint
            FROM pg_stat_database WHERE datname = current_database()
            """
        let key = PublicationProgress.resetTimeKey
        current[key] = try catalog.connection.row(query, count: 1)[0].integer
        guard let known = earlier?[key], known != current[key] else { return }
        let event =
            "A reset of PostgreSQL's statistics may hide updates of a table without a replica identity"
        for table in tables.map(\.name.description)
        where checks.withState({ $0.tracker.contains(table) }) {
            checks.request(of: table, because: event)
            checks.requestRepair(of: table, for: .precaution, because: event)
        }
    }

    private func stop(_ table: PostgresCatalog.Table, because cause: String) throws {
        guard let writer, !writer.skips(.update) || !writer.skips(.delete),
            table.name.description != settings.signalTable,
            try settings.captures(table)
        else { return }
        let remedy =
            "Add a primary key without virtual columns, or set REPLICA IDENTITY FULL."
            + (settings.managesPublication
                ? "" : " Then move the table to the publication \(settings.publications.main).")
        writer.stop(
            table.name,
            because:
                "\(cause), and PostgreSQL cannot publish such changes, because the table has no "
                + "replica identity that a publication can use.", remedy: remedy)
    }
}
