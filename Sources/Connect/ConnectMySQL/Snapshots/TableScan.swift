internal import ConnectAPI
internal import ConnectCapture
internal import ConnectDatabase
internal import SQLClient

/// The query that reads a table's rows for a snapshot, in the order of the table's key.
final class TableScan {
    private struct RawRow {
        var bytes: [UInt8] = []
        var ranges: [Range<Int>?] = []

        mutating func read(from connection: MariaDBConnection) throws(SQLError) -> Bool {
            try connection.nextRow(into: &bytes, cells: &ranges)
        }
    }

    let table: CapturedTable
    /// The number of rows that `advance` has loaded.
    private(set) var count = 0

    private let connection: MariaDBConnection
    private let hasBinaryJSON: Bool
    /// The indexes of the columns by which the query sorts the rows.
    private let keyIndexes: [Int]
    /// The name, the type and the collation of each column in `keyIndexes`.
    private let keyColumns: [String]
    /// The indexes of the key columns whose text is ambiguous. The query selects their exact values as additional
    /// columns.
    private let exactIndexes: [Int]
    /// Checks that dates, times, integers and decimals keep their values when a row is converted to a change event. For
    /// this check, the query also selects these values as plain numbers, in additional columns at the end of each row.
    ///
    /// This property is set only if the scan compares the table with its topic, and is nil in any other scan.
    private let conversionCheck: ConversionCheck?
    /// The indexes of the columns whose character set has characters without a Unicode equivalent, which the server
    /// converts to question marks. The query ends with one additional column for each, which is 1 if that has happened.
    private let lossyIndexes: [Int]
    private var current = RawRow()
    private var spare = RawRow()

    /// Starts the query that reads the table. If `request.cursor` holds the key of a row in this table, the query
    /// normally begins at that row.
    ///
    /// - Parameter suffix: The end of the query, such as a LIMIT clause.
    /// - Parameter isVerification: True if the scan serves to compare the table with the Kafka topic that holds its
    ///   change events. Such a scan reads the rows in any order and cannot be resumed. It also checks that column
    ///   values stay the same when they are converted to event fields.
    init(
        _ table: CapturedTable, request: SnapshotRequest, suffix: String = "",
        isVerification: Bool = false,
        on connection: MariaDBConnection,
        catalog: MySQLCatalog
    ) throws {
        (self.table, self.connection, hasBinaryJSON) = (table, connection, !catalog.isMariaDB)
        let columns = table.definition.columns
        var (source, provided) = (table.name.sql, columns.map(\.name))
        if let query = try request.customQuery(for: table.name, settings: catalog.settings.common) {
            source = "(\(query)\n) AS configured"
            provided = try connection.start("SELECT * FROM \(sql: source) LIMIT 0").map(\.name)
        }
        let isProvided = columns.map { provided.contains(where: $0.isNamed) }
        let keyIndexes =
            !isVerification && table.orderingIndexes.allSatisfy { isProvided[$0] }
            ? table.orderingIndexes : []
        let exactIndexes = keyIndexes.filter { Self.hasAmbiguousText(columns[$0]) }
        let keyColumns = keyIndexes.map { Self.description(ofKeyColumn: columns[$0], in: table) }
        (self.keyIndexes, self.exactIndexes) = (keyIndexes, exactIndexes)
        self.keyColumns = keyColumns
        let names = columns.map { SQLProduct.mariaDB.quoted($0.name) }
        var list = columns.indices.map { index -> String in
            guard table.converters[index] != nil, isProvided[index] else { return "NULL" }
            // Select a FLOAT as a DOUBLE expression, because the server otherwise rounds the value to six digits.
            return columns[index].kind == .float || columns[index].kind == .double
                ? "\(names[index]) * 1e0" : names[index]
        }
        for index in exactIndexes {
            // Select the index of an ENUM value. The server sorts an ENUM by the indexes of its labels, but would
            // compare the ENUM with a string alphabetically.
            list.append(
                columns[index].kind == .enumeration ? "\(names[index]) + 0" : "HEX(\(names[index]))"
            )
        }
        conversionCheck =
            isVerification
            ? ConversionCheck(table.events) {
                table.converters[$0.index]?.isWidened == true ? nil : columns[$0.index].reference
            } : nil
        list += conversionCheck?.expressions ?? []
        lossyIndexes = columns.indices.filter {
            isProvided[$0] && table.converters[$0]?.mayLoseCharacters == true
        }
        list += lossyIndexes.map { Self.conditionOfLostCharacters(in: names[$0]) }
        var conditions =
            try (request.kind == .incremental ? request.filter(for: table.name) : nil).map {
                ["(\($0)\n)"]
            } ?? []
        let key = keyIndexes.map { names[$0] }
        // Resume at the cursor only if the table's key is unchanged. With another key, the row order differs, so the
        // table is read again from its start.
        if let cursor = request.cursor, cursor.table == table.name, cursor.keyColumns == keyColumns,
            cursor.key.count == key.count, !key.isEmpty
        {
            conditions.append(Self.condition(key, isAtLeast: cursor.key))
        }
        let query =
            "SELECT \(list.joined(separator: ", ")) FROM \(source)"
            + (conditions.isEmpty ? "" : " WHERE " + conditions.joined(separator: " AND "))
            + (key.isEmpty ? "" : " ORDER BY " + key.joined(separator: ", ")) + suffix
        let result = try catalog.requiringSelect(on: table.name) {
            try connection.start(SQLStatement(sql: query))
        }
        guard result.count == list.count else { throw MySQLCatalog.unexpectedResult }
    }

