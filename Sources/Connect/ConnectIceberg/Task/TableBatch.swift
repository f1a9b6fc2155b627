internal import ConnectAPI
internal import IcebergCore
internal import IcebergFormat
internal import IcebergRecords
internal import Parquet

/// The rows and the deletes for one table that a task has not committed yet, and the files that hold them.
///
/// The data files of complete rows are written once. Everything that depends on the parent snapshot is written again
/// for each commit attempt.
final class TableBatch {
    /// The memory at which rows that were completed from the table are written.
    private static let completedBytesMax = 16 << 20

    /// The wall-clock time of the first record.
    let startTime: Int64
    /// The uptime at which the batch is committed.
    let deadline: Duration
    private(set) var recordCount: Int64 = 0
    private(set) var keyedChanges: KeyedChanges?
    private(set) var keylessChanges: KeylessChanges?
    private let shape: TableShape
    private var rows: PartitionedRows
    private var isTruncated = false
    private var dataFiles: [DataFile] = []
    private var finder: RowFinder?
    /// The positions in `KeyedChanges.incompleteRows` of the rows that an earlier attempt has reported as bad.
    private var reportedRows: Set<Int> = []

    init(shape: TableShape, startTime: Int64, deadline: Duration) throws(ConnectError) {
        (self.shape, self.startTime, self.deadline) = (shape, startTime, deadline)
        rows = try shape.makeRows(keyFieldIDs: [])
    }

    var memorySize: Int {
        rows.memorySize + (keyedChanges?.memorySize ?? 0) + (keylessChanges?.memorySize ?? 0)
    }

    // MARK: Records

    func append(_ row: [ParquetValue]) throws(ConnectError) {
        try rows.add(row)
        recordCount += 1
    }

    /// Sets the key of the following upserts and deletes. The batch must have no key yet.
    ///
    /// - Parameter hasPlaceholders: True if an upsert may have unchanged columns.
    func setKey(_ columns: KeyColumns, hasPlaceholders: Bool) throws(ConnectError) {
        rows = try shape.makeRows(keyFieldIDs: columns.fields.map(\.id))
        keyedChanges = KeyedChanges(
            columns: columns, isTruncated: isTruncated, allowsIncompleteRows: hasPlaceholders)
    }

    func upsert(_ upsert: Conversion.Upsert, of record: SinkRecord, isSuperseded: Bool)
        throws(ConnectError)
    {
        guard let columns = keyedChanges?.columns else {
            preconditionFailure("The key must be set.")
        }
        let key = columns.key(values: upsert.key.values)
        let row = UpsertedRow(
            upsert.row, missingColumns: upsert.unchangedColumns,
            sourceKey: upsert.previousKey.map { columns.key(values: $0.values) } ?? key,
            record: record,
            isSuperseded: isSuperseded)
        try keyedChanges?.upsert(row, key: key, into: rows)
        recordCount += 1
    }

    func delete(_ key: RowKeyValues) {
        keyedChanges?.delete(key.values)
        recordCount += 1
    }

    /// Deletes one copy of `old` from a table without a key, and adds one copy of `new`.
    func replace(_ old: [ParquetValue]?, by new: [ParquetValue]?) throws {
        if keylessChanges == nil {
            let ids = shape.schema.fields.filter(\.type.isPrimitive).map(\.id)
            keylessChanges = KeylessChanges(
                columns: try KeyColumns(fieldIDs: ids, schema: shape.schema))
        }
        try keylessChanges?.replace(old, by: new, into: rows)
        recordCount += 1
    }

    func truncate() {
        isTruncated = true
        keylessChanges = keylessChanges.map { KeylessChanges(columns: $0.columns) }
        keyedChanges?.truncate()
        recordCount += 1
    }

    // MARK: Commit attempts

