public import Model

/// A request between replicas of the quorum. Each case corresponds to one Kafka API and concerns
/// `__cluster_metadata-0`.
public enum RaftRequest: Equatable, Sendable {
    case vote(VoteRequest)
    case beginEpoch(BeginEpochRequest)
    case endEpoch(EndEpochRequest)
    case fetch(FetchRequest)
    case fetchSnapshot(FetchSnapshotRequest)
    case addVoter(AddVoterRequest)
    case removeVoter(RemoveVoterRequest)
    case updateVoter(UpdateVoterRequest)
    /// ApiVersions (18), which the leader sends to a new voter to learn its supported features. The state machine
    /// sends this request but never receives it.
    case features

    /// A Vote request (API key 52, v2), with which a candidate asks a voter for its vote or pre-vote.
    public struct VoteRequest: Equatable, Sendable {
        /// The candidate's term. For a pre-vote, the term has not been incremented yet.
        public let term: Term
        public let candidate: ReplicaKey
        /// The voter to which the request is addressed. Nil in v0, which lacks the field.
        public let voter: ReplicaKey?
        /// End offset and last epoch of the candidate's log.
        public let position: OffsetAndEpoch
        public let isPreVote: Bool

        public init(
            term: Term, candidate: ReplicaKey, voter: ReplicaKey?, position: OffsetAndEpoch,
            isPreVote: Bool
        ) {
            self.term = term
            self.candidate = candidate
            self.voter = voter
            self.position = position
            self.isPreVote = isPreVote
        }
    }

    /// A BeginQuorumEpoch request (API key 53, v1), with which a new leader announces its election.
    public struct BeginEpochRequest: Equatable, Sendable {
        public let term: Term
        public let leader: BrokerID
        public let voter: ReplicaKey?
        /// The leader's endpoints. Empty in v0, which lacks the field.
        public let endpoints: [VoterSet.Endpoint]

        public init(
            term: Term, leader: BrokerID, voter: ReplicaKey?, endpoints: [VoterSet.Endpoint]
        ) {
            self.term = term
            self.leader = leader
            self.voter = voter
            self.endpoints = endpoints
        }
    }

    /// An EndQuorumEpoch request (API key 54, v1), with which a leader announces its resignation.
    public struct EndEpochRequest: Equatable, Sendable {
        public let term: Term
        public let leader: BrokerID
        /// The preferred successors, ordered by log end offset with the highest first.
        public let successors: [ReplicaKey]
        public let endpoints: [VoterSet.Endpoint]

        public init(
            term: Term, leader: BrokerID, successors: [ReplicaKey],
            endpoints: [VoterSet.Endpoint]
        ) {
            self.term = term
            self.leader = leader
            self.successors = successors
            self.endpoints = endpoints
        }
    }

    /// A Fetch request (API key 1, v17 and later), with which a replica reads the metadata log from the leader.
    public struct FetchRequest: Equatable, Sendable {
        public let term: Term
        /// The fetching replica. Id -1 denotes a consumer.
        public let replica: ReplicaKey
        /// The follower's log end offset. A voter guarantees that all records below it are durable.
        public let offset: Offset
        public let lastEpoch: LeaderEpoch
        /// The follower's high watermark: `.none` if it is unknown, and nil before v18, which added the field.
        public let highWatermark: Offset?
        public let maxWait: Duration
        public let maxBytes: Int
        /// The checksum of the first batch of the follower's log, or nil if that batch is not committed. The leader
        /// compares the value with the checksum of its own first batch, to detect a follower with an unrelated log
        /// (docs/design/quorum.md). The I/O code outside the Raft state machine sets and compares the value. Apache
        /// Kafka does not send it.
        public var logOrigin: UInt32?

        public init(
            term: Term, replica: ReplicaKey, offset: Offset, lastEpoch: LeaderEpoch,
            highWatermark: Offset?, maxWait: Duration, maxBytes: Int
        ) {
            self.term = term
            self.replica = replica
            self.offset = offset
            self.lastEpoch = lastEpoch
            self.highWatermark = highWatermark
            self.maxWait = maxWait
            self.maxBytes = maxBytes
        }
    }

    /// A FetchSnapshot request (API key 59), with which a replica downloads a chunk of the leader's snapshot.
    public struct FetchSnapshotRequest: Equatable, Sendable {
        public let term: Term
        public let replica: ReplicaKey
        public let id: OffsetAndEpoch
        public let position: Int64
        public let maxBytes: Int

        public init(
            term: Term, replica: ReplicaKey, id: OffsetAndEpoch, position: Int64, maxBytes: Int
        ) {
            self.term = term
            self.replica = replica
            self.id = id
            self.position = position
            self.maxBytes = maxBytes
        }
    }

    /// The id of the sending replica, or nil if the request does not identify its sender.
    var sender: BrokerID? {
        switch self {
        case .vote(let vote): vote.candidate.id
        case .beginEpoch(let begin): begin.leader
        case .endEpoch(let end): end.leader
        case .fetch(let fetch): fetch.replica.id
        case .fetchSnapshot(let fetch): fetch.replica.id
        case .addVoter, .removeVoter, .updateVoter, .features: nil
        }
    }

    /// The sender's term, or zero if the request carries none.
    public var term: Term {
        switch self {
        case .vote(let vote): vote.term
        case .beginEpoch(let begin): begin.term
        case .endEpoch(let end): end.term
        case .fetch(let fetch): fetch.term
        case .fetchSnapshot(let fetch): fetch.term
        case .updateVoter(let update): update.term
        case .addVoter, .removeVoter, .features: .zero
        }
    }
}
