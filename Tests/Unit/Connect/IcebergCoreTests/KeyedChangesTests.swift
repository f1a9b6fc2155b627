import ConnectAPI
import IcebergFormat
import Parquet
import Testing

@testable import IcebergCore

struct KeyedChangesTests {
    private var rows: PartitionedRows
    private var changes: KeyedChanges
    private var offset: Int64 = 0

    init() throws {
        rows = PartitionedRows(
            layout: try DataFileLayout(schema: ModelTable.schema, properties: [:]),
            partitioner: try Partitioner(
                spec: PartitionSpec(partitionBy: "id,a,b", schema: ModelTable.schema),
                schema: ModelTable.schema))
        changes = KeyedChanges(columns: try KeyColumns(fieldIDs: [1], schema: ModelTable.schema))
    }

    /// Applies an upsert, in which nil is a placeholder.
    private mutating func upsert(
        _ id: Int64, _ values: String?..., from source: Int64? = nil, isSuperseded: Bool = false
    ) throws {
        let row = UpsertedRow(
            [.int64(id)] + values.map { $0.map(ParquetValue.string) ?? .null },
            missingColumns: values.indices.filter { values[$0] == nil }.map { $0 + 1 },
            sourceKey: key(source ?? id), record: ModelTable.record(offset),
            isSuperseded: isSuperseded)
        offset += 1
        try changes.upsert(row, key: key(id), into: rows)
    }

    private func key(_ id: Int64) -> ParquetKey { changes.columns.key(values: [.int64(id)]) }

    /// Returns the complete rows. The table is partitioned by all columns, so a partition tuple equals its row.
    private mutating func completeRows() throws -> [[ParquetValue]] {
        try changes.moveCompleteRows(to: &rows)
        return rows.groups.flatMap { group in group.rows.map { _ in group.partition.values } }
    }

    @Test
    mutating func `the changes of a key are folded column by column, also when the key changes`()
        throws
    {
        try upsert(1, "a", nil)
        try upsert(1, nil, "b")
        try upsert(2, nil, "c", from: 1)
        #expect(try completeRows() == [[.int64(2), .string("a"), .string("c")]])
        #expect(changes.incompleteRows.isEmpty)
        #expect(changes.keys == [key(1), key(2)])
    }

    @Test
    mutating func
        `a value that no change has comes from the first key's row, and all its records depend on that row`()
        throws
    {
        try upsert(1, "a", nil)
        try upsert(2, nil, nil, from: 1)
        try upsert(2, nil, nil)
        let (row, records) = try #require(changes.incompleteRows.first)
        #expect(row.values == [.int64(2), .string("a"), .null] && row.missingColumns == [2])
        #expect(row.sourceKey == key(1))
        #expect(records.map(\.offset) == [0, 1, 2])
    }

    @Test
    mutating func `rows that are encoded at once keep only the latest change of each key`() throws {
        changes = KeyedChanges(columns: changes.columns, allowsIncompleteRows: false)
        try upsert(3, "a", "b")
        try upsert(1, "c", "d")
        try upsert(3, "e", "f")
        try upsert(2, "g", "h", from: 1)
        #expect(
            try completeRows() == [
                [.int64(3), .string("e"), .string("f")], [.int64(2), .string("g"), .string("h")],
            ])
        #expect(changes.keys == [key(3), key(1), key(2)])
    }

    @Test
    mutating func `a placeholder after a delete or a truncate is bad unless its row is superseded`()
        throws
    {
        try upsert(1, "a", "b")
        changes.delete([.int64(1)])
        #expect(throws: ConnectError.self) { try upsert(1, "c", nil) }
        changes = KeyedChanges(columns: changes.columns, isTruncated: true)
        #expect(throws: ConnectError.self) { try upsert(2, "c", nil) }
        #expect(changes.keys.isEmpty)
        try upsert(2, "c", nil, isSuperseded: true)
        #expect(try completeRows() == [[.int64(2), .string("c"), .null]])
    }
}