    /// Writes the files for a child of `parent`. The batch must take no further records.
    ///
    /// - Parameter report: Receives each record that turns out to be bad.
    func writeChanges(
        to files: TableFiles, parent: Snapshot?,
        report: (SinkRecord, ConnectError) throws(ConnectError) -> Void
    ) throws(ConnectError) -> FileChanges {
        try keyedChanges?.moveCompleteRows(to: &rows)
        try ConnectError.catching { try keylessChanges?.moveAddedRows(to: &rows) }
        try Self.write(&rows, to: files, addingTo: &dataFiles)
        if let keylessChanges, !keylessChanges.deletedRows.isEmpty {
            var changes = try ConnectError.catching {
                try findDeletedRows(
                    of: keylessChanges, in: files, parent: isTruncated ? nil : parent)
            }.writeDeletes()
            changes.added += dataFiles
            return changes
        }
        guard let keyedChanges, !isTruncated else {
            return FileChanges(added: dataFiles, removesAllFiles: isTruncated)
        }
        let finder = finder ?? RowFinder(keys: keyedChanges.keys, columns: keyedChanges.columns)
        self.finder = finder
        let matches = try finder.find(in: files, parent: parent)
        let completed = try writeIncompleteRows(of: keyedChanges, from: matches, report: report)
        var changes = try matches.writeDeletes()
        changes.added += dataFiles + completed
        return changes
    }

    /// Returns one row for each deleted copy. Throws an error of the kind `data` if the parent has too few copies.
    private func findDeletedRows(
        of changes: KeylessChanges, in files: TableFiles, parent: Snapshot?
    )
        throws -> MatchedRows
    {
        let deleted = changes.deletedRows
        let finder =
            finder
            ?? RowFinder(
                keys: deleted.map { changes.columns.key(ofRow: $0.row) },
                columns: changes.columns)
        self.finder = finder
        var remaining = Dictionary(
            uniqueKeysWithValues: deleted.map { (changes.identity(of: $0.row), $0.count) })
        let matches = try finder.find(in: files, parent: parent).filter { row in
            let identity = changes.identity(of: row)
            guard let count = remaining[identity] else { return false }
            remaining[identity] = count > 1 ? count - 1 : nil
            return true
        }
        guard remaining.isEmpty else {
            throw ConnectError(
                .data,
                "The table has no key, and lacks a row that a change event updates or deletes.",
                remedy: "Drop the table, and fill a new table from a snapshot of the source.")
        }
        return matches
    }

    private func writeIncompleteRows(
        of changes: KeyedChanges, from matches: MatchedRows,
        report: (SinkRecord, ConnectError) throws(ConnectError) -> Void
    ) throws(ConnectError) -> [DataFile] {
        let incomplete = changes.incompleteRows
        guard !incomplete.isEmpty else { return [] }
        let columns = Set(incomplete.flatMap(\.row.missingColumns)).sorted()
        var waiting = Dictionary(grouping: incomplete.indices) { incomplete[$0].row.sourceKey }
        let noRows = PartitionedRows(layout: rows.layout, partitioner: rows.partitioner)
        var (completed, written) = (noRows, [DataFile]())
        try matches.readValues(ofColumns: columns, for: Set(waiting.keys)) {
            key, source throws(ConnectError) in
            for index in waiting.removeValue(forKey: key) ?? [] {
                var row = incomplete[index].row
                for (column, value) in zip(columns, source)
                where row.missingColumns.contains(column) {
                    row.values[column] = value
                }
                try completed.add(row.values)
            }
            guard completed.memorySize >= Self.completedBytesMax else { return }
            try Self.write(&completed, to: matches.files, addingTo: &written)
            completed = noRows
        }
        for index in waiting.values.joined().sorted() {
            let (row, records) = incomplete[index]
            if row.isSuperseded {
                if let values = row.standIn(in: changes.columns) { try completed.add(values) }
            } else if !reportedRows.contains(index) {
                for record in records {
                    try report(record, row.missingSourceError(columns: changes.columns))
                }
                reportedRows.insert(index)
            }
        }
        try Self.write(&completed, to: matches.files, addingTo: &written)
        return written
    }

    /// Writes one file at a time, and releases its rows. After an error, another call writes the remaining files.
    private static func write(
        _ rows: inout PartitionedRows, to files: TableFiles, addingTo written: inout [DataFile]
    ) throws(ConnectError) {
        while let group = rows.groups.last {
            var output = try DataFileOutput(
                in: files, layout: rows.layout, partitioner: rows.partitioner,
                partition: group.partition)
            for row in group.rows { try output.append(row) }
            written.append(try output.finish())
            rows.removeLastGroup()
        }
    }
}
