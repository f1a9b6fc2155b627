public import Model

/// Tracks a broker's attempt to make its cluster the owner of the tiered storage data in a bucket
/// (docs/design/tiered-storage.md).
///
/// This attempt is needed after all of the cluster's machines have rebooted or moved. The cluster could then be a clone
/// that runs on copied disks, while the original cluster still uses the data.
///
/// 1. The broker writes a random ID (a *claim*) to the bucket's *owner object*, which names the current owner.
/// 2. The broker waits. If another running cluster owns the data, that cluster removes the claim.
/// 3. If the claim is still there after the wait, the broker's cluster becomes the owner.
public struct OwnershipClaim: Sendable {
    public enum Step: Hashable, Sendable {
        /// Write a request for ownership to the bucket's owner object. The owner object records which cluster owns the
        /// tiered storage data.
        case write
        case wait
        /// Make this cluster the owner of the tiered storage data in the bucket. Before this step, this cluster has
        /// written a takeover request to the bucket and has waited. The current owner has not rejected the request
        /// during that wait.
        case takeOver
    }

    /// How many times a broker must read the same takeover request before it takes over the bucket's key prefix.
    ///
    /// The broker writes a takeover request to the bucket, and then reads the request repeatedly to check whether the
    /// current owner has rejected it. A fixed waiting time alone would not be safe. That time could pass during an
    /// outage of the object store, when the owner is unable to reject the request.
    private static let readsMin = 10
    /// The minimum time that a broker waits before it takes over a key prefix in the bucket from another cluster.
    ///
    /// A takeover begins with a request that is written to the bucket. The wait gives the current owner time to reject
    /// that request, and starts when this broker first reads the request.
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
