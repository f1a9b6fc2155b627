internal import ConnectAPI
internal import ConnectCapture
internal import SQLClient

extension NameSettingsCheck {
    /// Checks the names in the settings against the catalog, and updates the task's warnings.
    static func updateWarnings(
        catalog: PostgresCatalog, coverage: PublicationCoverage, renamedColumns: [RenamedColumn]
    ) throws {
        let settings = catalog.settings
        var check = NameSettingsCheck(
            settings.common, tables: coverage.tables.map(\.name),
            captured: coverage.captured.map(\.name))
        check.renamedColumns = renamedColumns
        check.additionalLists = [
            (
                PostgresKeys.replicaIdentities.name, settings.replicaIdentities.map(\.tables),
                coverage.captured.map(\.name.description) + [settings.signalTable]
            )
        ]
        try check.updateWarnings(catalog.warnings) { try capturedColumns(catalog, coverage) }
    }

    private static func capturedColumns(_ catalog: PostgresCatalog, _ coverage: PublicationCoverage)
        throws -> [(table: String, name: String)]
    {
        let tables = Dictionary(coverage.captured.map { ($0.id, $0.name.description) }) { $1 }
        let ids = coverage.captured.map(\.id).arrayLiteral
        let query: SQLStatement = """
            SELECT attrelid, attname FROM pg_attribute
            WHERE attrelid = ANY (\(ids)::oid[]) AND attnum > 0 AND NOT attisdropped
            """
        return try catalog.connection.rows(query, count: 2).map {
            (tables[$0[0].objectID] ?? "", $0[1].text ?? "")
        }
    }
}
