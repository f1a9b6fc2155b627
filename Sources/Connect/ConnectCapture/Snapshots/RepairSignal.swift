package import ConnectVerification
package import SQLClient
internal import TextFormats

/// The signal with which `martlet connect verify` requests an incremental snapshot of the rows that differ.
package struct RepairSignal {
    /// The length of the column `data` in the signal table that Debezium's documentation recommends.
    private static let bytesMax = 2_048

    private let data: String

    /// - Parameter key: The quoted columns by which the table's rows are ordered, or an empty array.
    /// - Parameter rows: Rows whose locators are SQL row constructors with the values of `key`.
    package init(table: String, key columns: [String], rows: RowSelection) {
        let key = "(\(columns.joined(separator: ", ")))"
        // Use the most selective filter that fits in the signal. Without a filter, the snapshot reads all rows.
        let filters = [
            rows.locators.map { "\(key) IN (\($0.joined(separator: ", ")))" },
            "\(key) >= \(rows.firstLocator) AND \(key) <= \(rows.lastLocator)",
        ]
        let filtered = filters.compactMap { columns.isEmpty ? nil : $0 }.map {
            Self.data(for: table, filter: $0)
        }
        data =
            filtered.first { $0.utf8.count <= Self.bytesMax } ?? Self.data(for: table, filter: nil)
    }

    /// Returns the statement that inserts the signal into the signal table, whose name is quoted.
    package func insertion(into signalTable: String) -> SQLStatement {
        // The column `id` may have a text type or an integer type, and this number is valid for both.
        let id = String(Int32.random(in: 1_000_000_000...(.max)))
        return "INSERT INTO \(sql: signalTable) VALUES (\(id), 'execute-snapshot', \(data))"
    }

    private static func data(for table: String, filter: String?) -> String {
        let pattern = JSONValue.string(#"\Q\#(table)\E"#)
        return JSONValue(fields: [
            "data-collections": .array([pattern]),
            "additional-conditions": filter.map {
                .array([JSONValue(fields: ["data-collection": pattern, "filter": .string($0)])])
            },
        ]).text()
    }
}
