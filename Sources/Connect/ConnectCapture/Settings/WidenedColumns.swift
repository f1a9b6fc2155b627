package import ConnectAPI
internal import TextFormats

/// The columns that a task with `verification.mode=copy` has **widened**, because one of their values has no place in
/// the column's usual type. Examples are NaN in a decimal and MySQL's zero date. The events of a widened column have
/// the database's text, or the number of a MySQL BOOLEAN. The offset stores the record.
package struct WidenedColumns {
    private static let offsetKey = "widened_columns"

    /// An entry for each column. It includes the type, so that a retyped column starts with its usual type again.
    private var entries: Set<String> = []
    /// The tables with a newly widened column for which the task has not made a copy due yet.
    var tablesToCopy: Set<String> = []

    init() {}

    package init(_ offset: SourceOffset?) throws(ConnectError) {
        let stored = try offset?.json(of: Self.offsetKey, named: Self.offsetKey)
        entries = Set(stored.strings)
    }

    func store(in offset: inout SourceOffset) {
        guard !entries.isEmpty else { return }
        offset[Self.offsetKey] = .string(
            JSONValue.array(entries.sorted().map { .string($0) }).text())
    }

    package func contains(_ column: String, ofType type: String, in table: TableName) -> Bool {
        !entries.isEmpty && entries.contains("\(table).\(column) \(type)")
    }

    /// Returns false if the column was already widened.
    @discardableResult
    package mutating func insert(_ column: String, ofType type: String, in table: TableName) -> Bool
    {
        entries.insert("\(table).\(column) \(type)").inserted
    }
}
