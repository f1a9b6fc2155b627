package import WireMessages

extension OffsetFetchRequest {
    /// The first OffsetFetch version that can request the offsets of several groups.
    package static let groupsFrom: Int16 = 8

    /// The first OffsetFetch version with a top-level error code. Earlier versions report errors per partition.
    package static let topLevelErrorFrom: Int16 = 2
}

extension FindCoordinatorRequest {
    /// The first FindCoordinator version that supports share partition keys.
    package static let shareFrom: Int16 = 6
}

extension SyncGroupRequest {
    /// Returns true if the request lacks the protocol type or name, which are mandatory from v5 (KIP-559).
    package func lacksProtocol(in version: Int16) -> Bool {
        version >= 5 && (protocolType == nil || protocolName == nil)
    }
}
