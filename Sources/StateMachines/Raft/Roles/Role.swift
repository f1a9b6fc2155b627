import Model

/// The current role of a quorum replica. Each case holds only the state that is valid in that role.
///
/// The table lists the legal transitions (KIP-595, KIP-996). Any other transition is a bug and traps.
///
/// | from | to | when |
/// |---|---|---|
/// | any | unattached | a higher term is seen without a reachable leader |
/// | any | follower | the leader of a higher term is discovered |
/// | unattached, prospective, candidate, follower | follower | the leader of this term is discovered |
/// | unattached, follower, candidate | prospective | the election or fetch timeout expires (voters only) |
/// | prospective | candidate | a majority grants the pre-vote; the term is incremented |
/// | prospective | follower, unattached | the pre-vote fails or times out; follower if a leader is known |
/// | candidate | leader | a majority grants its vote |
/// | leader | resigned | the leader steps down or loses contact with the majority |
/// | resigned | unattached | the election timeout expires; the term is incremented |
enum Role: Equatable, Sendable {
    case unattached(Unattached)
    case prospective(Prospective)
    case candidate(Candidate)
    case leader(Leader)
    case follower(Follower)
    case resigned(Resigned)

    var name: RoleName {
        switch self {
        case .unattached: .unattached
        case .prospective: .prospective
        case .candidate: .candidate
        case .leader: .leader
        case .follower: .follower
        case .resigned: .resigned
        }
    }

    /// Returns whether KRaft allows the role transition. The documentation of `Role` lists the legal transitions.
    static func isLegal(from: RoleName, to: RoleName, termRises: Bool) -> Bool {
        switch (from, to) {
        case (_, .unattached):
            termRises || from == .prospective || from == .unattached
        case (_, .follower):
            termRises || (from != .leader && from != .resigned)
        case (.unattached, .prospective), (.follower, .prospective), (.candidate, .prospective):
            !termRises
        case (.prospective, .candidate): termRises
        case (.candidate, .leader), (.leader, .resigned): !termRises
        default: false
        }
    }
}

/// The name of a role, for metrics and logs.
public enum RoleName: String, Hashable, Sendable, CaseIterable {
    case unattached, prospective, candidate, leader, follower, resigned
}

/// The state of a replica that knows the term but has no address for its leader.
struct Unattached: Equatable, Sendable {
    /// The leader's id, which may be known without its address.
    var leader: BrokerID?
    var voted: ReplicaKey?
    /// When a voter starts a pre-vote. Observers ignore it.
    var electionDeadline: Instant
}

/// The state of a voter that is running a pre-vote. The term is not incremented yet, so a partitioned node cannot
/// disrupt the quorum (KIP-996).
struct Prospective: Equatable, Sendable {
    var leader: BrokerID?
    var leaderAddress: QuorumAddress?
    var voted: ReplicaKey?
    var tally: VoteTally
    var electionDeadline: Instant
}

/// The state of a voter that has incremented the term, voted for itself and is requesting votes.
struct Candidate: Equatable, Sendable {
    var tally: VoteTally
    var electionDeadline: Instant
}

/// The state of a replica that fetches from a known leader.
struct Follower: Equatable, Sendable {
    let leader: BrokerID
    var address: QuorumAddress
    var voted: ReplicaKey?
    /// When the fetch timeout expires and a voter starts a pre-vote.
    var fetchDeadline: Instant
    /// Whether a Fetch from this leader has succeeded, or this leader's BeginQuorumEpoch has arrived. The follower
    /// grants pre-votes only while this is false.
    var hasLeaderContact = false
    /// Whether the connection to the leader was lost and no response has arrived since. If so, the next Fetch requests
    /// an immediate response.
    var suspectsLeaderFailure = false
    /// True if the latest Fetch response showed that the leader lacks committed records that this follower has. The
    /// follower then lets its fetch timeout expire, so that another leader can be elected.
    var isLeaderRejected = false
    /// When the follower next checks whether to send UpdateRaftVoter or an auto-join request.
    var voterRequestDue: Instant
    /// Whether the leader of a static quorum has acknowledged this voter's UpdateRaftVoter.
    var isVoterUpdateAcknowledged = false
    /// Whether the driver is appending fetched records. No other Fetch is sent in the meantime.
    var isAppending = false
    /// The high watermark from the Fetch response whose records are being appended.
    var reportedHighWatermark = Offset.none
    /// The snapshot download in progress.
    var download: Download?

    struct Download: Equatable, Sendable {
        let id: OffsetAndEpoch
        /// The number of snapshot bytes received so far.
        var position: Int64
        /// Whether all bytes have arrived and the driver is installing the snapshot.
        var isComplete = false
    }
}

/// The state of a leader that has stepped down. It serves no fetches, grants no vote in this term, and sends
/// EndQuorumEpoch to each voter until it is acknowledged.
struct Resigned: Equatable, Sendable {
    /// The preferred successors, ordered by log end offset with the highest first.
    let successors: [ReplicaKey]
    /// The voters that have not acknowledged EndQuorumEpoch.
    var unacknowledged: [BrokerID]
    var electionDeadline: Instant
}

/// The votes granted and rejected in one election or pre-vote. Kafka's counterpart is `EpochElection`.
struct VoteTally: Equatable, Sendable {
    private(set) var granted: [ReplicaKey]
    private(set) var rejected: [BrokerID] = []

    init(own: ReplicaKey) { granted = [own] }

    func hasResponse(from id: BrokerID) -> Bool {
        granted.contains { $0.id == id } || rejected.contains(id)
    }

    mutating func count(_ voter: ReplicaKey, isGranted: Bool) {
        guard !hasResponse(from: voter.id) else { return }
        if isGranted { granted.append(voter) } else { rejected.append(voter.id) }
    }

    /// Returns whether a majority of the current voters granted the vote. The set may have changed during the election.
    func isWon(in voters: VoterSet) -> Bool {
        granted.count(where: { voters.contains($0) }) >= voters.majority
    }

    func isLost(in voters: VoterSet) -> Bool {
        voters.voters.count - rejected.count(where: { voters[$0] != nil }) < voters.majority
    }
}