    /// Returns a SQL condition that is true if the key is greater than or equal to `start`. The condition avoids row
    /// constructors, because the servers do not use an index to compare row constructors.
    static func condition(_ key: [String], isAtLeast start: [String]) -> String {
        zip(key, start).reversed().reduce("") { rest, column in
            rest.isEmpty
                ? "\(column.0) >= \(column.1)"
                : "(\(column.0) > \(column.1) OR (\(column.0) = \(column.1) AND \(rest)))"
        }
    }

    private static func conditionOfLostCharacters(in column: String) -> String {
        [column, "CONVERT(\(column) USING utf8mb4)"].map { "CHAR_LENGTH(REPLACE(\($0), '?', ''))" }
            .joined(separator: " <> ")
    }

    /// The size of the current row in bytes.
    var rowSize: Int { current.bytes.count + current.ranges.count }

    /// The cursor at which a new query would begin with the current row. The cursor's key consists of SQL literals.
    var cursor: SnapshotRequest.Cursor {
        SnapshotRequest.Cursor(
            table: table.name, key: keyIndexes.map(literal(at:)), keyColumns: keyColumns)
    }

    /// Loads the next row. After the last row, this method returns false and keeps the current row.
    func advance() throws -> Bool {
        guard try spare.read(from: connection) else { return false }
        swap(&current, &spare)
        count += 1
        return true
    }

    /// Converts the current row.
    func cells() throws -> [Value] {
        for (index, range) in zip(lossyIndexes, current.ranges.suffix(lossyIndexes.count))
        where range.map({ current.bytes[$0].elementsEqual("1".utf8) }) == true {
            try table.report(.character, at: index)
        }
        return try table.cells(
            of: current.bytes, ranges: current.ranges, hasBinaryJSON: hasBinaryJSON)
    }

    /// Converts the current row for a comparison of the table with its topic.
    ///
    /// The query also returns some columns, such as dates and decimals, a second time as plain numbers. This method
    /// compares the converted values with these numbers to detect conversion bugs (see `ConversionCheck`).
    func checkedRow() throws -> EventRow {
        let row = try table.row(of: cells())
        let references = current.ranges.dropFirst(table.converters.count)
        conversionCheck?.compare(
            row, with: references.map { range in range.map { current.bytes[$0].string } })
        return row
    }

    private static func description(ofKeyColumn column: ColumnDefinition, in table: CapturedTable)
        -> String
    {
        let collation = table.keyCollations[column.name] ?? column.characterSet
        let parts: [String] = [column.name, column.typeName, collation ?? ""]
        return (parts + column.labels).joined(separator: ":")
    }

    /// Returns true if the text of a value may not identify the value. The catalog shows some labels of an ENUM as
    /// question marks, and some character sets have several codes for one Unicode character.
    private static func hasAmbiguousText(_ column: ColumnDefinition) -> Bool {
        if column.kind == .enumeration { return true }
        let isText = column.kind == .char || column.kind == .varchar || column.kind == .text
        return isText && column.characterSet?.hasPrefix("utf8") == false
    }

