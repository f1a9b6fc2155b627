public import Model

/// The progress of a broker's claim to the prefix of a bucket (docs/design/tiered-storage.md).
///
/// A cluster that has the owner's token but no confirmed broker is either the owner after a reboot or a move, or a copy
/// of the owner. The cluster writes a claim to the owner object. A running owner removes the claim within one task
/// interval, so a claim that stays shows that no other cluster is using the prefix.
public struct OwnershipClaim: Sendable {
    public enum Step: Hashable, Sendable {
        /// Write a new claim to the owner object.
        case write
        case wait
        /// Replace the owner object, because the owner has not rejected the claim.
        case takeOver
    }

    /// The number of reads, one per task interval, that must find the same claim. Counting reads instead of time
    /// excludes an outage of the store, during which the owner cannot reject the claim.
    private static let readsMin = 10
    /// The minimum age of a successful claim, which applies if the task interval is short.
    private static let ageMin = Duration.seconds(15)

    private var pending: (id: String, since: Instant, reads: Int)?

    public init() {}

    /// Processes the result of a periodic read of the owner object.
    ///
    /// - Parameter id: The claim in the owner object, which any broker may have written.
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
