public import Model

/// The progress of a broker's attempt to take over a key prefix in the tiered storage bucket
/// (docs/design/tiered-storage.md).
///
/// After all its machines have rebooted or moved, the cluster that owns the prefix is indistinguishable from a cluster
/// that runs on copies of its disks. A cluster that cannot prove its ownership therefore writes a takeover request to
/// the object that names the bucket's owner. The request is a random ID, called the *claim*. If the owning cluster is
/// running, it removes the claim within one interval of its tiered storage task. A claim that remains shows that no
/// other cluster is using the prefix.
public struct OwnershipClaim: Sendable {
    public enum Step: Hashable, Sendable {
        /// Write a new takeover request to the object that names the bucket's owner.
        case write
        case wait
        /// Take over the key prefix, because the current owner has not rejected the takeover request.
        case takeOver
    }

    /// The number of periodic reads that must find the same takeover request in the bucket before the takeover
    /// proceeds. The wait gives the bucket's current owner time to reject the request. The wait is measured in reads so
    /// that an outage of the object store, during which the owner cannot reject the request, does not count.
    private static let readsMin = 10
    /// The minimum time for which a takeover request must remain in the bucket before the takeover proceeds. This limit
    /// applies in addition to `readsMin`, and matters if the broker reads the request at short intervals.
    private static let ageMin = Duration.seconds(15)

    private var pending: (id: String, since: Instant, reads: Int)?

    public init() {}

    /// Processes a periodic read of the object that names the bucket's owner, and returns the next step.
    ///
    /// - Parameter id: The ID of the takeover request in that object, or nil if it has none. Any broker may have
    ///   written the request.
    public mutating func ownerObjectRead(claim id: String?, at now: Instant) -> Step {
        guard let id else {
            pending = nil
            return .write
        }
        var claim = pending.flatMap { $0.id == id ? $0 : nil } ?? (id: id, since: now, reads: 0)
        claim.reads += 1
        pending = claim
        return claim.reads >= Self.readsMin && now - claim.since >= Self.ageMin ? .takeOver : .wait
    }
}
