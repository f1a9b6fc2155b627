internal import ConnectAPI
internal import ConnectIceberg
internal import ConnectVerification
internal import ConnectWorker
internal import IcebergFormat

/// The comparison of one table of the database with one snapshot of its Iceberg table.
struct TableVerification {
    /// A column of the table that the copy must have.
    private struct SourceColumn {
        let field: Field
        /// True if the value comes from the event's key. The sink stores the key's value even if the row masks it.
        let isKey: Bool
    }

    /// A column that both sides have, with types that can be compared.
    private struct ColumnPair {
        let source: SourceColumn
        let stored: IcebergField
        let type: ComparedType
    }

    let name: String
    let reader: any ConsistentTableReader
    let copy: SnapshotRows

    func run() throws -> TableReport {
        var report = TableReport(table: name)
        let columns = try Self.columns(in: reader.sampleEvent(of: name))
        var pairs = pairs(of: columns, report: &report)
        guard !pairs.isEmpty else {
            report.problems.append("No column can be compared.")
            return report
        }
        // Without all columns of the key, the remaining columns can only be compared as multisets.
        let hasKey = pairs.count(where: \.source.isKey) == columns.count(where: \.isKey)
        pairs = pairs.filter(\.source.isKey) + pairs.filter { !$0.source.isKey }
        report.rows = try compareRows(
            pairs, keyLength: hasKey ? pairs.count(where: \.source.isKey) : 0)
        if let cause = reader.missingValuesCause(in: name) { report.problems.append(cause) }
        return report
    }

    private static func columns(in event: ConnectRecord) throws -> [SourceColumn] {
        let (key, row) = try parts(of: event)
        let keyFields = key?.schema.fields ?? []
        return keyFields.map { SourceColumn(field: $0, isKey: true) }
            + row.schema.fields.filter { field in !keyFields.contains { $0.hasName(field.name) } }
            .map { SourceColumn(field: $0, isKey: false) }
    }

    private static func parts(of event: ConnectRecord) throws -> (key: Struct?, row: Struct) {
        guard let row = event.value.value.struct?["after"]?.struct else {
            throw ConnectError(.failed, "The table's reader has returned an event without a row.")
        }
        return (event.key.value.struct, row)
    }

    /// Matches the columns by name, and reports each column that has no counterpart.
    private func pairs(of columns: [SourceColumn], report: inout TableReport) -> [ColumnPair] {
        for stored in copy.schema.fields
        where !columns.contains(where: { $0.field.hasName(stored.name) }) {
            report.problems.append("The column \(stored.name) is only in the copy.")
        }
        return columns.compactMap { column in
            let field = column.field
            guard let stored = copy.schema.fields.first(where: { field.hasName($0.name) }) else {
                report.problems.append("The copy lacks the column \(field.name).")
                return nil
            }
            guard let type = ComparedType(source: field.schema, stored: stored.type) else {
                report.problems.append(
                    "The column \(field.name) has the type \(stored.type) in the copy, which does not "
                        + "correspond to \(field.schema).")
                return nil
            }
            return ColumnPair(source: column, stored: stored, type: type)
        }
    }

    /// - Parameter keyLength: The number of leading pairs that form the key, or 0 to compare multisets.
    private func compareRows(_ pairs: [ColumnPair], keyLength: Int) throws -> CopyComparison.Result
    {
        let shown = keyLength == 0 ? pairs[...] : pairs.prefix(keyLength)
        let comparison = CopyComparison(
            columns: pairs.map(\.stored.name), keyPositions: Array(0..<keyLength),
            describeKey: { row in
                let entries = zip(shown, row).map {
                    MapEntry(key: .string($0.stored.name), value: $0.type.readable($1))
                }
                return RowKey(.map(entries))
            }, makeFile: VerificationFiles.makeTemporaryFile)
        return try comparison.compare(
            table: { receive in try readTable(pairs, receive) },
            copy: { receive in
                try copy.forEachRow(columns: pairs.map(\.stored)) { row in
                    try receive(zip(pairs, row).map { $0.type.form(ofStored: $1) })
                }
            })
    }

    private func readTable(_ pairs: [ColumnPair], _ receive: ([Value]) throws -> Void) throws {
        var checkedSchema: Schema?
        try reader.readRows(of: name) { event in
            let (key, row) = try Self.parts(of: event)
            if row.schema !== checkedSchema {
                try checkColumns(of: event, include: pairs)
                checkedSchema = row.schema
            }
            try receive(
                pairs.map { pair in
                    let values = pair.source.isKey ? key?.values ?? [] : row.values
                    return pair.type.form(ofSource: values[pair.source.field.index])
                })
        }
    }

    /// Throws unless the pairs' columns still have their positions and their types.
    private func checkColumns(of event: ConnectRecord, include pairs: [ColumnPair]) throws {
        let current = try Self.columns(in: event)
        for expected in pairs.map(\.source)
        where !current.contains(where: {
            $0.isKey == expected.isKey && $0.field.index == expected.field.index
                && $0.field.hasName(expected.field.name)
                && $0.field.schema.optional() == expected.field.schema.optional()
        }) {
            throw ConnectError(
                .failed, "DDL has changed the table during the verification.",
                remedy: "Repeat the verification.")
        }
    }
}

extension Field {
    /// Compares the bytes, because `String` also merges the different Unicode forms of a text.
    fileprivate func hasName(_ other: String) -> Bool { name.utf8.elementsEqual(other.utf8) }
}
