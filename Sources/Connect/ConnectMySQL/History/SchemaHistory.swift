internal import ConnectAPI
internal import ConnectCapture
internal import ConnectDatabase
internal import SQLClient
internal import TextFormats

/// The definitions of the database tables at the task's binlog position. Each change of a definition is stored as a
/// record in a Kafka topic, in Debezium's format.
///
/// This connector links the records into a chain: each record has a random ID and contains the ID of the previous
/// record. The task's source offset contains the ID of the latest record. At startup, the task applies only the chain
/// that ends at that ID. If an earlier task wrote more records and crashed before it stored its source offset, those
/// records are ignored (docs/design/capture.md).
///
/// If Debezium or a user wrote the source offset, the task selects the records by binlog position instead.
final class SchemaHistory {
    /// A statement and its effects, which become one record.
    struct Entry {
        var database: String
        /// The statement, or nil if the definition comes from the catalog or from a table map.
        var statement: String?
        var effects: StatementEffects
    }

    private static let protectedTablesKey = "protected_tables"

    private(set) var schema = DatabaseSchema()

    private let journal: any TopicJournal
    private let settings: MySQLSettings
    /// The ID of the latest record that was applied to `schema`. The ID 0 means the empty schema.
    private var latestID: Int64? = 0
    /// The text that `storeProtectedTables` has computed for the record with this ID.
    private var protectedTables: (id: Int64?, text: String?)?

    init(journal: any TopicJournal, settings: MySQLSettings) {
        (self.journal, self.settings) = (journal, settings)
    }

    convenience init(_ settings: MySQLSettings, context: any PluginContext) throws(ConnectError) {
        guard let context = context as? any JournalContext else {
            throw ConnectError(.failed, "This worker cannot store a schema history.")
        }
        let prefixes = MySQLKeys.historyClientPrefixes
        self.init(
            journal: try context.openJournal(
                topic: settings.historyTopic,
                readerSettings: settings.historyClientSettings(prefix: prefixes.reader),
                writerSettings: settings.historyClientSettings(prefix: prefixes.writer),
                serversSetting: MySQLKeys.historyServers.name),
            settings: settings)
    }

    /// Rebuilds `schema` up to the record with the given ID. Returns false if a record of that chain is missing from
    /// the topic.
    func recover(upTo id: Int64) throws -> Bool {
        guard id != latestID else { return true }
        var predecessors: [Int64: Int64] = [:]
        try forEachRecord { record in
            if let id = record["martletId"]?.number?.int64 {
                predecessors[id] = record["martletPreviousId"]?.number?.int64
            }
        }
        var (chain, next) = (Set<Int64>(), id)
        while next != 0 {
            guard chain.insert(next).inserted, let previous = predecessors[next] else {
                return false
            }
            next = previous
        }
        (schema, latestID) = (DatabaseSchema(), nil)
        try forEachRecord { record in
            if record["martletId"]?.number?.int64.flatMap({ chain.remove($0) }) != nil {
                apply(record, serverCharacterSet: nil)
            }
        }
        latestID = chain.isEmpty ? id : nil
        return chain.isEmpty
    }

    /// Adds the definitions of the tables with a renamed excluded or masked column to an offset, for the readers that
    /// have no access to the topic.
    func storeProtectedTables(in offset: inout SourceOffset) {
        if protectedTables?.id != latestID || latestID == nil {
            let changes = schema.tables.merging(schema.outdatedTables) { current, _ in current }
                .filter { $1.columns.contains { !$0.formerPaths.isEmpty } }.sorted {
                    $0.key < $1.key
                }
                .map { TableChange(kind: .create, name: $0, definition: $1).json }
            protectedTables = (latestID, changes.isEmpty ? nil : JSONValue.array(changes).text())
        }
        offset[Self.protectedTablesKey] = protectedTables?.text.map(Value.string)
    }

