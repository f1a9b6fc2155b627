import Model

/// The state of the leader role, including the progress of the other replicas. Kafka's counterpart is `LeaderState`.
struct Leader: Equatable, Sendable {
    /// The log end offset at election. The high watermark may advance only to offsets above it (Raft §5.4.2).
    let epochStart: Offset
    /// Whether a record of this term has been committed, which makes the high watermark current.
    var hasCommitted = false
    let grantedBy: [ReplicaKey]
    /// When the previous leader stepped down voluntarily, or nil if it may have failed.
    let predecessorSteppedDownAt: Instant?
    /// The progress of every fetching voter and observer, ordered by id and then by first Fetch.
    var replicas: [ReplicaProgress] = []
    /// Voters that fetched since the check-quorum timer was last restarted.
    var recentFetchers: [BrokerID] = []
    /// The leader resigns unless a majority fetches by this time. `.distantFuture` if it is the only voter.
    var checkQuorumDeadline: Instant
    /// The last time by which a majority of the voters had fetched from this leader.
    var lastQuorumContact: Instant?
    var beginDeadline: Instant
    /// The voters that still need a BeginQuorumEpoch request.
    var unacknowledgedVoters: [BrokerID]
    /// For each voter, the time at which this leader sent the latest BeginQuorumEpoch that the voter accepted.
    var confirmations: [ReplicaKey: Instant] = [:]
    /// The time of the latest call of `Raft.requestConfirmation`.
    var confirmationRequestedAt: Instant?
    var delayedFetches: [DelayedFetch] = []
    /// The voter set change in progress. Only one is allowed at a time.
    var change: VoterChange?
    /// The UpdateRaftVoter details of the voters of a static quorum, in ascending order of id. They stay in memory
    /// until raising kraft.version writes them to the log (KIP-853).
    var voterUpdates: [VoterSet.Voter] = []

    /// A delayed Fetch that had no data to return. It waits for an append, a high watermark advance or its deadline.
    struct DelayedFetch: Equatable, Sendable {
        let token: RaftRequestToken
        let request: RaftRequest.FetchRequest
        let deadline: Instant
    }
}

/// The most recent leader known to a replica.
struct LastLeader: Equatable, Sendable {
    let id: BrokerID
    let term: Term
    /// When this replica learned from that leader that it had stepped down.
    var steppedDownAt: Instant?
}

/// The replication progress of one replica, derived from its Fetch requests.
struct ReplicaProgress: Equatable, Sendable {
    let key: ReplicaKey
    /// The replica's last fetch offset. A voter has fsynced all records below it.
    var logEnd = Offset.none
    var lastFetch = Instant(nanoseconds: .min)
    var lastFetchTime = Timestamp.none
    /// The last time at which the replica was caught up to the leader's log end offset.
    var lastCaughtUpTime = Timestamp.none
    /// The leader's log end offset at the time of the replica's last Fetch.
    var leaderEndAtLastFetch = Offset.none

    mutating func fetched(at offset: Offset, leaderEnd: Offset, now: Instant, wallTime: Timestamp) {
        if offset >= leaderEnd {
            lastCaughtUpTime = wallTime
        } else if leaderEndAtLastFetch > .zero, offset >= leaderEndAtLastFetch {
            lastCaughtUpTime = max(lastCaughtUpTime, lastFetchTime)
        }
        logEnd = offset
        lastFetch = now
        lastFetchTime = wallTime
        leaderEndAtLastFetch = leaderEnd
    }
}
