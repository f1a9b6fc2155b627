internal import Model
internal import Platform

/// A check that avoids reloading an unchanged topology, based on the time of the node's latest metadata change.
///
/// Loading 10,000 partitions every second would be most of the cost of an open console.
struct TopologyFreshnessCheck {
    /// The time within which every broker is expected to have applied a metadata change.
    private static let propagationTime = Duration.seconds(3)
    /// The age at which a topology is always reloaded, because this node may have lost contact with the controller.
    private static let ageMax = Duration.seconds(5)
    private static let agePerPartition = Duration.milliseconds(2)

    private let lastModified: CachedValue<Instant>

    init(_ lastModified: @escaping @Sendable () async -> Instant) {
        self.lastModified = CachedValue(maxAge: .zero) { await lastModified() }
    }

    /// Returns true if `topology`, which was loaded at `loaded`, can be reused.
    func isCurrent(_ topology: Topology, loaded: Instant) async -> Bool {
        guard
            let modified = await lastModified.value(
                waitingAtMost: .milliseconds(100), staleMax: .zero)
        else { return false }
        let age = SystemClock.monotonic() - loaded
        return loaded - modified >= Self.propagationTime
            && age < Self.ageMax + Self.agePerPartition * topology.partitionCount
    }
}
