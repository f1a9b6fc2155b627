internal import Model
internal import Platform

/// Uses the time of a node's latest metadata change to avoid reloading a topology that has not changed.
///
/// Loading 10,000 partitions every second would be most of the cost of an open console.
struct ChangeWatcher {
    /// The time within which the broker that serves a Metadata request is expected to have applied a change too.
    private static let propagationTime = Duration.seconds(3)
    /// The age at which a topology is reloaded anyway, because this node may be cut off from the controller.
    private static let ageMax = Duration.seconds(5)
    private static let agePerPartition = Duration.milliseconds(2)

    private let lastModified: Cached<Instant>

    init(_ lastModified: @escaping @Sendable () async -> Instant) {
        self.lastModified = Cached(maxAge: .zero) { await lastModified() }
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
