extension PartitionSpec {
    /// Creates the first spec of a table from the `partition-by` setting of Apache's sink.
    ///
    /// The setting is a comma-separated list such as `region, day(created), bucket(id, 16), truncate(name, 2)`. The
    /// partition fields get the names that Java's `PartitionSpec.Builder` gives them.
    package init(partitionBy text: String, schema: IcebergSchema) throws(IcebergError) {
        self.init(fields: [])
        for term in Self.terms(of: text) {
            let (column, transform, suffix) = try Self.parse(term: term)
            guard let source = schema.field(named: column),
                schema.accessor(forField: source.id) != nil
            else {
                throw IcebergError(
                    "The table cannot be partitioned by '\(term)', because it has no column '\(column)' "
                        + "outside of lists and maps.")
            }
            let name = column + suffix
            guard !fields.contains(where: { $0.name == name }),
                transform == .identity || schema.field(named: name) == nil
            else {
                throw IcebergError(
                    "The table cannot be partitioned by '\(term)', because the name '\(name)' is already in use."
                )
            }
            fields.append(
                PartitionField(
                    sourceID: source.id, id: Self.firstFieldID + fields.count, name: name,
                    transform: transform))
        }
        _ = try partitionType(in: schema)
    }

    /// Throws if a `partition-by` setting is invalid for every schema.
    package static func checkSyntax(partitionBy text: String) throws(IcebergError) {
        for term in terms(of: text) { _ = try parse(term: term) }
    }

    /// Splits the setting at the commas that are outside of parentheses.
    private static func terms(of text: String) -> [String] {
        var isInParentheses = false
        let terms = text.split { character in
            if character == "(" || character == ")" { isInParentheses = character == "(" }
            return character == "," && !isInParentheses
        }
        return terms.map(\.trimmed).filter { !$0.isEmpty }
    }

    private static func parse(term: String) throws(IcebergError) -> (
        column: String, transform: PartitionTransform, nameSuffix: String
    ) {
        guard let open = term.firstIndex(of: "("), term.hasSuffix(")") else {
            return (term, .identity, "")
        }
        let arguments = term[open...].dropFirst().dropLast().split(separator: ",").map(\.trimmed)
        let number = arguments.last.flatMap { Int32($0) }.map { Int($0) } ?? 0
        switch (term[..<open].trimmed.lowercased(), arguments.count) {
        case ("year", 1), ("years", 1): return (arguments[0], .year, "_year")
        case ("month", 1), ("months", 1): return (arguments[0], .month, "_month")
        case ("day", 1), ("days", 1): return (arguments[0], .day, "_day")
        case ("hour", 1), ("hours", 1): return (arguments[0], .hour, "_hour")
        case ("bucket", 2) where number > 0: return (arguments[0], .bucket(number), "_bucket")
        case ("truncate", 2) where number > 0: return (arguments[0], .truncate(number), "_trunc")
        default:
            throw IcebergError(
                "'\(term)' is not a partition transform. Use a column name, year(column), month(column), "
                    + "day(column), hour(column), bucket(column, count) or truncate(column, width)."
            )
        }
    }
}
