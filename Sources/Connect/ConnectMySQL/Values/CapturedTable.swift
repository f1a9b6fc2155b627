internal import ConnectAPI
internal import ConnectCapture
internal import ConnectDatabase

/// The conversion of the rows of one version of a table.
///
/// A row is first converted into *cells*, which have one value for each column of the definition. The cell of an unused
/// column is null.
final class CapturedTable {
    let definition: TableDefinition
    let events: EventTable
    /// The converter of each column, or nil if neither events nor signals nor snapshots need the column.
    let converters: [ColumnConverter?]
    /// The indexes of the columns by which snapshots order the rows.
    let orderingIndexes: [Int]
    /// The collation of each text column of the key, by column name. The collations are known only if the table is read
    /// for a snapshot.
    let keyCollations: [String: String]
    /// True if the connector emits change events for the table. A signal table is decoded even if it is not captured.
    let isCaptured: Bool
    let isSignalTable: Bool
    /// The table's name in the form `database.table`.
    let qualifiedName: String

    /// True if the cells are exactly the values of the event's row.
    private let usesCellsAsValues: Bool
    /// True if the record key is a unique key that allows NULL, so that several rows can have the same record key.
    private let hasAmbiguousKey: Bool
    /// The substitutions that the user has requested with a setting.
    private let requestedAlterations: [ColumnConverter.Alteration]

    var name: TableName { events.name }

    init(
        _ name: TableName, definition: TableDefinition, environment: TableEnvironment,
        keyCollations: [String: String] = [:]
    ) throws {
        let settings = environment.settings
        (self.definition, qualifiedName) = (definition, name.description)
        isCaptured = try settings.captures(name)
        let isSignalTable = name.description == settings.common.signalTable
        let names = definition.columns.map(\.name)
        // A nullable or floating-point key would stop the table, whereas copies can follow a table without a key.
        let omitsKey =
            settings.common.copiesTables
            && definition.key.compactMap { definition[$0] }.contains {
                $0.isOptional || $0.kind == .float || $0.kind == .double
            }
        let key =
            try settings.common.configuredKey(of: name, among: names)
            ?? (omitsKey ? [] : definition.key)
        let converters = try definition.columns.map { column in
            try isSignalTable || (key + definition.key).contains(column.name)
                || settings.common.includesColumn(
                    column.name, of: name, formerPaths: column.formerPaths)
                ? ColumnConverter(
                    column, settings: settings, characterSets: environment.characterSets,
                    isWidened: settings.common.widenedColumns.contains(
                        column.name, ofType: column.typeName, in: name)) : nil
        }
        let fields = definition.columns.enumerated().compactMap { index, column in
            converters[index].map {
                EventField(
                    index: index, name: column.name, schema: $0.schema, type: SourceType(column),
                    formerPaths: column.formerPaths)
            }
        }
        events = try EventTable(
            name, fields: fields, key: key, sourceSchema: environment.sourceSchema,
            environment: (settings.common, environment.warnings))
        (self.converters, self.isSignalTable) = (converters, isSignalTable)
        self.keyCollations = keyCollations
        let isOrdered = keyCollations.values.allSatisfy(Self.sortsAsItCompares)
        orderingIndexes = isOrdered ? definition.orderingKey.compactMap(names.firstIndex) : []
        usesCellsAsValues =
            events.valueFields.count == names.count
            && events.valueFields.allSatisfy { $0.redaction == nil && $0.schema.kind != .struct }
        requestedAlterations =
            settings.isSet(MySQLKeys.unsignedBigintMode) ? [.year, .unsignedBigint] : [.year]
        let hasAmbiguousKey =
            isCaptured && key == definition.key
            && key.contains { definition[$0]?.isOptional == true }
        self.hasAmbiguousKey = hasAmbiguousKey
        guard hasAmbiguousKey, !settings.common.stopsTables else { return }
        environment.warnings.set(
            "ambiguousKey", about: qualifiedName,
            "Several rows of \(name) can have the same key, because its unique key allows NULL. A "
                + "consumer that applies events by key can lose such rows. Add a primary key, or "
                + "name other columns in message.key.columns."
        )
    }

    /// Returns true if MySQL and MariaDB are known to use the same string order for ORDER BY and for comparison
    /// operators in this collation. The two orders differ in `big5_chinese_ci` and in MariaDB's NO PAD collations, for
    /// example.
    private static func sortsAsItCompares(collation: String) -> Bool {
        let suffixes = [
            "_bin", "_general_ci", "_swedish_ci", "_unicode_ci", "_unicode_520_ci", "_0900_ai_ci",
            "_0900_as_ci", "_0900_as_cs", "_uca1400_ai_ci",
        ]
        return suffixes.contains { collation.hasSuffix($0) } && !collation.hasSuffix("_nopad_bin")
    }

    /// Returns true if the old row of a change is usable without a column. MariaDB 11.8 omits the generated columns of
    /// a deleted row, which a consumer does not need if the record key identifies the row.
    func mayLackOldValue(at index: Int) -> Bool {
        index < definition.columns.count && definition.columns[index].isGenerated
            && definition.columns[index].isOptional && !events.keyFields.isEmpty
            && !events.keyFields.contains { $0.index == index }
    }

