package import ConnectAPI
internal import IcebergFormat
package import Parquet

/// The row of an upsert. The row is incomplete if it has TOAST placeholders, whose values come from the row that it
/// replaces, which is its source.
package struct UpsertedRow: Sendable {
    /// The row, which is null in `missingColumns`.
    package var values: [ParquetValue]
    package var missingColumns: [Int]
    /// The key of the source, which differs from the row's key if the update has changed the key.
    package var sourceKey: ParquetKey
    /// The record that is bad if the source does not exist.
    package var record: SinkRecord
    /// True if a later change deletes the row, so that a missing source is not an error.
    package var isSuperseded: Bool

    package init(
        _ values: [ParquetValue], missingColumns: [Int], sourceKey: ParquetKey, record: SinkRecord,
        isSuperseded: Bool
    ) {
        (self.values, self.missingColumns, self.sourceKey) = (values, missingColumns, sourceKey)
        (self.record, self.isSuperseded) = (record, isSuperseded)
    }

    /// Returns the error for a row whose source does not exist.
    package func missingSourceError(columns: KeyColumns) -> ConnectError {
        let names = missingColumns.map { columns.schema.fields[$0].name }.joined(separator: ", ")
        return ConnectError(
            .data,
            "The record has the placeholder for an unchanged TOAST value in \(names), but the table has no row "
                + "from which to take the value.",
            remedy:
                "Request a snapshot of the source table. To prevent this error, set REPLICA IDENTITY FULL on it."
        )
    }
}

