internal import ConnectCapture
internal import ConnectDatabase
internal import ConnectVerification
internal import SQLClient

/// A query that computes a fingerprint of each table. The connector detects DDL statements by watching the
/// fingerprints, because PostgreSQL's replication stream does not report DDL (docs/design/capture.md).
///
/// A fingerprint has four parts:
///
/// - `definition` changes when the table or one of its partitions is altered, even if the change is later reverted. It
///   contains the versions (`xmin`) of the table's rows in the system catalogs. A rename shows in the `pg_type` row.
///   The version of the `pg_class` row is left out, because harmless statements such as `GRANT` change it too.
/// - `logging` changes when the stream may have omitted row changes. It contains the table's OID, and the versions of
///   the catalog rows that add the table to the publication. It misses a table that is renamed and then renamed back,
///   so `ChangeDecoder` handles that case.
/// - `storage` changes when the table was unlogged for a while. It is the OID of the table's TOAST table. `SET
///   UNLOGGED` and `SET LOGGED` change this OID, but `TRUNCATE`, `VACUUM FULL` and `CLUSTER` do not. This part is
///   absent if the publication lists the table by name, because such a table cannot become unlogged.
/// - `structure` shows whether the statements that changed `definition` have also changed rows.
///
/// `definition` covers one more case. A transaction writes to a table, and the table is added to the publication while
/// that transaction is still open. The stream omits these writes. When the transaction ends, `definition` changes,
/// which makes the connector compare the table with its Kafka topic again.
struct TableFingerprints {
    private struct Versions {
        /// The row versions (`xmin`) of the system catalog rows that define the table.
        let definition: String
        /// The row versions (`xmin`) of the system catalog rows that make the table part of the publication.
        let publication: String
        /// The number of the table's rows that have been inserted, updated or deleted, according to PostgreSQL's
        /// statistics.
        let writes: String
        /// The OID of the table's TOAST table, which the connector uses to detect missed changes.
        ///
        /// A table produces no change events while it is unlogged. `ALTER TABLE ... SET UNLOGGED` creates a new TOAST
        /// table, so a changed OID shows that the table may have been unlogged for a while.
        ///
        /// The value is nil if the table has no TOAST table. It is also nil if the publication lists the table by name,
        /// because PostgreSQL does not let such a table become unlogged.
        let toastTable: String?
        /// The versions of the rows that attach a partition. They change if the partition was detached for a while.
        let attachment: String
        let structure: TableStructure
    }

    let catalog: PostgresCatalog
    let coverage: PublicationCoverage
    let isManaged: Bool

    private var settings: PostgresSettings { catalog.settings }

    /// Returns each captured table whose change events go to a Kafka topic, together with the table's fingerprint. A
    /// changed fingerprint reveals DDL.
    func read() throws -> [(
        table: PostgresCatalog.Table, fingerprint: TableCheckTracker.Fingerprint
    )] {
        let versions = try readVersions()
        let trees = Dictionary(grouping: coverage.tables, by: \.rootID)
        // `usesFilters` is true if the connector's settings determine which tables are captured. That is the case if
        // the settings contain a list of tables, or if the connector manages the publication. Otherwise the user
        // chooses the tables by adding them to the PostgreSQL publication.
        let usesFilters =
            !settings[CaptureKeys.tablesIncluded].isEmpty
            || settings[PostgresKeys.publicationMode] == .filtered
            || (isManaged && settings.managesPublication)
        return try catalog.tablesWithEvents(among: coverage.tables)
            .filter { usesFilters || coverage.isStreamed($0) || $0.isUnlogged }
            .map { table in
                let members = table.isPartitioned ? trees[table.rootID] ?? [] : [table]
                let definition = members.map { versions[$0.id]?.definition ?? "" }
                // Some tables or partitions may be missing from the replication stream, so the connector receives no
                // events for their writes. Add their write counts from PostgreSQL's statistics to the fingerprint. A
                // write then changes the fingerprint, which makes the connector compare the table with its topic again.
                let omitted = members.filter { !coverage.isStreamed($0) }.map {
                    versions[$0.id]?.writes ?? ""
                }
                let logging = [String(table.id), versions[table.id]?.publication ?? ""] + omitted
                return (
                    table,
                    TableCheckTracker.Fingerprint(
                        definition: definition.joined(separator: " "),
                        logging: logging.joined(separator: " "),
                        storage: versions[table.id]?.toastTable,
                        structure: structure(of: table, members: members, versions: versions))
                )
            }
    }