    /// Replaces `schema` with the definitions that `storeProtectedTables` has added to an offset.
    func recoverProtectedTables(from offset: SourceOffset?) throws(ConnectError) {
        let key = Self.protectedTablesKey
        guard let changes = try offset?.json(of: key, named: key)?.array else { return }
        (schema, latestID) = (DatabaseSchema(), nil)
        schema.apply(StatementEffects(tables: changes.compactMap(TableChange.init)))
    }

    /// Returns the schema at a position that Debezium or a user has written, or nil if no record precedes the position.
    func schema(at position: BinlogPosition, serverCharacterSet: String?) throws -> DatabaseSchema?
    {
        (schema, latestID) = (DatabaseSchema(), nil)
        var isFound = false
        try forEachRecord { record in
            guard let recorded = record["position"], try applies(recorded, at: position) else {
                return
            }
            apply(record, serverCharacterSet: serverCharacterSet)
            isFound = true
        }
        return isFound ? schema : nil
    }

    /// Returns the schema after all records of the topic, whichever position they have.
    func latestSchema() throws -> DatabaseSchema {
        let current = schema
        defer { schema = current }
        schema = DatabaseSchema()
        try forEachRecord { apply($0, serverCharacterSet: nil) }
        return schema
    }

    /// Returns the representation of BIGINT UNSIGNED in the connector's earlier events, or nil for a new connector.
    /// The history also stores the mode, because the topics outlast a reset of the offsets. Debezium and version 0.1.0
    /// store no mode, and their default is `long`.
    func unsignedBigintMode(at position: BinlogPosition) throws -> UnsignedBigintMode? {
        if let stored = position.scope.unsignedBigintMode { return stored }
        var mode: UnsignedBigintMode? = position.coordinates == nil ? nil : .long
        try forEachRecord { record in
            mode = record["martletUnsignedBigint"]?.string.flatMap(UnsignedBigintMode.init) ?? .long
        }
        return mode
    }

    /// Replaces the schema with the effects of `entries`, which start a new chain of records.
    func restart(with entries: [Entry], position: inout BinlogPosition) throws {
        let id = try write(entries, after: 0, at: position, isSnapshot: true)
        (schema, latestID, position.historyID) = (DatabaseSchema(), id, id)
        for entry in entries { schema.apply(entry.effects) }
    }

    /// Stores and applies the effects of a statement. `end` is the position after the statement.
    func append(_ entry: Entry, endingAt end: BinlogCoordinates?, position: inout BinlogPosition)
        throws
    {
        var recorded = position
        recorded.coordinates = end ?? position.coordinates
        let id = try write([entry], after: position.historyID ?? 0, at: recorded, isSnapshot: false)
        (latestID, position.historyID) = (id, id)
        schema.apply(entry.effects)
    }

    /// Writes records, and returns the ID of the last record.
    private func write(
        _ entries: [Entry], after previous: Int64, at position: BinlogPosition, isSnapshot: Bool
    ) throws -> Int64 {
        var members = position.debeziumOffset.entries.map {
            JSONValue.Member(
                name: $0.key.string ?? "",
                value: $0.value.integer.map { .integer($0) } ?? $0.value.string.jsonValue)
        }
        if isSnapshot {
            members.append(JSONValue.Member(name: "snapshot", value: .string("INITIAL")))
        }
        var id = previous
        let texts = entries.map { entry in
            let previous = id
            // The IDs are below 2^53, because a user may copy an offset with a JSON tool that stores numbers as
            // doubles.
            id = Int64.random(in: 1..<1 << 53)
            var characterSet: String?
            if case .define(_, let name) = entry.effects.database { characterSet = name }
            return JSONValue(fields: [
                "source": JSONValue(fields: ["server": .string(settings[CaptureKeys.topicPrefix])]),
                "position": .object(members), "ts_ms": .integer(position.time &* 1_000),
                "databaseName": .string(entry.effects.database?.name ?? entry.database),
                "ddl": entry.statement.map(JSONValue.string),
                "tableChanges": .array(entry.effects.tables.map(\.json)),
                "martletId": .integer(id), "martletPreviousId": .integer(previous),
                "martletCharacterSet": characterSet.map(JSONValue.string),
                "martletUnsignedBigint": .string(settings.unsignedBigintMode.rawValue),
            ]).text()
        }
        try journal.append(texts)
        return id
    }

