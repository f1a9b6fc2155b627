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
