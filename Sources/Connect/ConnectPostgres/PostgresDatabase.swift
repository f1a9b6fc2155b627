package import ConnectAPI
package import ConnectCapture
internal import ConnectDatabase
internal import SQLClient

/// The requirements of a PostgreSQL connector with the default publications, and the objects that it creates.
package final class PostgresDatabase: CapturedDatabase {
    /// The SQLSTATE for a schema that still has objects.
    private static let dependentObjectsState = "2BP01"

    private let catalog: PostgresCatalog

    private var settings: PostgresSettings { catalog.settings }
    private var connection: PostgresConnection { catalog.connection }
    private var slot: String { settings[PostgresKeys.slot] }
    private var user: String { settings[PostgresKeys.user].quoted }

    /// - Parameter properties: The connector's settings.
    package init(properties: [String: String], cancellation: Interruption) throws {
        let settings = PostgresSettings(try PostgresKeys.definition.parse(properties))
        guard settings.problems.isEmpty else { throw ConnectError(settings.problems) }
        let warnings = TaskWarnings(log: PluginLog { _, _, _ in }, report: { _ in })
        let token = SQLCancellation()
        catalog = try cancellation.runCancellable(token) {
            try PostgresCatalog(settings, warnings: warnings, cancellation: token)
        }
    }

    // MARK: Requirements

    package func unmetRequirements() throws -> [CaptureRequirement] {
        try serverRequirements() + tableRequirements() + triggerRequirements()
    }

    private func serverRequirements() throws -> [CaptureRequirement] {
        let query: SQLStatement = """
            SELECT current_setting('wal_level') = 'logical',
                current_setting('max_wal_senders')::int > 0,
                current_setting('max_replication_slots')::int
                    > (SELECT count(*) FROM pg_replication_slots WHERE slot_name <> \(slot)),
                rolsuper OR rolreplication OR EXISTS (
                    SELECT FROM pg_roles WHERE rolname = 'rds_replication' AND pg_has_role(oid, 'MEMBER')),
                has_database_privilege(current_database(), 'CREATE')
                    OR EXISTS (SELECT FROM pg_publication WHERE pubname = \(settings.publications.main)),
                current_setting('track_counts')::boolean, current_setting('max_replication_slots')::int + 10
            FROM pg_roles WHERE rolname = current_user
            """
        let row = try connection.row(query, count: 7)
        func setting(_ problem: String, _ assignment: String) -> CaptureRequirement {
            CaptureRequirement(
                "\(problem) Restart the server after this statement.",
                remedy: "ALTER SYSTEM SET \(assignment);")
        }
        let all = [
            setting("The server's wal_level is not logical.", "wal_level = logical"),
            setting("The server allows no replication connections.", "max_wal_senders = 10"),
            setting(
                "The server has no free replication slot.",
                "max_replication_slots = \(row[6].integer ?? 10)"),
            CaptureRequirement(
                "The user may not replicate. On Amazon RDS, grant the role rds_replication instead.",
                remedy: "ALTER ROLE \(user) REPLICATION;"),
            CaptureRequirement(
                "The user may not create publications.",
                remedy:
                    "GRANT CREATE ON DATABASE \(settings[PostgresKeys.database].quoted) TO \(user);"
            ),
            setting(
                "The server does not count the updates of tables without a key.",
                "track_counts = on"),
        ]
        return zip(all, row).filter { !$1.isTrue }.map(\.0)
    }

    private func tableRequirements() throws -> [CaptureRequirement] {
        let names = settings.publications
        let query: SQLStatement = """
            SELECT c.oid, has_schema_privilege(relnamespace, 'USAGE'),
                pg_has_role(relowner, 'USAGE') OR EXISTS (
                    SELECT FROM pg_publication_rel JOIN pg_publication p ON p.oid = prpubid
                    WHERE prrelid = c.oid AND pubname IN (\(names.main), \(names.inserts))),
                has_any_column_privilege(c.oid, 'SELECT'), row_security_active(c.oid), relforcerowsecurity,
                rolname, rolsuper
            FROM pg_class c JOIN pg_roles r ON r.oid = relowner WHERE relkind IN ('r', 'p')
            """
        let rows = Dictionary(try connection.rows(query, count: 8).map { ($0[0].objectID, $0) }) {
            $1
        }
        var unmet: [CaptureRequirement] = []
        func add(_ problem: String, _ remedy: String) {
            unmet.append(CaptureRequirement(problem, remedy: remedy, concernsSomeTables: true))
        }
        for table in try publishableTables() {
            guard let row = rows[table.id] else { continue }
            let mayPublish = row[2].isTrue
            if !row[1].isTrue {
                add(
                    "The user may not use some schemas.",
                    "GRANT USAGE ON SCHEMA \(table.name.schema.quoted) TO \(user);")
            }
            if !mayPublish {
                // Membership leaves the table with its owner, but membership in a superuser would grant everything.
                add(
                    "Only the owner of a table, or a member of the owner's role, may publish the table. "
                        + "Both may also change and drop the table. Alternatively, exclude the table.",
                    row[7].isTrue
                        ? "ALTER TABLE \(table.name.sql) OWNER TO \(user);"
                        : "GRANT \((row[6].text ?? "").quoted) TO \(user);")
            } else if !row[3].isTrue {
                add(
                    "The user may not read some tables.",
                    "GRANT SELECT ON \(table.name.sql) TO \(user);")
            }
            if row[4].isTrue, mayPublish || row[5].isTrue {
                add("Row-level security would hide rows.", "ALTER ROLE \(user) BYPASSRLS;")
            }
        }
        return unmet
    }

    private func triggerRequirements() throws -> [CaptureRequirement] {
        let trigger = PublicationGuard(catalog: catalog)
        let hasRoots = try publishableTables().contains {
            $0.isPartitioned && $0.hasReplicaIdentity
        }
        let query: SQLStatement = """
            SELECT EXISTS (SELECT FROM pg_roles WHERE (rolname = current_user AND rolsuper)
                OR (rolname = 'rds_superuser' AND pg_has_role(oid, 'MEMBER')))
            """
        guard hasRoots || !connection.isFullIdentitySafe, try trigger.isCurrent() == nil,
            try !connection.row(query, count: 1)[0].isTrue
        else { return [] }
        let subject = hasRoots ? "Partitioned tables need" : "This version of PostgreSQL needs"
        return [
            CaptureRequirement(
                "\(subject) an event trigger, which only a superuser may create.",
                remedy: try trigger.script(), concernsSomeTables: true)
        ]
    }

    private func publishableTables() throws -> [PostgresCatalog.Table] {
        try PublicationMembers(catalog: catalog, writer: nil).publishable(
            among: catalog.tables(), viaRoot: settings[PostgresKeys.publishesViaRoot] == true)
    }

    package func allTables() throws -> [TableName] { try catalog.tables().map(\.name) }

    package func partitionsOfCapturedTables() throws -> [(partition: TableName, table: TableName)] {
        let roots = Dictionary(try publishableTables().map { ($0.id, $0.name) }) { $1 }
        return try catalog.tables().filter(\.isPartition).compactMap { partition in
            roots[partition.rootID].map { (partition.name, $0) }
        }
    }

    package func columns() throws -> [CapturedColumnDescription] {
        let query: SQLStatement = """
            SELECT attrelid, attname FROM pg_attribute JOIN pg_type t ON t.oid = atttypid
            WHERE attnum > 0 AND typcategory = 'S'
            """
        let texts = Dictionary(grouping: try connection.rows(query, count: 2)) { $0[0].objectID }
        let unlogged = try catalog.tables().filter {
            try $0.isUnlogged && !$0.isPartition && settings.captures($0)
        }
        return try (publishableTables() + unlogged).flatMap { table in
            let definition = try catalog.definition(ofTable: table.id)
            return definition.columns.map(\.column.name).map { name in
                CapturedColumnDescription(
                    table: table.name, name: name,
                    isText: texts[table.id]?.contains { $0[1].text == name } == true,
                    isKey: definition.key.contains(name))
            }
        }
    }

    // MARK: The connector's objects

    package func retainedLogBytes() throws -> Int64? {
        let query: SQLStatement = """
            SELECT greatest(pg_wal_lsn_diff(\("\(try catalog.walPosition())")::pg_lsn, restart_lsn), 0)::bigint
            FROM pg_replication_slots WHERE slot_name = \(slot)
            """
        return try connection.rows(query, count: 1).first?[0].integer
    }

    package func forgetPosition() throws { _ = try dropSlot() }

    /// Returns false if the slot does not exist.
    private func dropSlot() throws -> Bool {
        guard let state = try ReplicationSlot(slot, catalog: catalog) else { return false }
        try state.checkBelongsToDatabase()
        if let process = state.activeProcess {
            throw ConnectError(
                .retriable,
                "The replication slot \(slot) is in use by the server process \(process).",
                remedy: "Stop the program that reads the slot.")
        }
        try catalog.dropSlot()
        return true
    }

    package func removeObjects() throws -> [String] {
        var removed = try dropSlot() ? ["Removed the replication slot \(slot)."] : []
        func drop(publication name: String) throws {
            guard try Publication(name, on: connection) != nil else { return }
            try connection.executeScript("DROP PUBLICATION \(name.quoted)")
            removed.append("Removed the publication \(name).")
        }
        try drop(publication: settings.publications.main)
        let (count, remaining) = try FormerIdentities(catalog: catalog).restore()
        if count > 0 {
            removed.append(
                "Removed REPLICA IDENTITY FULL from \(count) \(count == 1 ? "table" : "tables").")
        }
        if !remaining.isEmpty {
            removed.append(
                "Some tables keep REPLICA IDENTITY FULL, because another publication may need it. When no "
                    + "publication does, run: \(remaining.joined(separator: " "))")
        }
        try drop(publication: settings.publications.inserts)
        let trigger = PublicationGuard(catalog: catalog)
        guard try trigger.isCurrent() != nil else { return removed }
        try settings.address.explainingPermissionErrors {
            try connection.executeScript(trigger.removal)
        } remedy: { _ in
            "The slot and the publications are gone. To remove the event trigger too, have a superuser run "
                + trigger.removal
        }
        do {
            try connection.executeScript("DROP SCHEMA \(PublicationGuard.schema)")
        } catch {
            // The schema stays if it has the triggers of other connectors.
            guard error.sqlState == Self.dependentObjectsState else { throw error }
        }
        return removed + ["Removed the event trigger."]
    }
}