    private func literal(at index: Int) -> String {
        let columns = table.definition.columns
        let exactCell = exactIndexes.firstIndex(of: index).map { columns.count + $0 }
        let column = columns[index]
        let bytes: ArraySlice<UInt8> =
            current.ranges[exactCell ?? index].map { current.bytes[$0] } ?? []
        if column.kind == .enumeration { return bytes.string }
        if exactCell != nil { return "_\(column.characterSet ?? "") x'\(bytes.string)'" }
        if case .integer = column.kind { return bytes.string }
        if [.boolean, .decimal, .year].contains(column.kind) { return bytes.string }
        if [.binary, .varbinary, .blob].contains(column.kind) {
            return "x'\(Array(bytes).hexadecimal)'"
        }
        if column.kind == .bit { return String(bytes.reduce(UInt64(0)) { $0 &<< 8 | UInt64($1) }) }
        return SQLProduct.mariaDB.literal(bytes.string)
    }
}

/// The component that provides snapshots with the current definitions of tables, from the catalog.
final class SnapshotTables {
    let catalog: MySQLCatalog
    private let environment: TableEnvironment
    private let history: SchemaHistory
    private var last: CapturedTable?

    init(catalog: MySQLCatalog, environment: TableEnvironment, history: SchemaHistory) {
        (self.catalog, self.environment, self.history) = (catalog, environment, history)
    }

    /// Returns the tables that a snapshot reads, in the order of their names.
    ///
    /// - Throws: `MissingPrivilege` if a table is in the schema history and has not been read yet, but is no longer
    ///   visible to the user.
    func list(for request: SnapshotRequest) throws -> [MySQLCatalog.Table] {
        let filter = try request.tables(catalog.settings.common)
        func isRead(_ name: TableName) throws -> Bool {
            try catalog.settings.captures(name) && filter.accepts(name.description)
        }
        let visible = try catalog.tables(where: isRead)
        for name in Set(history.schema.tables.keys).subtracting(visible.map(\.name)).sorted()
        where try name >= request.cursor?.table ?? name && isRead(name) {
            // The catalog omits both dropped tables and tables that the user may not see. This query fails only for a
            // table that the user may not see.
            try catalog.countRows(of: name, upTo: 1)
        }
        return visible
    }

    /// Returns a table, or nil if the table no longer exists. A table whose definition is not supported is stopped, and
    /// the result is nil. A verification cannot stop a table, so this method throws instead.
    func table(named name: TableName) throws -> CapturedTable? {
        do { return try readTable(named: name) } catch let error as UndecodableEvent {
            let cause = "The table cannot be read, because \(error.reason)."
            guard let stop = environment.warnings.onTableFailure else {
                throw ConnectError(.failed, cause, remedy: error.remedy)
            }
            stop(name.description, "\(cause) \(error.remedy)")
            return nil
        }
    }

    private func readTable(named name: TableName) throws -> CapturedTable? {
        guard var definition = try catalog.describe(name)?.definition else { return nil }
        guard !definition.isVersioned else { throw UndecodableEvent.versioned(name) }
        // The catalog shows some types under another name, such as TINYINT for BOOLEAN. Use the name from the table's
        // DDL, as the stream does, because that name determines the event schema.
        let aliases = [
            ["BOOL", "TINYINT"], ["BOOLEAN", "TINYINT"], ["JSON", "LONGTEXT"], ["REAL", "DOUBLE"],
        ]
        for (index, column) in definition.columns.enumerated() {
            guard let known = history.schema.tables[name]?[column.name],
                aliases.contains([known.type, column.type])
            else { continue }
            definition.columns[index] = known
        }
        try definition.inheritProtection(
            from: history.schema, table: name, settings: catalog.settings)
        let collations = try keyCollations(of: name, definition: definition)
        if last?.name != name || last?.definition != definition || last?.keyCollations != collations
        {
            last = try CapturedTable(
                name, definition: definition, environment: environment, keyCollations: collations)
        }
        return last
    }

    /// Returns the collation of each text column of a table's key. The collation is empty if the column was dropped.
    private func keyCollations(of name: TableName, definition: TableDefinition) throws
        -> [String: String]
    {
        let columns = definition.orderingKey.filter {
            definition[$0]?.kind == .char || definition[$0]?.kind == .varchar
        }
        guard !columns.isEmpty else { return [:] }
        let query: SQLStatement = """
            SELECT table_name, column_name, collation_name FROM information_schema.COLUMNS
                WHERE table_schema = \(name.schema) AND table_name = \(name.table) AND collation_name IS NOT NULL
            """
        let rows = try catalog.connection.texts(query, count: 3).filter { $0[0] == name.table }
        let pairs = columns.map { column in (column, rows.first { $0[1] == column }?[2] ?? "") }
        return Dictionary(pairs) { $1 }
    }
}