    private func forEachRecord(_ body: (JSONValue) throws -> Void) throws {
        let prefix = settings[CaptureKeys.topicPrefix]
        try journal.read { text in
            let record: JSONValue
            do { record = try JSONValue(parsing: text) } catch {
                throw ConnectError(
                    .fatal, "A record of the schema history \(settings.historyTopic) is \(error).",
                    remedy:
                        "Set \(MySQLKeys.historyTopic.name) to a topic that only this connector uses."
                )
            }
            if record["source"]?["server"]?.string == prefix { try body(record) }
        }
    }

    private func apply(_ record: JSONValue, serverCharacterSet: String?) {
        let changes = record["tableChanges"]?.array?.compactMap(TableChange.init) ?? []
        if let database = record["databaseName"]?.string,
            let name = record["martletCharacterSet"]?.string
        {
            let change = StatementEffects.DatabaseChange.define(name: database, characterSet: name)
            return schema.apply(StatementEffects(tables: changes, database: change))
        }
        guard changes.isEmpty, let statement = record["ddl"]?.string else {
            return schema.apply(StatementEffects(tables: changes))
        }
        // Interpret the DDL, because the record has no table changes. This applies to statements about a database, and
        // to all records of early Debezium versions.
        let session = DDLInterpreter.Session(
            database: record["databaseName"]?.string ?? "",
            serverCharacterSet: serverCharacterSet)
        do {
            schema.apply(try DDLInterpreter.effects(of: statement, on: schema, session: session))
        } catch {
            // The statement cannot be interpreted and may have changed any table, so all definitions become unknown.
            schema.tables = [:]
        }
    }

    /// Returns true if the DDL statement of a schema history record precedes `position` in the binlog.
    private func applies(_ recorded: JSONValue, at position: BinlogPosition) throws -> Bool {
        let recordedGTIDs = recorded["gtids"]?.string.flatMap { GTIDSet($0) }
        if let gtids = try position.gtids?.filter(settings.gtidSources.accepts) {
            guard let earlier = try recordedGTIDs?.filter(settings.gtidSources.accepts) else {
                return true
            }
            // The record of a streamed statement has the GTIDs from before the statement's own transaction. That record
            // therefore applies only if the position has additional GTIDs.
            let isSnapshot = recorded["snapshot"].map { $0 != .bool(false) } ?? false
            return gtids.contains(earlier) && (isSnapshot || !earlier.contains(gtids))
        }
        let coordinates = BinlogCoordinates(
            file: recorded["file"]?.string ?? "", position: recorded["pos"]?.number?.int64 ?? 0)
        return position.coordinates.map { coordinates.baseName != $0.baseName || coordinates <= $0 }
            ?? false
    }
}

extension DatabaseSchema {
    /// Returns the entries that create this schema.
    ///
    /// - Parameter statements: The CREATE TABLE statements that are known, by table.
    func entries(statements: [TableName: String] = [:]) -> [SchemaHistory.Entry] {
        let databases = characterSets.sorted(by: <).map { name, characterSet in
            SchemaHistory.Entry(
                database: name,
                statement:
                    "CREATE DATABASE \(SQLProduct.mariaDB.quoted(name)) CHARSET \(characterSet)",
                effects: StatementEffects(database: .define(name: name, characterSet: characterSet))
            )
        }
        return databases
            + tables.keys.sorted().map { name in
                SchemaHistory.Entry(
                    database: name.schema, statement: statements[name],
                    effects: StatementEffects(tables: [
                        TableChange(kind: .create, name: name, definition: tables[name])
                    ]))
            }
    }
}
