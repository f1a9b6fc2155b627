public import Model

/// The progress of a broker's attempt to take over a key prefix in the tiered storage bucket
/// (docs/design/tiered-storage.md).
///
/// A takeover is needed after all machines of a cluster have rebooted or moved. From then on, the cluster cannot tell
/// whether it is the original owner of the prefix, or a clone that runs on copies of the owner's disks.
///
/// To find out, a broker writes a takeover request to the object that names the owner. The request is a random ID, and
/// is called a *claim*. If the owner is another cluster that is still running, the next run of its periodic tiered
/// storage task removes the claim. If the claim stays in place, no other cluster is using the prefix.
public struct OwnershipClaim: Sendable {
    public enum Step: Hashable, Sendable {
        /// Request to take over the key prefix in the bucket. The broker stores the new request in the bucket, in the
        /// object that identifies the current owner.
        case write
        case wait
        /// Make this cluster the owner of the key prefix in the bucket. The previous owner has had time to reject the
        /// takeover request, and has not done so.
        case takeOver
    }

    /// The number of periodic reads that must find the same takeover request in the bucket before the takeover
    /// proceeds. The wait gives the bucket's current owner time to reject the request. The wait is measured in reads so
    /// that an outage of the object store, during which the owner cannot reject the request, does not count.
    private static let readsMin = 10
    /// The minimum time for which a takeover request must stay in the bucket before the broker takes over the key
    /// prefix. The delay gives the current owner time to reject the request. In addition, `readsMin` of the broker's
    /// periodic reads must have found the request in the bucket.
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
