public import Model

/// The progress of a broker's attempt to take over a key prefix in the tiered storage bucket
/// (docs/design/tiered-storage.md).
///
/// A cluster cannot prove that it owns the prefix after all of its machines have rebooted or moved. It could just as
/// well be a second cluster that runs on copies of the owner's disks.
///
/// Such a cluster therefore writes a takeover request, called the *claim*, to the object that names the bucket's owner.
/// The claim is a random ID. If another cluster owns the prefix and is running, that cluster removes the claim within
/// one interval of its tiered storage task. If the claim remains, no other cluster is using the prefix.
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
    /// The minimum time that a broker waits before it takes over another cluster's key prefix in the bucket. During
    /// this time, the owning cluster can reject the takeover request. The wait ends only when this time has elapsed and
    /// the broker has also read the request `readsMin` times.
    private static let ageMin = Duration.seconds(15)

    private var pending: (id: String, since: Instant, reads: Int)?

    public init() {}

    /// Returns the next step of this broker's attempt to take over the key prefix in the bucket. Call this method after
    /// each periodic read of the object that names the bucket's owner.
    ///
    /// - Parameter id: The ID of the takeover request that is stored in that object, or nil if the object contains no
    ///   request. Any broker may have written the request.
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
