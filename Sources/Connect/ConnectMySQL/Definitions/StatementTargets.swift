internal import ConnectCapture

/// A parser that finds the tables that a DML statement may change, as opposed to the tables that it only reads.
///
/// If the parser does not understand a statement, every name in the statement counts as a changed table.
struct StatementTargets {
    /// A table in the list of tables of an UPDATE or a DELETE.
    private struct TableReference {
        let name: TableName
        /// The lowercase words with which the statement may refer to the table, including the table's alias.
        var qualifiers: Set<String>
    }

    private static let modifiers: Set<String> = [
        "LOW_PRIORITY", "HIGH_PRIORITY", "DELAYED", "QUICK", "IGNORE",
    ]
    private static let joinKeywords: Set<String> = ["JOIN", "STRAIGHT_JOIN"]

    let schema: DatabaseSchema
    let session: DDLInterpreter.Session

    /// Returns the tables that a statement may change directly, sorted by name.
    func tables(changedBy statement: SQLTokens) -> [TableName] {
        let names: [TableName]
        do { names = try readTargets(of: statement) } catch { names = allNames(in: statement) }
        return Set(names).sorted()
    }

    private func readTargets(of statement: SQLTokens) throws(UnknownSyntax) -> [TableName] {
        var tokens = statement
        if tokens.accept("WITH") { _ = tokens.take(before: ["UPDATE", "DELETE"]) }
        let verb = tokens.keyword
        tokens.next()
        while tokens.accept(anyOf: Self.modifiers) {}
        switch verb {
        case "INSERT", "REPLACE":
            tokens.accept("INTO")
            return [try session.readName(&tokens)]
        case "LOAD":
            guard tokens.skip(past: "INTO"), tokens.accept("TABLE") else { throw UnknownSyntax() }
            return [try session.readName(&tokens)]
        case "UPDATE": return try readUpdateTargets(&tokens)
        case "DELETE": return try readDeleteTargets(&tokens)
        // The binlog contains SELECT, DO and CALL only if they call a stored routine that changes tables. The changed
        // tables cannot be parsed from such a statement, so treat the statement as unknown syntax.
        default: throw UnknownSyntax()
        }
    }

    /// Returns the tables whose columns an UPDATE assigns.
    private func readUpdateTargets(_ tokens: inout SQLTokens) throws(UnknownSyntax) -> [TableName] {
        let references = try readReferences(tokens.take(before: ["SET"]))
        guard tokens.accept("SET") else { throw UnknownSyntax() }
        var targets: [TableName] = []
        for var assignment in tokens.take(before: ["WHERE", "ORDER"]).items {
            var path = try assignment.readPath()
            assignment.accept(symbol: ":")
            guard assignment.accept(symbol: "="), let column = path.popLast() else {
                throw UnknownSyntax()
            }
            let owners = references.filter { reference in
                guard path.isEmpty else { return reference.qualifiers.isSuperset(of: path) }
                return schema.tables[reference.name].map { $0[column] != nil } ?? true
            }
            targets += (owners.isEmpty ? references : owners).map(\.name)
        }
        guard !targets.isEmpty else { throw UnknownSyntax() }
        return targets
    }

    /// Returns the targets of `DELETE FROM table`, `DELETE targets FROM tables` or `DELETE FROM targets USING tables`.
    private func readDeleteTargets(_ tokens: inout SQLTokens) throws(UnknownSyntax) -> [TableName] {
        let startsWithFrom = tokens.accept("FROM")
        var list = tokens.take(before: [startsWithFrom ? "USING" : "FROM"])
        guard tokens.next() != nil else { return [try session.readName(&list)] }
        let references = try readReferences(tokens)
        var targets: [TableName] = []
        for var item in list.items {
            let path = try item.readPath()
            let matches = references.filter { $0.qualifiers.isSuperset(of: path) }
            targets += (matches.isEmpty ? references : matches).map(\.name)
        }
        guard !targets.isEmpty else { throw UnknownSyntax() }
        return targets
    }

    /// Returns the tables that occur in a comma-separated list of tables and joins. The result omits subqueries,
    /// because a statement cannot change a subquery.
    private func readReferences(_ list: SQLTokens) throws(UnknownSyntax) -> [TableReference] {
        var references: [TableReference] = []
        for var item in list.items {
            repeat {
                var joined = item.take(before: Self.joinKeywords)
                var table = joined.take(before: ["ON", "USING", "WHERE"])
                if let group = table.group() {
                    guard group.keyword == "SELECT" else { throw UnknownSyntax() }
                } else {
                    let words = table.tokens.compactMap(\.name)
                    let name = try session.readName(&table)
                    let qualifiers = (words + [name.schema]).map { $0.lowercased() }
                    references.append(TableReference(name: name, qualifiers: Set(qualifiers)))
                }
            } while item.accept(anyOf: Self.joinKeywords)
        }
        return references
    }

    private func allNames(in statement: SQLTokens) -> [TableName] {
        var (tokens, names) = (statement, [TableName]())
        while let token = tokens.next() {
            guard let first = token.name.map(session.stored) else { continue }
            if tokens.accept(symbol: "."), let second = tokens.tokens.first?.name {
                tokens.next()
                names.append(TableName(schema: first, table: session.stored(second)))
            } else {
                names.append(TableName(schema: session.stored(session.database), table: first))
            }
        }
        return names
    }
}

extension SQLTokens {
    /// Reads names that are separated by dots, such as `shop.items.id` or `items.*`, and returns them in lowercase.
    fileprivate mutating func readPath() throws(UnknownSyntax) -> [String] {
        var path = [try name().lowercased()]
        while accept(symbol: "."), !accept(symbol: "*") { path.append(try name().lowercased()) }
        return path
    }
}

extension SQLTokens.Token {
    fileprivate var name: String? {
        switch self {
        case .word(let text), .quotedName(let text): text
        case .string, .symbol: nil
        }
    }
}