/// The net effect of a batch's upserts and deletes on each key. Every key's rows in the parent snapshot are deleted.
package struct KeyedChanges: Sendable {
    private enum Change {
        case deleted
        case complete([ParquetValue])
        /// A complete row that cannot be the source of an incomplete row.
        case encoded(ParquetRow, PartitionTuple)
        /// `earlier` is the index in `foldedRecords` of the previous record that needs the same source.
        indirect case incomplete(UpsertedRow, earlier: Int?)
    }

    /// The memory for a key in this value and in the search for the key's rows, besides the key's values.
    private static let keyOverhead = 256
    /// The estimated size of the record of an incomplete row, as a multiple of the row's size.
    private static let recordSizeFactor = 3

    package let columns: KeyColumns
    /// The memory that the changes have needed at most.
    package private(set) var memorySize = 0
    /// True if the changes follow a truncate event, so that the parent snapshot is no source of values.
    private let isTruncated: Bool
    private let allowsIncompleteRows: Bool
    /// The changed keys, in the order of their first changes.
    package private(set) var keys: [ParquetKey] = []
    /// The index of each key in `keys` and in `changes`.
    private var indices: [ParquetKey: Int] = [:]
    private var changes: [Change] = []
    /// The records of the incomplete rows that later incomplete rows have replaced, as linked lists.
    private var foldedRecords: [(record: SinkRecord, earlier: Int?)] = []

    /// - Parameter allowsIncompleteRows: False if no row will have missing columns. Each row is then encoded only once,
    ///   and needs less memory.
    package init(columns: KeyColumns, isTruncated: Bool = false, allowsIncompleteRows: Bool = true)
    {
        (self.columns, self.isTruncated) = (columns, isTruncated)
        self.allowsIncompleteRows = allowsIncompleteRows
    }

    /// The rows that still need a source, each with all records that are bad if the source does not exist.
    package var incompleteRows: [(row: UpsertedRow, records: [SinkRecord])] {
        changes.compactMap {
            guard case .incomplete(let row, let earlier) = $0 else { return nil }
            var (records, next) = ([row.record], earlier)
            while let index = next {
                records.append(foldedRecords[index].record)
                next = foldedRecords[index].earlier
            }
            return (row, records.reversed())
        }
    }

    /// Discards all changes, and the parent snapshot as a source of values.
    package mutating func truncate() {
        self = Self(columns: columns, isTruncated: true, allowsIncompleteRows: allowsIncompleteRows)
    }

    package mutating func delete(_ key: [ParquetValue]) {
        set(.deleted, for: columns.key(values: key), size: key.memorySize)
    }

    /// Replaces the row of a key, and deletes the row of `row.sourceKey` if the update has changed the key.
    ///
    /// - Parameter rows: The destination of the row, which decides whether the row fits.
    /// - Throws: An error of the kind `data`, without any change, if the record is bad.
    package mutating func upsert(_ row: UpsertedRow, key: ParquetKey, into rows: PartitionedRows)
        throws(ConnectError)
    {
        var change = try fold(row)
        var size = 0
        switch change {
        case .complete(let values):
            let (partition, encoded) = try rows.encode(values)
            if allowsIncompleteRows {
                size = values.memorySize
            } else {
                change = .encoded(encoded, partition)
                size = encoded.memorySize + partition.values.memorySize
            }
        case .incomplete(let incomplete, _):
            // During the commit, a bad record could no longer leave the replaced row in the table.
            _ = try rows.partition(of: incomplete.values)
            size = row.values.memorySize * (1 + Self.recordSizeFactor)
        case .deleted, .encoded: break
        }
        if row.sourceKey != key { set(.deleted, for: row.sourceKey, size: 0) }
        set(change, for: key, size: size)
    }

    /// Moves the rows that need no source to `rows`. The batch must take no further changes.
    package mutating func moveCompleteRows(to rows: inout PartitionedRows) throws(ConnectError) {
        for index in changes.indices {
            switch changes[index] {
            case .complete(let values): try rows.add(values)
            case .encoded(let row, let partition): rows.add(row, to: partition)
            case .deleted, .incomplete: continue
            }
            changes[index] = .deleted
        }
    }

    /// Takes the missing values from the batch's earlier change of the source key, if one exists.
    private mutating func fold(_ row: UpsertedRow) throws(ConnectError) -> Change {
        guard !row.missingColumns.isEmpty else { return .complete(row.values) }
        var row = row
        switch indices[row.sourceKey].map({ changes[$0] }) ?? (isTruncated ? .deleted : nil) {
        case nil: return .incomplete(row, earlier: nil)
        case .encoded: preconditionFailure("The changes allow no incomplete rows.")
        case .deleted:
            guard row.isSuperseded else { throw row.missingSourceError(columns: columns) }
            return row.standIn(in: columns).map(Change.complete) ?? .deleted
        case .complete(let source):
            for column in row.missingColumns { row.values[column] = source[column] }
            return .complete(row.values)
        case .incomplete(let source, let earlier):
            for column in row.missingColumns { row.values[column] = source.values[column] }
            row.missingColumns.removeAll { !source.missingColumns.contains($0) }
            guard !row.missingColumns.isEmpty else { return .complete(row.values) }
            row.sourceKey = source.sourceKey
            row.isSuperseded = row.isSuperseded || source.isSuperseded
            foldedRecords.append((source.record, earlier))
            return .incomplete(row, earlier: foldedRecords.count - 1)
        }
    }

    private mutating func set(_ change: Change, for key: ParquetKey, size: Int) {
        memorySize += size + Self.keyOverhead
        // Most keys are new, and need only one lookup.
        if let index = indices.updateValue(changes.count, forKey: key) {
            (indices[key], changes[index]) = (index, change)
        } else {
            keys.append(key)
            changes.append(change)
        }
    }
}

extension UpsertedRow {
    /// Returns the row that stands for a superseded row without a source until its delete arrives, so that further
    /// updates find a source. The missing values are null. Returns nil if a missing column is required.
    package func standIn(in columns: KeyColumns) -> [ParquetValue]? {
        missingColumns.contains { columns.schema.fields[$0].isRequired } ? nil : values
    }
}

extension [ParquetValue] {
    /// The estimated memory of the values and of their allocations.
    var memorySize: Int {
        let allocationOverhead = 48
        return reduce(allocationOverhead + count * MemoryLayout<ParquetValue>.stride) {
            size, value in
            switch value {
            case .null, .boolean, .int32, .int64, .float, .double: size
            case .string(let text): size + allocationOverhead + text.utf8.count
            case .bytes(let bytes): size + allocationOverhead + bytes.count
            case .group(let values), .list(let values): size + values.memorySize
            }
        }
    }
}
