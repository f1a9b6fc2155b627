internal import ConnectCapture
internal import ConnectDatabase

/// The handler of the statements in the binlog that neither begin nor end a transaction.
struct StatementDecoder {
    /// The place of a statement in the binlog.
    struct Place {
        var source: EventSource
        var end: BinlogCoordinates
        /// True if the GTID source filters exclude the rows of the statement's transaction.
        var ignoresRows: Bool
    }

    let reader: StatementReader
    let writer: BinlogEventWriter
    let history: SchemaHistory
    let tables: TableResolver
    let warnings: TaskWarnings

    private var settings: MySQLSettings { writer.settings }

    /// Writes the events of a statement, applies the statement to the schema history, and returns its effects.
    func decode(_ query: QueryEvent, at place: Place, position: inout BinlogPosition) throws
        -> StatementEffects
    {
        var entry = try reader.read(query, schema: history.schema)
        let effects = entry.effects
        if !place.ignoresRows {
            try checkStatementTargets(of: effects, database: entry.database)
            try warnOfRowsWithoutEvents(effects)
            if let name = effects.truncated, let table = try tables.table(named: name) {
                let source = writer.sourceField(
                    place.source, database: name.schema, table: name.table)
                writer.events.writeTruncation(
                    of: table.events,
                    origin: ChangeOrigin(source: source, transactionID: nil),
                    warnings: warnings)
            }
        }
        entry.effects = try trackedPart(of: effects)
        if !entry.effects.tables.isEmpty || entry.effects.database != nil {
            try writer.writeSchemaChanges(entry, source: place.source)
            try history.append(entry, endingAt: place.end, position: &position)
            tables.invalidate(effects)
        }
        if !place.ignoresRows { try position.scope.record(effects, settings: settings) }
        return effects
    }

    /// Returns the part of `effects` that concerns the tables and databases in the schema history. A table that was
    /// tracked under earlier filters remains tracked, so that the table's definition is current if the filters change
    /// back.
    private func trackedPart(of effects: StatementEffects) throws -> StatementEffects {
        func isTracked(_ name: TableName) throws -> Bool {
            try history.schema.tables[name] != nil || settings.tracks(name)
        }
        var result = StatementEffects()
        for change in effects.tables {
            if try isTracked(change.name) {
                result.tables.append(change)
            } else if let previous = change.previousName, try isTracked(previous) {
                result.tables.append(TableChange(kind: .drop, name: previous))
            }
        }
        if let name = effects.database?.name,
            try history.schema.characterSets[name] != nil || settings.captures(database: name)
        {
            result.database = effects.database
        }
        return result
    }

    /// Throws if a statement that is logged as text instead of rows may have changed a captured table.
    private func checkStatementTargets(of effects: StatementEffects, database: String) throws {
        guard let targets = effects.statementTargets else { return }
        let known = targets.filter { name in
            history.schema.tables[name] != nil || effects.tables.contains { $0.name == name }
        }
        let remedy = "Set binlog_format=ROW in the server and in all sessions."
        if let table = try known.first(where: settings.decodes) {
            throw UndecodableEvent(
                reason: "it is a statement about \(table) that was logged as text instead of rows",
                remedy: remedy)
        }
        // Without a known table, the statement may use a view, a function, or a table whose definition is unknown.
        if known.isEmpty,
            !targets.contains(where: {
                $0.schema != database && settings.isSystemDatabase($0.schema)
            }),
            try targets.contains(where: { try $0.schema != "" && settings.captures($0) })
        {
            throw UndecodableEvent(
                reason:
                    "it is a statement that was logged as text instead of rows, and that may change captured tables",
                remedy: remedy)
        }
        guard !targets.contains(where: { settings.isSystemDatabase($0.schema) }) else { return }
        warnings.set(
            "statementLogged",
            "The binlog has a statement that was logged as text instead of rows. Its target is not a "
                + "captured table, but changes through views, triggers or functions have no events. \(remedy)"
        )
    }

    private func warnOfRowsWithoutEvents(_ effects: StatementEffects)
        throws
    {
        // A renamed table counts as changed, because any events for its rows are in the topic of its former name.
        let changed =
            effects.silentlyChanged + effects.tables.filter { $0.previousName != nil }.map(\.name)
        var dropped = effects.tables.filter { $0.kind == .drop }.map(\.name)
        if case .drop(let database) = effects.database {
            dropped += history.schema.tables.keys.filter { $0.schema == database }.sorted()
        }
        for name in changed where try settings.captures(name) {
            warnings.set(
                "rowsChangedByDDL", about: name.description,
                "DDL has added or removed rows of \(name) without events, for example by dropping a "
                    + "partition or by renaming a table. Run martlet connect verify, or request a "
                    + "snapshot of the table.")
        }
        for name in dropped where try history.schema.tables[name] != nil && settings.captures(name)
        {
            warnings.set(
                "tableDropped", about: name.description,
                "The table \(name) was dropped. Its topic has no delete events for the table's rows."
            )
        }
    }
}
