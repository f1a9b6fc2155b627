package import Bytes
package import ServerCore
package import Wire

/// A supported API. Request dispatch, the ApiVersions response and the metric names all derive from these entries.
package struct APIEntry: Sendable {
    /// The error that a handler throws if the request body is malformed.
    package typealias Failure = DecodeError

    package let key: ApiKey
    package let versions: ClosedRange<Int16>
    /// The lowest version that ApiVersions advertises. It can differ from the lowest version that the node accepts.
    package let advertisedMinVersion: Int16
    package let listeners: [ListenerKind]
    let handle: @Sendable (RequestScope) throws(Failure) -> Void

    package init(
        _ key: ApiKey, _ versions: ClosedRange<Int16>, advertisedMinVersion: Int16? = nil,
        on listeners: [ListenerKind],
        _ handle: @escaping @Sendable (RequestScope) throws(Failure) -> Void
    ) {
        self.key = key
        self.versions = versions
        self.advertisedMinVersion = advertisedMinVersion ?? versions.lowerBound
        self.listeners = listeners
        self.handle = handle
    }
}

/// The APIs that this build supports. ApiVersions advertises only the APIs in this table.
package struct APITable: Sendable {
    package let entries: [APIEntry]
    private let byKey: [Int]

    package init(_ entries: [APIEntry]) {
        self.entries = entries.sorted { $0.key.rawValue < $1.key.rawValue }
        var index = [Int](repeating: -1, count: ApiKey.tableSize)
        for (position, entry) in self.entries.enumerated() {
            guard let slot = entry.key.tableIndex, index[slot] < 0 else {
                preconditionFailure("An API has an invalid key, or appears twice in the table.")
            }
            index[slot] = position
        }
        byKey = index
    }

    func entry(_ key: ApiKey, on listener: ListenerKind) -> APIEntry? {
        guard let slot = key.tableIndex, byKey[slot] >= 0 else { return nil }
        let entry = entries[byKey[slot]]
        return entry.listeners.contains(listener) ? entry : nil
    }
}
