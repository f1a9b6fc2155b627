internal import ConnectCapture

/// The foreign keys with a CASCADE or SET NULL action. The storage engine performs these actions, so the binlog has no
/// events for the child rows that they change.
struct CascadingKeys {
    struct Key {
        var parent: TableName
        var child: TableName
        var cascadesDeletes: Bool
        var cascadesUpdates: Bool
    }

    /// Maps each parent table to the captured tables to which its deletes can cascade, directly or through other
    /// tables. `afterUpdate` is the same mapping for updates.
    private var afterDelete: [TableName: [TableName]] = [:]
    private var afterUpdate: [TableName: [TableName]] = [:]
    private var causes: [TableName: [String]] = [:]

    init() {}

    init(_ keys: [Key], captured: Set<TableName>) {
        let children = Dictionary(
            grouping: keys.filter { $0.cascadesDeletes || $0.cascadesUpdates }, by: \.parent)
        func descendants(through first: [Key]) -> [TableName] {
            var (found, unvisited) = (Set<TableName>(), first)
            while let key = unvisited.popLast() {
                if found.insert(key.child).inserted { unvisited += children[key.child] ?? [] }
            }
            return found.intersection(captured).sorted()
        }
        for (parent, direct) in children {
            afterDelete[parent] = descendants(through: direct.filter(\.cascadesDeletes))
            afterUpdate[parent] = descendants(through: direct.filter(\.cascadesUpdates))
            for child in afterDelete[parent] ?? [] {
                causes[child, default: []].append("d \(parent)")
            }
            for child in afterUpdate[parent] ?? [] {
                causes[child, default: []].append("u \(parent)")
            }
        }
    }

    /// Returns the foreign keys in the result of SHOW CREATE TABLE.
    static func keys(of child: TableName, definedBy statement: String) throws(UnknownSyntax)
        -> [Key]
    {
        var (tokens, keys) = (SQLTokens(statement), [Key]())
        let session = DDLInterpreter.Session(database: child.schema)
        while !tokens.isAtEnd {
            guard tokens.accept("REFERENCES") else {
                tokens.next()
                continue
            }
            var key = Key(
                parent: try session.readName(&tokens), child: child, cascadesDeletes: false,
                cascadesUpdates: false)
            tokens.skipItem()
            while tokens.accept("ON") {
                let isDelete = tokens.keyword == "DELETE"
                tokens.next()
                let cascades = tokens.accept("CASCADE") || tokens.accept("SET", "NULL")
                if isDelete {
                    key.cascadesDeletes = cascades
                } else {
                    key.cascadesUpdates = cascades
                }
                _ =
                    tokens.accept("RESTRICT") || tokens.accept("NO", "ACTION")
                    || tokens.accept("SET", "DEFAULT")
            }
            keys.append(key)
        }
        return keys
    }

    var isEmpty: Bool { causes.isEmpty }

    /// Returns the captured tables that a delete or an update in the table `parent` can change through cascading
    /// foreign keys. The binlog has no events for these cascaded changes.
    func tablesAffected(by operation: EventWriter.Operation, of parent: TableName) -> [TableName] {
        (operation == .delete ? afterDelete[parent] : afterUpdate[parent]) ?? []
    }

    /// Returns a fingerprint of the cascading foreign keys that affect `table`. The fingerprint lists each table whose
    /// deletes or updates can cascade to `table`. A caller can compare two fingerprints to detect that the foreign keys
    /// have changed.
    func fingerprint(of table: TableName) -> String {
        (causes[table] ?? []).sorted().joined(separator: ",")
    }
}
