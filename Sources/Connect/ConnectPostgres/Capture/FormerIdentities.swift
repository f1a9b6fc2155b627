internal import ConnectAPI
internal import ConnectCapture
internal import SQLClient

/// The replica identities that tables had before a connector with `verification.mode=copy` set REPLICA IDENTITY FULL.
///
/// The record is the comment of the insert publication, so it outlasts the connector's offsets. The comment has one
/// word of the form `TABLE_OID:relreplident:INDEX_OID` for each table.
struct FormerIdentities {
    /// An expression for the word of the table `c`.
    static let identitySQL = """
        concat(c.oid, ':', relreplident, ':',
            (SELECT indexrelid FROM pg_index WHERE indrelid = c.oid AND indisreplident))
        """
    /// The attempts to lock one table. Each attempt delays the table's users only briefly.
    private static let attemptsMax = 50

    let catalog: PostgresCatalog

    private var connection: PostgresConnection { catalog.connection }
    private var publication: String { catalog.settings.publications.inserts }

    /// Returns the statement that adds a table's word. It belongs in the transaction that changes the identity.
    func statement(recording word: String) throws -> String {
        let table = word.prefix { $0 != ":" } + ":"
        let words = try words().filter { !$0.hasPrefix(table) } + [word]
        return
            "COMMENT ON PUBLICATION \(publication.quoted) IS \(words.joined(separator: " ").literal)"
    }

    private func words() throws -> [String] {
        let query: SQLStatement =
            "SELECT obj_description(oid, 'pg_publication') FROM pg_publication WHERE pubname = \(publication)"
        let comment = try connection.rows(query, count: 1).first?[0].text ?? ""
        return comment.split(separator: " ").map(String.init)
    }

    /// Restores the identities. The main publication must have been dropped. A table that another publication contains
    /// keeps its identity, because PostgreSQL might otherwise reject the table's updates.
    ///
    /// - Returns: The number of restored tables, and the statement for each table that keeps its identity.
    func restore() throws -> (count: Int, remaining: [String]) {
        let query: SQLStatement = """
            SELECT format('ALTER TABLE ONLY %I.%I REPLICA IDENTITY %s;', nspname, c.relname,
                    CASE WHEN i.oid IS NOT NULL THEN 'USING INDEX ' || quote_ident(i.relname)
                        WHEN split_part(word, ':', 2) = 'n' THEN 'NOTHING' ELSE 'DEFAULT' END),
                EXISTS (SELECT FROM pg_publication_tables t JOIN pg_publication USING (pubname)
                    WHERE (pubupdate OR pubdelete) AND format('%I.%I', schemaname, tablename)::regclass::oid
                        = ANY (ARRAY(SELECT relid::oid FROM pg_partition_ancestors(c.oid)) || c.oid))
            FROM regexp_split_to_table(\(try words().joined(separator: " ")), ' ') word
            JOIN pg_class c ON c.oid::text = split_part(word, ':', 1) JOIN pg_namespace n ON n.oid = c.relnamespace
            LEFT JOIN pg_class i ON i.oid::text = split_part(word, ':', 3)
            WHERE c.relreplident = 'f' ORDER BY 1
            """
        let rows = try connection.rows(query, count: 2)
        let due = rows.filter { !$0[1].isTrue }.compactMap { $0[0].text }
        for statement in due { try run(statement) }
        return (due.count, rows.filter { $0[1].isTrue }.compactMap { $0[0].text })
    }

    private func run(_ statement: String) throws {
        for _ in 0..<Self.attemptsMax {
            do {
                return try catalog.inWriteTransaction {
                    try connection.executeScript("\(PublicationMembers.briefWait); \(statement)")
                }
            } catch let error as SQLError
                where error.sqlState == PostgresCatalog.lockNotAvailableState
            {
                try connection.executeScript("SELECT pg_sleep(0.2)")
            }
        }
        throw ConnectError(
            .failed,
            "The replication slot is gone, but an open transaction blocks this statement: \(statement)",
            remedy: "Repeat the command when that transaction has ended.")
    }
}
