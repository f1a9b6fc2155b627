internal import ConnectAPI
internal import ConnectDatabase
internal import SQLClient

/// A check that the publication contains every table that the connector's filters select. PostgreSQL reports no error
/// for an unpublished table, and silently omits its changes from the replication stream.
struct PublicationCheck {
    private static let namesMax = 10

    let settings: PostgresSettings
    let catalog: PostgresCatalog
    let warnings: TaskWarnings

    /// Compares the filters with the catalog, and updates the warnings in the task's status.
    func updateWarnings() throws {
        let tables = try catalog.tables()
        let captured = try tables.filter { try settings.captures($0.name) }
        let unmatched = try settings[PostgresKeys.tablesIncluded].texts(
            matchingNoneOf: captured.map(\.name.description))
        if captured.isEmpty {
            warnings.set(
                "noTableCaptured",
                "No table of the database \(settings[PostgresKeys.database]) matches the filters, so the connector "
                    + "captures nothing. Check schema.include.list and table.include.list, whose patterns must "
                    + "match schema.table.")
        } else {
            setWarning("noTableCaptured", names: unmatched) {
                "These patterns of table.include.list match no captured table: \($0). A pattern must match "
                    + "schema.table. Check whether the table has been renamed or dropped."
            }
        }
        guard settings[PostgresKeys.snapshotMode] != .initialOnly else { return }
        let publication = settings[PostgresKeys.publication]
        let published = try catalog.publishedTables(publication)
        setWarning(
            "tablesNotPublished", names: Self.tableNames(of: captured, missingFrom: published)
        ) {
            "The changes of these tables are not captured, because the publication \(publication) lacks them: "
                + "\($0). Add the tables with ALTER PUBLICATION, and request a snapshot of the tables. "
                + "For a partitioned table, "
                + "include its partitions in the filters, or set publish_via_partition_root on the publication."
        }
        let query: SQLStatement =
            "SELECT 1 FROM pg_publication WHERE pubname = \(publication) AND (pubupdate OR pubdelete)"
        let needsIdentity = try !catalog.connection.rows(query, count: 1).isEmpty
        let keyless = tables.filter {
            needsIdentity && !$0.hasReplicaIdentity && !$0.isPartitioned
                && published.contains($0.name)
        }
        setWarning("publishedTableHasNoReplicaIdentity", names: keyless.map(\.name.description)) {
            "PostgreSQL rejects UPDATE and DELETE statements for these tables, because they are published and "
                + "have no replica identity: \($0). Add a primary key, or set REPLICA IDENTITY FULL."
        }
    }

    /// Joins names for a user-facing message. The result includes at most `namesMax` names.
    static func abbreviatedList(_ names: [String]) -> String {
        names.prefix(namesMax).joined(separator: ", ")
            + (names.count > namesMax ? " and \(names.count - namesMax) more" : "")
    }

    private func setWarning(_ event: String, names: [String], text: (_ list: String) -> String) {
        warnings.set(event, names.isEmpty ? nil : text(Self.abbreviatedList(names)))
    }

    /// Returns the unpublished tables. A partitioned table may be published either as its root or as its partitions.
    private static func tableNames(
        of captured: [PostgresCatalog.Table], missingFrom published: Set<TableName>
    ) -> [String] {
        let streamed = captured.filter { published.contains($0.name) }
        let viaRoot = Set(streamed.filter(\.isPartitioned).map(\.rootID))
        let viaPartitions = Set(streamed.filter(\.isPartition).map(\.rootID))
        return captured.filter {
            !published.contains($0.name) && !($0.isPartition && viaRoot.contains($0.rootID))
                && !($0.isPartitioned && viaPartitions.contains($0.rootID))
        }.map(\.name.description)
    }
}
