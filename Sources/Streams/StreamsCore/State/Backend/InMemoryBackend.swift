/// A backend that keeps each keyspace in a B+ tree.
///
/// `close` keeps the contents, so a simulation can reopen the same instance as a disk that survived a crash.
package final class InMemoryBackend: StateBackend {
    private var identifiers: [String: Int] = [:]
    private var keyspaces: [OrderedByteMap<[UInt8]>] = []

    package init() {}

    package func openKeyspace(named name: String) -> Int {
        if let existing = identifiers[name] { return existing }
        identifiers[name] = keyspaces.count
        keyspaces.append(OrderedByteMap())
        return keyspaces.count - 1
    }

    package func value(for key: [UInt8], in keyspace: Int) -> [UInt8]? {
        keyspaces[keyspace].value(for: key)
    }

    package func scan(_ range: ByteRange, in keyspace: Int, reversed: Bool, limit: Int)
        -> [(key: [UInt8], value: [UInt8])]
    {
        keyspaces[keyspace].entries(in: range, reversed: reversed, limit: limit)
    }

    package func write(_ mutations: [StateMutation]) {
        for mutation in mutations {
            switch mutation {
            case .put(let keyspace, let key, let value): keyspaces[keyspace].set(value, for: key)
            case .delete(let keyspace, let key): keyspaces[keyspace].remove(key)
            case .deleteRange(let keyspace, let range): keyspaces[keyspace].removeAll(in: range)
            }
        }
    }

    package func close() {}
}
