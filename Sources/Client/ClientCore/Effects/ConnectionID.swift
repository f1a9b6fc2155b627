/// The ID of one connection attempt. IDs are never reused, so late events from an old connection are ignored.
public struct ConnectionID: Hashable, Sendable {
    public let rawValue: UInt64
}
