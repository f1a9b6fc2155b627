public import Model

extension RaftRequest {
    /// AddRaftVoter (80), v1. Sent by an admin client, or by a controller that joins automatically.
    public struct AddVoterRequest: Equatable, Sendable {
        public let voter: ReplicaKey
        public let endpoints: [VoterSet.Endpoint]
        /// The caller's timeout, or zero if the request specifies none.
        public let timeout: Duration
        /// Whether the response waits for the commit. A controller that adds itself cannot wait, because the commit may
        /// need its own fetches.
        public let waitsForCommit: Bool

        public init(
            voter: ReplicaKey, endpoints: [VoterSet.Endpoint], timeout: Duration = .zero,
            waitsForCommit: Bool = true
        ) {
            self.voter = voter
            self.endpoints = endpoints
            self.timeout = timeout
            self.waitsForCommit = waitsForCommit
        }
    }

    /// A RemoveRaftVoter request (API key 81), which removes a voter from the quorum.
    public struct RemoveVoterRequest: Equatable, Sendable {
        public let voter: ReplicaKey

        public init(voter: ReplicaKey) { self.voter = voter }
    }

    /// UpdateRaftVoter (82). A voter reports its endpoints and supported versions to the leader.
    public struct UpdateVoterRequest: Equatable, Sendable {
        /// The sender's term, or a negative value if it is unknown.
        public let term: Term
        public let voter: VoterSet.Voter

        public init(term: Term, voter: VoterSet.Voter) {
            self.term = term
            self.voter = voter
        }
    }
}

extension RaftResponse {
    /// The response to AddRaftVoter, RemoveRaftVoter and UpdateRaftVoter.
    public struct VoterChangeResponse: Equatable, Sendable {
        public let error: ErrorCode
        public let message: String?
        public let knownLeader: KnownLeader

        public init(error: ErrorCode = .none, message: String? = nil, knownLeader: KnownLeader) {
            self.error = error
            self.message = message
            self.knownLeader = knownLeader
        }
    }

    /// The relevant parts of the ApiVersions (18) response from a node that is being added as a voter.
    public struct FeaturesResponse: Equatable, Sendable {
        public let error: ErrorCode
        /// The supported levels of `kraft.version`, or nil if the node does not list the feature.
        public let kraftVersions: ClosedRange<Int16>?
        /// Whether the listener supports the Vote API. A broker listener does not.
        public let supportsVoteAPI: Bool

        public init(
            error: ErrorCode = .none, kraftVersions: ClosedRange<Int16>?, supportsVoteAPI: Bool
        ) {
            self.error = error
            self.kraftVersions = kraftVersions
            self.supportsVoteAPI = supportsVoteAPI
        }
    }
}
