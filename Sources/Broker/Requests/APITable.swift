internal import Bytes
internal import Wire

/// A supported API. Request dispatch, the ApiVersions response and the metric names all derive from these entries.
struct APIEntry: Sendable {
    let key: ApiKey
    let versions: ClosedRange<Int16>
    /// The lowest version that ApiVersions advertises. It can differ from the lowest version that the node accepts.
    let advertisedMinVersion: Int16
    let listeners: [ListenerKind]
    let handle: @Sendable (RequestScope) throws(DecodeError) -> Void

    init(
        _ key: ApiKey, _ versions: ClosedRange<Int16>, advertisedMinVersion: Int16? = nil,
        on listeners: [ListenerKind],
        _ handle: @escaping @Sendable (RequestScope) throws(DecodeError) -> Void
    ) {
        self.key = key
        self.versions = versions
        self.advertisedMinVersion = advertisedMinVersion ?? versions.lowerBound
        self.listeners = listeners
        self.handle = handle
    }
}

/// The APIs that this build supports. ApiVersions advertises only the APIs in this table.
struct APITable: Sendable {
    let entries: [APIEntry]
    private let byKey: [Int]

    init(_ entries: [APIEntry]) {
        self.entries = entries.sorted { $0.key.rawValue < $1.key.rawValue }
        var index = [Int](repeating: -1, count: 128)
        for (position, entry) in self.entries.enumerated() {
            precondition(index[Int(entry.key.rawValue)] < 0, "An API appears twice in the table.")
            index[Int(entry.key.rawValue)] = position
        }
        byKey = index
    }

    func entry(_ key: ApiKey, on listener: ListenerKind) -> APIEntry? {
        guard byKey.indices.contains(Int(key.rawValue)), byKey[Int(key.rawValue)] >= 0 else {
            return nil
        }
        let entry = entries[byKey[Int(key.rawValue)]]
        return entry.listeners.contains(listener) ? entry : nil
    }
}
