internal import ConnectAPI
internal import ConnectCapture
internal import ConnectDatabase
internal import ToolKit

/// The flags that select tables and hide columns. A name may omit its schema, and `*` matches any text.
struct TableSelection: Sendable {
    private static let settings: KeyValuePairs = [
        "table": "table.include.list", "exclude-table": "table.exclude.list",
        "exclude-column": "column.exclude.list", "mask-column": "column.mask.with.8.chars",
    ]

    /// The values of each flag, which may be comma-separated lists.
    private var names: [String: [String]] = [:]

    init(_ arguments: Arguments) throws(ToolFailure) {
        for (flag, _) in Self.settings {
            let given = arguments.values(flag).flatMap {
                $0.split(separator: ",", omittingEmptySubsequences: false).map(String.init)
            }
            guard given.allSatisfy({ !$0.isEmpty && (!Self.isColumn(flag) || $0.contains(".")) })
            else {
                throw .usage(
                    "--\(flag) needs names of the form [schema.]table\(Self.isColumn(flag) ? ".column" : "")."
                )
            }
            names[flag] = given
        }
    }

    /// The settings of the capture connector.
    var captureSettings: [String: String] {
        var result: [String: String] = [:]
        for (flag, setting) in Self.settings {
            guard let given = names[flag], !given.isEmpty else { continue }
            result[setting] = given.map { Self.pattern(for: $0, flag: flag) }.joined(separator: ",")
        }
        return result
    }

    /// Returns a sentence for each name that matches nothing, which may be a misspelling, or follow a rename.
    func unmatchedNames(among columns: [CapturedColumnDescription], tables: [TableName]) throws
        -> [String]
    {
        let exclusions = try names["exclude-table", default: []].filter { name in
            let patterns = try NamePatterns([Self.pattern(for: name, flag: "exclude-table")])
            return try !tables.contains { try patterns.matches($0.description) }
        }
        return try exclusions.map { "--exclude-table \($0) matches nothing in the database." }
            + ["table", "exclude-column", "mask-column"].flatMap { flag in
                try names[flag, default: []].filter {
                    try matches(of: $0, flag, among: columns).isEmpty
                }
                .map { "--\(flag) \($0) matches nothing in the copied tables." }
            }
    }

    /// The names of the tables and columns that the flags hide, in lower case.
    var hiddenNames: Set<String> {
        Set(names.filter { $0.key != "table" }.values.joined().map { $0.lowercased() })
    }

    /// Returns a sentence for each excluded partition whose rows would reach the copy of its table.
    func exposedPartitions(among partitions: [(partition: TableName, table: TableName)]) throws
        -> [String]
    {
        let excluded = try NamePatterns(
            names["exclude-table", default: []].map { Self.pattern(for: $0, flag: "exclude-table") }
        )
        return try partitions.filter { try excluded.matches($0.partition.description) }.map {
            "The partition \($0.partition) cannot be excluded, because its rows belong to \($0.table). "
                + "Exclude that table instead."
        }
    }

    /// Returns a sentence for each column that a flag cannot hide.
    func exposedColumns(among columns: [CapturedColumnDescription]) throws -> [String] {
        func matched(by flag: String) throws -> [CapturedColumnDescription] {
            try names[flag, default: []].flatMap { try matches(of: $0, flag, among: columns) }
        }
        let (excluded, masked) = (try matched(by: "exclude-column"), try matched(by: "mask-column"))
        let keys = (excluded + masked).filter(\.isKey).map {
            "The column \($0.path) cannot be hidden, because it identifies the rows. Exclude the table instead."
        }
        return keys
            + masked.filter { !$0.isText && !excluded.map(\.path).contains($0.path) }.map {
                "The column \($0.path) cannot be masked, because it is not text. Use --exclude-column instead."
            }
    }

    private func matches(
        of name: String, _ flag: String, among columns: [CapturedColumnDescription]
    )
        throws -> [CapturedColumnDescription]
    {
        let patterns = try NamePatterns([Self.pattern(for: name, flag: flag)])
        return try columns.filter {
            try patterns.matches(Self.isColumn(flag) ? $0.path : $0.table.description)
        }
    }

    private static func isColumn(_ flag: String) -> Bool { flag.hasSuffix("column") }

    private static func pattern(for name: String, flag: String) -> String {
        var parts = name.split(separator: ".", omittingEmptySubsequences: false).map {
            $0.split(separator: "*", omittingEmptySubsequences: false).map(literal).joined(
                separator: ".*")
        }
        let table = parts.count - (isColumn(flag) ? 2 : 1)
        // gh-ost and pt-online-schema-change migrate a table by copying its rows to a table with such a name.
        if flag != "table" {
            parts[table] = "(?:\(parts[table])|_+\(parts[table])_(?:new|old|gho|del))"
        }
        return (table > 0 ? "" : #"[^.]*\."#) + parts.joined(separator: #"\."#)
    }

    /// Returns a regular expression for exactly this text, which PCRE and PostgreSQL both accept.
    static func literal(_ text: some StringProtocol) -> String {
        text.unicodeScalars.map { scalar in
            let isPlain =
                !scalar.isASCII || scalar.properties.isAlphabetic
                || "0123456789_".unicodeScalars.contains(scalar)
            return (isPlain ? "" : #"\"#) + String(scalar)
        }.joined()
    }
}

extension CapturedColumnDescription {
    fileprivate var path: String { "\(table).\(name)" }
}
