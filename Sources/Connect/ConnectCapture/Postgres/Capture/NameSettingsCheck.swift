internal import ConnectAPI
internal import ConnectDatabase
internal import SQLClient

/// A check of the settings that refer to tables and columns by name. A pattern that matches nothing has no effect, so
/// a mistake in the pattern can expose a secret column, or omit a table from the snapshot.
struct NameSettingsCheck {
    private typealias Keys = PostgresKeys

    let catalog: PostgresCatalog
    let coverage: PublicationCoverage

    private var settings: PostgresSettings { catalog.settings }

    func updateWarnings() throws {
        let problems = try tablePatternProblems() + columnPatternProblems()
        catalog.warnings.set(
            "patternsUnmatched", problems.isEmpty ? nil : problems.joined(separator: " "))
        let shared = Dictionary(grouping: coverage.captured.map(\.name), by: settings.topic(of:))
            .values.filter { $0.count > 1 }.joined().map(\.description).sorted()
        let text =
            "These tables share their topic with another table, because a topic name cannot have some characters of "
            + "their names: \(PublicationCheck.abbreviatedList(shared)). Events of different tables can replace each "
            + "other. Rename the tables, or capture them with separate connectors."
        catalog.warnings.set("tablesShareTopic", shared.isEmpty ? nil : text)
    }

    private func tablePatternProblems() throws -> [String] {
        let captured = coverage.captured.map(\.name.description)
        let lists: [(setting: String, patterns: [NamePatterns], names: [String])] = [
            (
                Keys.tablesExcluded.name, [settings[Keys.tablesExcluded]],
                coverage.tables.map(\.name.description)
            ),
            (Keys.snapshotTables.name, [settings[Keys.snapshotTables]], captured),
            (Keys.keyColumns.name, settings.keyColumns.map(\.tables), captured),
            (
                Keys.replicaIdentities.name, settings.replicaIdentities.map(\.tables),
                captured + [settings.signalTable]
            ),
        ]
        let overrides = settings[Keys.snapshotOverrides].filter {
            !$0.isEmpty && !captured.contains($0)
        }
        return try lists.flatMap { setting, patterns, names in
            let unmatched = try patterns.flatMap { try $0.expressions(matchingNoneOf: names) }
            return Self.problems(unmatched, in: setting, form: "schema.table")
        } + Self.problems(overrides, in: Keys.snapshotOverrides.name, form: "schema.table")
    }

    private func columnPatternProblems() throws -> [String] {
        let lists: [(setting: String, patterns: [NamePatterns])] = [
            (Keys.columnsIncluded.name, [settings[Keys.columnsIncluded]]),
            (Keys.columnsExcluded.name, [settings[Keys.columnsExcluded]]),
            ("column.mask.* or column.truncate.*", settings.redactions.map(\.columns)),
        ]
        guard !settings.keyColumns.isEmpty || !lists.flatMap(\.patterns).allSatisfy(\.isEmpty)
        else { return [] }
        let columns = try capturedColumns()
        let paths = columns.map { "\($0.table).\($0.name)" }
        let problems = try lists.flatMap { setting, patterns in
            let unmatched = try patterns.flatMap { try $0.expressions(matchingNoneOf: paths) }
            return Self.problems(unmatched, in: setting, form: "schema.table.column")
        }
        let unmatched = try settings.keyColumns.flatMap { rule -> [String] in
            let names = try columns.filter { try rule.tables.matches($0.table) }.map(\.name)
            return names.isEmpty ? [] : try rule.columns.expressions(matchingNoneOf: names)
        }
        return problems
            + Self.problems(unmatched, in: Keys.keyColumns.name, form: "a column of its table")
    }

    private func capturedColumns() throws -> [(table: String, name: String)] {
        let tables = Dictionary(coverage.captured.map { ($0.id, $0.name.description) }) { $1 }
        let ids = "{\(coverage.captured.map { String($0.id) }.joined(separator: ","))}"
        let query: SQLStatement = """
            SELECT attrelid, attname FROM pg_attribute
            WHERE attrelid = ANY (\(ids)::oid[]) AND attnum > 0 AND NOT attisdropped
            """
        return try catalog.connection.rows(query, count: 2).map {
            (tables[$0[0].objectID] ?? "", $0[1].text ?? "")
        }
    }

    /// Returns a text about the unmatched entries of a setting, or no text if all entries match.
    private static func problems(_ unmatched: [String], in setting: String, form: String)
        -> [String]
    {
        let text =
            "These entries of \(setting) match nothing, and have no effect: "
            + "\(PublicationCheck.abbreviatedList(unmatched)). An entry must match \(form)."
        return unmatched.isEmpty ? [] : [text]
    }
}