    /// Adds the partitions to the structure of a table. The stream omits the TRUNCATE of a partition that it publishes
    /// under the root's name, and the changes of a detached partition. A partition with another file or attachment
    /// therefore counts as a removed partition.
    private func structure(
        of table: PostgresCatalog.Table, members: [PostgresCatalog.Table],
        versions: [UInt32: Versions]
    ) -> TableStructure? {
        guard var structure = versions[table.id]?.structure else { return nil }
        guard table.isPartitioned else { return structure }
        for id in members.filter({ !$0.isPartitioned }).map(\.id).sorted() {
            structure.keyAndPartitions.append(
                "\(id):\(versions[id]?.structure.file ?? ""):\(versions[id]?.attachment ?? "")")
        }
        return structure
    }

    /// The expressions for the structure of the table `c`. A partitioned table has no rows, and therefore records no
    /// value for the rows that lack a new column.
    private static let structureSQL = """
        (SELECT string_agg(concat((atthasmissing OR atthasdef AND c.relkind = 'p')::int,
                encode(convert_to(attname, 'UTF8'), 'hex'), ':', atttypid, ':', \(typeVersionsSQL)),
            ' ' ORDER BY attnum) FROM pg_attribute WHERE attrelid = c.oid AND attnum > 0),
        (SELECT (indkey::int2[])[0:indnkeyatts - 1]::text FROM pg_index
            WHERE indrelid = c.oid AND indisunique AND indisvalid AND indpred IS NULL AND indexprs IS NULL
            ORDER BY indisprimary DESC, indisreplident DESC, indexrelid LIMIT 1),
        (SELECT sum(xmin::text::bigint)::text FROM pg_attribute WHERE attrelid = c.oid AND attnum > 0),
        c.relfilenode::text
        """
    /// The versions of the enum labels and of the composite types' attributes in a column's type, at any depth. A
    /// change of either changes the text of the column's values without a change event.
    private static let typeVersionsSQL = """
        CASE WHEN atttypid >= 16384 THEN (WITH RECURSIVE parts(id) AS (SELECT atttypid UNION
                SELECT part FROM parts JOIN pg_type t ON t.oid = id,
                    unnest(ARRAY[typelem, typbasetype]
                        || ARRAY(SELECT m.atttypid FROM pg_attribute m WHERE m.attrelid = typrelid)
                        || ARRAY(SELECT rngsubtype FROM pg_range WHERE rngtypid = id)) part
                WHERE part >= 16384)
            SELECT sum(version::text::bigint) FROM parts JOIN pg_type t ON t.oid = id,
                LATERAL (SELECT e.xmin FROM pg_enum e WHERE enumtypid = id
                    UNION ALL SELECT m.xmin FROM pg_attribute m WHERE m.attrelid = typrelid) v(version)) END
        """

    /// Converts the values of `structureSQL`.
    private static func structure(from values: [String]) -> TableStructure {
        var structure = TableStructure()
        structure.columns = values[0].split(separator: " ").map {
            TableStructure.Column(identity: String($0.dropFirst()), fillsRows: $0.first == "1")
        }
        // A dropped column has the type OID 0.
        structure.hasDroppedColumn = values[0].contains(":0:")
        structure.keyAndPartitions = [values[1]]
        (structure.columnVersions, structure.file) = (values[2], values[3])
        return structure
    }