    /// Reads one row image of a rows event. The cells of the `missing` columns are null.
    func readCells(from row: inout BinlogCursor, map: TableMap, missing: [Int] = []) throws
        -> [Value]
    {
        let nulls = try row.skip((map.columns.count - missing.count + 7) / 8).lowerBound
        var bit = -1
        var cells = [Value](repeating: .null, count: converters.count)
        for index in map.columns.indices where missing.isEmpty || !missing.contains(index) {
            bit += 1
            guard !row.isSet(bit, inBitmapAt: nulls) else { continue }
            let storage = map.columns[index].storage
            let size = try storage.readValueSize(from: &row)
            guard index < converters.count, let converter = converters[index] else {
                try row.skip(size)
                continue
            }
            let value: Value?
            if map.columns[index].isCompressed, size > 0 {
                var contents = try row.section(size)
                if contents.rest.first == 0 {
                    try contents.skip(1)
                } else {
                    contents = try contents.inflatingRest()
                }
                value = try converter.read(storage, size: contents.remaining, from: &contents)
            } else {
                value = try converter.read(storage, size: size, from: &row)
            }
            cells[index] = try value ?? replaceUnrepresentable(at: index)
            try reportAlteration(by: converter, at: index)
        }
        return cells
    }

    /// Converts a row of a query that selects all columns of the definition.
    func cells(of bytes: [UInt8], ranges: [Range<Int>?], hasBinaryJSON: Bool) throws -> [Value] {
        var cells = [Value](repeating: .null, count: converters.count)
        for index in cells.indices {
            guard let converter = converters[index] else { continue }
            if let range = ranges[index] {
                cells[index] =
                    try converter.value(ofText: bytes[range], hasBinaryJSON: hasBinaryJSON)
                    ?? replaceUnrepresentable(at: index)
                try reportAlteration(by: converter, at: index)
            } else if !converter.schema.isOptional, field(at: index)?.schema.isOptional == false {
                // A custom snapshot query may omit a NOT NULL column.
                try events.makeColumnOptional(index)
            }
        }
        return cells
    }

    func row(of cells: [Value]) throws -> EventRow {
        let key = events.keyFields.map { Self.value(cells[$0.index], of: $0) }
        if hasAmbiguousKey, let index = key.firstIndex(of: .null) {
            _ = try events.stopUnlessTolerated(
                because:
                    "The key column \(name).\(events.keyFields[index].name) is NULL, so several rows can have "
                    + "the same record key.",
                remedy: "Add a primary key, or name other columns in message.key.columns.")
        }
        guard !usesCellsAsValues else { return EventRow(key: key, values: cells) }
        let values = try events.valueFields.map { field in
            try field.redaction?.apply(to: cells[field.index])
                ?? Self.value(cells[field.index], of: field)
        }
        return EventRow(key: key, values: values)
    }

    /// Returns the values that identify a row. Strings are converted to bytes, because Swift treats canonically
    /// equivalent strings as equal even if their bytes differ.
    func identity(of cells: [Value]) -> [Value] {
        orderingIndexes.map { index in
            cells[index].string.map { .bytes(Array($0.utf8)) } ?? cells[index]
        }
    }

    /// Returns a cell as the value of a field. A struct must have the field's schema, which settings may have changed.
    private static func value(_ cell: Value, of field: EventField) -> Value {
        cell.struct.map { .struct(Struct(field.schema, values: $0.values)) } ?? cell
    }

    private func field(at index: Int) -> EventField? {
        events.valueFields.first { $0.index == index }
            ?? events.keyFields.first { $0.index == index }
    }

    @inline(__always)
    private func reportAlteration(by converter: ColumnConverter, at index: Int) throws {
        if let alteration = converter.alteration.take() { try report(alteration, at: index) }
    }

    /// Stops the table because of a value that has only a substitute, unless the settings allow the substitute. A
    /// mask hides the value anyway.
    func report(_ alteration: ColumnConverter.Alteration, at index: Int) throws {
        let isKey = events.keyFields.contains { $0.index == index }
        guard isCaptured, let field = field(at: index),
            isKey || field.redaction?.dependsOnValue != false
        else { return }
        if [.date, .time, .boolean].contains(alteration) { try events.widenIfPossible(field) }
        func cause() -> String {
            "The column \(name).\(field.name) has \(alteration.rawValue), which its events cannot represent."
        }
        if !requestedAlterations.contains(alteration),
            try events.stopUnlessTolerated(because: cause(), remedy: alteration.remedy)
        {
            return
        }
        events.reportLostValue { "\(cause()) \(alteration.remedy)" }
    }

    private func replaceUnrepresentable(at index: Int) throws -> Value {
        guard let field = field(at: index) else { return .null }
        if [.date, .datetime].contains(definition.columns[index].kind) {
            try events.widenIfPossible(field)
        }
        try events.reportUnrepresentable(
            field, "A value is outside the range of the column's schema",
            remedy: "Change the handling mode of the column's type, or exclude the column.")
        if !field.schema.isOptional { try events.makeColumnOptional(index) }
        return .null
    }
}

/// The inputs, apart from a table's definition, that determine the table's events.
struct TableEnvironment {
    let settings: MySQLSettings
    let characterSets: CharacterSets
    let sourceSchema: Schema
    let warnings: TaskWarnings
}

extension SourceType {
    fileprivate init(_ column: ColumnDefinition) {
        self.init(
            name: column.typeName, sizes: [column.length, column.scale].compactMap { $0 },
            charactersMax: column.kind == .char || column.kind == .varchar ? column.length : nil)
    }
}
