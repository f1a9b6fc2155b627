import Model

/// The voter set change that a leader has in progress (KIP-853).
///
/// To add a voter, the leader first sends an ApiVersions request to the new voter. To remove a voter, the leader first
/// waits until a majority of the remaining voters has fetched. The leader then proposes a record with the new voter
/// set, and the caller of the state machine appends that record to the log. The change is complete once a majority of
/// the new voter set has replicated the record.
struct VoterChange: Equatable, Sendable {
    enum Step: Equatable, Sendable {
        /// The leader is waiting for the new voter's ApiVersions response.
        case awaitingApiVersions(ReplicaKey, endpoints: [VoterSet.Endpoint])
        /// The leader has received a request to remove a voter. It waits until a majority of the remaining voters has
        /// sent a new Fetch request.
        case awaitingFetches(removing: ReplicaKey, since: Instant)
        case proposed(RaftVotersRecord)
        /// The driver is appending the record.
        case writing
        case written(at: Offset)
    }

    /// The token of the request that asked for this voter set change, or nil if the leader initiated the change.
    let token: RaftRequestToken?
    /// Whether the response waits for the commit. If false, the response is sent once the record is appended.
    let waitsForCommit: Bool
    var step: Step
    var deadline: Instant
}

extension VoterSet {
    /// Returns the set with `voter` added. The voter's id must not be in the set yet.
    func adding(_ voter: Voter) -> VoterSet { VoterSet(voters + [voter]) }

    func removing(_ key: ReplicaKey) -> VoterSet { VoterSet(voters.filter { $0.key != key }) }

    /// Returns the set with the entry of `voter` updated, or nil if `voter` is not a member or is unchanged.
    func updating(_ voter: Voter) -> VoterSet? {
        guard let known = self[voter.key.id], known.matches(voter.key), known != voter else {
            return nil
        }
        return VoterSet(voters.map { $0.key.id == voter.key.id ? voter : $0 })
    }
}