    /// Reads values that change when a DDL statement alters a table, such as the row versions (`xmin`) of the table's
    /// rows in the system catalogs. The result is keyed by table OID.
    private func readVersions() throws -> [UInt32: Versions] {
        let hasFilters = catalog.connection.serverVersion >= 150_000
        // A row of the `pg_depend` catalog links a table to its schema. Include the version (`xmin`) of that row in the
        // fingerprint. The version changes when the table moves out of a published schema, and does not return to its
        // old value when the table moves back.
        let schemas = """
            (SELECT string_agg(concat(n.xmin, ':', d.xmin), ',' ORDER BY n.oid, objid)
                FROM pg_publication_namespace n JOIN pg_depend d ON refobjid = pnnspid
                WHERE pnpubid = p.oid AND refclassid = 'pg_namespace'::regclass
                    AND classid = 'pg_class'::regclass AND objid = ANY (lineage))
            """
        let schemaVersions = """
            UNION ALL SELECT n.xmin FROM pg_publication_namespace n WHERE pnpubid = p.oid
            """
        let query: SQLStatement = """
            WITH locks AS (SELECT * FROM pg_locks WHERE granted), writers AS (
                SELECT t.relation, x.transactionid FROM locks t JOIN locks x USING (virtualtransaction)
                WHERE t.mode = 'RowExclusiveLock' AND x.locktype = 'transactionid' AND x.mode = 'ExclusiveLock'
                    AND t.database = (SELECT oid FROM pg_database WHERE datname = current_database()))
            SELECT c.oid, concat_ws('/', c.oid, c.relfilenode, c.relpersistence, c.relreplident,
                    (SELECT xmin FROM pg_type WHERE oid = c.reltype),
                    (SELECT xmin FROM pg_namespace WHERE oid = c.relnamespace),
                    (SELECT string_agg(concat(a.xmin, ':', \(sql: Self.typeVersionsSQL)),
                        ',' ORDER BY attnum) FROM pg_attribute a WHERE attrelid = c.oid AND attnum > 0),
                    (SELECT string_agg(concat(indexrelid, indisprimary, indisreplident, indisvalid), ','
                        ORDER BY indexrelid) FROM pg_index WHERE indrelid = c.oid AND indisunique),
                    attachment,
                    (SELECT 'writer' FROM writers w WHERE w.relation = c.oid AND EXISTS (
                        SELECT FROM (SELECT p.xmin \(sql: hasFilters ? schemaVersions : "")
                            UNION ALL SELECT r.xmin FROM pg_publication_rel r
                                WHERE prpubid = p.oid AND prrelid = ANY (lineage)) published(id)
                        WHERE age(published.id) >= 0 AND age(published.id) < age(w.transactionid)) LIMIT 1)),
                concat_ws('/', p.xmin, \(sql: hasFilters ? schemas : "''"),
                    (SELECT string_agg(r.xmin::text, ',' ORDER BY r.oid) FROM pg_publication_rel r
                        WHERE prpubid = p.oid AND prrelid = ANY (lineage))),
                (pg_stat_get_tuples_inserted(c.oid) + pg_stat_get_tuples_updated(c.oid)
                    + pg_stat_get_tuples_deleted(c.oid))::text,
                (SELECT c.reltoastrelid::text WHERE c.relkind = 'r' AND c.reltoastrelid <> 0
                    AND NOT EXISTS (SELECT FROM pg_publication_rel WHERE prpubid = p.oid AND prrelid = c.oid)),
                attachment, \(sql: Self.structureSQL)
            FROM pg_class c LEFT JOIN pg_publication p ON pubname = \(settings[PostgresKeys.publication]),
                LATERAL (SELECT ARRAY(SELECT relid::oid FROM pg_partition_ancestors(c.oid)) || c.oid) l(lineage),
                LATERAL (SELECT string_agg(i.xmin::text, ',' ORDER BY inhrelid) FROM pg_inherits i
                    WHERE inhrelid = ANY (lineage)) i(attachment)
            WHERE c.relkind IN ('r', 'p') AND c.oid >= 16384 AND c.relpersistence <> 't'
            """
        let rows = try catalog.connection.rows(query, count: 10).map { row in
            let versions = Versions(
                definition: row[1].text ?? "", publication: row[2].text ?? "",
                writes: row[3].text ?? "", toastTable: row[4].text, attachment: row[5].text ?? "",
                structure: Self.structure(from: row[6...].map { $0.text ?? "" }))
            return (row[0].objectID, versions)
        }
        return Dictionary(rows) { first, _ in first }
    }
}
