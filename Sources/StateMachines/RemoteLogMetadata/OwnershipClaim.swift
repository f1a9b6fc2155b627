public import Model

/// The progress of a broker's attempt to make its cluster the owner of a key prefix in the tiered storage bucket
/// (docs/design/tiered-storage.md). An *owner object* in the bucket names the current owner.
///
/// A cluster must acquire the ownership again after all of its machines have rebooted or moved. Such a cluster cannot
/// determine whether it is the original owner, or a clone that runs on copies of the owner's disks.
///
/// The broker writes a random ID (a *claim*) to the owner object, and waits. If the owner is another cluster that is
/// still running, that cluster's periodic tiered storage task removes the claim. If the claim is still there after the
/// wait, no other cluster is using the prefix, and the broker takes it over.
public struct OwnershipClaim: Sendable {
    public enum Step: Hashable, Sendable {
        /// Write a request for ownership to the bucket's owner object. The owner object records which cluster owns the
        /// tiered storage data.
        case write
        case wait
        /// Make this cluster the owner of the tiered storage data in the bucket. This cluster has requested the
        /// ownership earlier, and the current owner has not rejected the request within the waiting time.
        case takeOver
    }

    /// The number of times that a broker must read the same takeover request from the bucket before it takes over the
    /// key prefix.
    ///
    /// The broker waits so that the current owner of the prefix has time to reject the takeover. The owner cannot do
    /// that during an outage of the object store. Counting successful reads ensures that an outage does not use up the
    /// waiting time.
    private static let readsMin = 10
    /// The minimum time that a broker waits before it takes over the ownership of a key prefix in the bucket. The wait
    /// starts when the broker first sees the takeover request in the bucket, and gives the cluster that owns the prefix
    /// time to reject the request. The broker also waits until it has read the request `readsMin` times.
    private static let ageMin = Duration.seconds(15)

    private var pending: (id: String, since: Instant, reads: Int)?

    public init() {}

    /// Returns what this broker must do next to make its cluster the owner of a key prefix in the object store bucket.
    ///
    /// An owner object in the bucket names the current owner, and can also contain a request to take over the prefix.
    /// The broker reads this object periodically. Call this method after each read.
    ///
    /// - Parameter id: The ID of the takeover request in the owner object, or nil if there is no request. Any broker
    ///   may have written the request.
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
