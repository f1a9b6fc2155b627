internal import ConnectAPI
internal import ConnectCapture
internal import ConnectDatabase
internal import ConnectVerification
internal import SQLClient

/// An event trigger that adapts the managed publications within the transaction of a DDL statement, even while the
/// connector is stopped. The next UPDATE of a table that has lost its key therefore succeeds, and the first changes of
/// a new table have events. Without the trigger, `PublicationMembers` gives the tables an identity that needs no key.
struct PublicationGuard {
    static let schema = "martlet_capture"
    /// The statements that can create or rename a table, or can drop its key directly or with CASCADE.
    private static let tags = [
        "CREATE TABLE", "CREATE TABLE AS", "SELECT INTO", "ALTER TABLE", "DROP INDEX", "DROP TYPE",
        "DROP DOMAIN", "DROP COLLATION", "DROP FUNCTION", "DROP EXTENSION", "DROP SCHEMA",
    ]

    let catalog: PostgresCatalog

    private var settings: PostgresSettings { catalog.settings }
    private var connection: PostgresConnection { catalog.connection }

    private var name: String {
        let slot = settings[PostgresKeys.slot]
        return "martlet_" + (slot.count <= 55 ? slot : TableCheckTracker.digest(of: slot))
    }

    /// Creates or replaces the trigger of the connector's slot. Returns false if the trigger is missing and the user
    /// may not create it. A trigger for earlier filters still moves the tables that lose their key.
    func install() throws -> Bool {
        let isCurrent = try isCurrent()
        guard isCurrent != true else { return true }
        let script = try script()
        do {
            try catalog.inWriteTransaction { try connection.executeScript(script) }
            return true
        } catch let error as SQLError where !error.isRetriable && error.kind != .cancelled {
            catalog.warnings.log.info("publicationGuardNotInstalled", ["error": error])
            return isCurrent != nil
        }
    }

    /// Returns whether the trigger has the connector's current filters, or nil if the trigger is missing.
    func isCurrent() throws -> Bool? {
        let query: SQLStatement = """
            SELECT prosrc = \(try functionBody()) FROM pg_event_trigger JOIN pg_proc p ON p.oid = evtfoid
            WHERE evtname = \(name) AND evtenabled <> 'D'
            """
        return try connection.rows(query, count: 1).first?[0].isTrue
    }

    /// Shows the trigger's script in the task's status, or removes that warning if `tables` is empty.
    func warn(ifNeededFor tables: [TableName]) throws {
        let warning =
            try tables.isEmpty
            ? nil
            : "These partitioned tables need an event trigger: \(tables.map(\.description).abbreviatedList). "
                + "Have a superuser run these statements:\(settings.copiesTables ? "\n" : " ")\(script())"
        catalog.warnings.set("publicationGuardMissing", warning)
    }

    private var function: String { "\(Self.schema).\(name)()" }

    /// The statement that removes the trigger and its function.
    var removal: String { "DROP FUNCTION IF EXISTS \(function) CASCADE;" }

    /// Returns the statements that install the trigger. They drop the function first, because CREATE OR REPLACE would
    /// keep another user as its owner.
    func script() throws -> String {
        return """
            CREATE SCHEMA IF NOT EXISTS \(Self.schema);
            \(removal)
            CREATE FUNCTION \(function) RETURNS event_trigger LANGUAGE plpgsql SECURITY DEFINER
                SET search_path = pg_catalog, pg_temp AS \(try functionBody().literal);
            CREATE EVENT TRIGGER \(name) ON ddl_command_end
                WHEN TAG IN (\(Self.tags.map(\.literal).joined(separator: ", "))) EXECUTE FUNCTION \(function);
            ALTER EVENT TRIGGER \(name) ENABLE ALWAYS;
            """
    }

    /// The function never fails the application's statement. It adds tables only while the connector's slot exists.
    /// Each change has its own exception block, because an exception undoes its whole block.
    private func functionBody() throws -> String {
        let (main, inserts) = (settings.publications.main, settings.publications.inserts)
        let withoutIdentity = Publication.tablesWithoutIdentitySQL(
            in: main, where: "l.oid IN (SELECT id FROM touched)")
        let handler =
            "EXCEPTION WHEN OTHERS THEN RAISE WARNING 'Martlet could not update its publications: %', SQLERRM;"
        return """
            DECLARE
                change record;
            BEGIN
                FOR change IN
                    WITH RECURSIVE touched(id) AS (
                        SELECT coalesce(pg_partition_root(objid)::oid, objid) FROM pg_event_trigger_ddl_commands()
                            WHERE classid = 'pg_class'::regclass
                        UNION SELECT prrelid FROM pg_publication_rel WHERE TG_TAG LIKE 'DROP %'
                        UNION SELECT inhrelid FROM pg_inherits JOIN touched ON inhparent = id)
                    SELECT format('ONLY %I.%I', nspname, relname) AS name,
                        CASE WHEN c.oid IN (\(withoutIdentity))
                            THEN \(inserts.literal) ELSE \(main.literal) END AS target,
                        ARRAY(SELECT pubname::text FROM pg_publication_rel JOIN pg_publication q ON q.oid = prpubid
                            WHERE prrelid = c.oid AND pubname IN (\(main.literal), \(inserts.literal))) AS listing,
                        CASE WHEN to_jsonb(p) ->> 'pubviaroot' = 'true' THEN NOT relispartition ELSE relkind = 'r' END
                            AND \(try capturedCondition()) AND EXISTS (SELECT FROM pg_replication_slots
                                WHERE slot_name = \(settings[PostgresKeys.slot].literal)) AS is_captured
                    FROM touched JOIN pg_class c ON c.oid = id JOIN pg_namespace n ON n.oid = relnamespace
                    JOIN pg_publication p ON pubname = \(main.literal) AND NOT puballtables
                    WHERE relkind IN ('r', 'p') AND relpersistence = 'p'
                LOOP
                    IF change.target <> ALL (change.listing) AND (change.is_captured OR change.listing <> '{}') THEN
                        BEGIN
                            EXECUTE format('ALTER PUBLICATION %I ADD TABLE %s', change.target, change.name);
                        \(handler) END;
                    END IF;
                    IF array_remove(change.listing, change.target) <> '{}' THEN
                        BEGIN
                            EXECUTE format('ALTER PUBLICATION %I DROP TABLE %s',
                                (array_remove(change.listing, change.target))[1], change.name);
                        \(handler) END;
                    END IF;
                END LOOP;
            \(handler) END
            """
    }

    /// Returns the connector's filters as a SQL condition, or `false` if PostgreSQL rejects one of their patterns.
    private func capturedCondition() throws -> String {
        let table = "nspname || '.' || relname"
        let lists = [
            ("nspname ~*", settings[PostgresKeys.schemasIncluded]),
            ("nspname !~*", settings[PostgresKeys.schemasExcluded]),
            ("\(table) ~*", settings[CaptureKeys.tablesIncluded]),
            ("\(table) !~*", settings[CaptureKeys.tablesExcluded]),
        ]
        let conditions = lists.filter { !$1.isEmpty }.map { test, patterns in
            "\(test) " + "^(?:\(patterns.texts.joined(separator: "|")))$".literal
        }
        do {
            try connection.executeScript(
                "SELECT \(conditions.joined(separator: ", ")) FROM (VALUES ('', '')) v(nspname, relname)"
            )
        } catch {
            guard error.kind == .data else { throw error }
            return "false"
        }
        return (["true"] + conditions).joined(separator: " AND ")
    }
}
