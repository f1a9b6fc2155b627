public import Bytes
public import Model

/// A response between replicas of the quorum.
public enum RaftResponse: Equatable, Sendable {
    case vote(VoteResponse)
    case beginEpoch(EpochResponse)
    case endEpoch(EpochResponse)
    case fetch(FetchResponse)
    case fetchSnapshot(FetchSnapshotResponse)
    case change(VoterChangeResponse)
    case features(FeaturesResponse)

    /// The current term and leader as known to the responding node. Every Raft response includes them.
    public struct KnownLeader: Hashable, Sendable {
        public let term: Term
        public let leader: BrokerID?
        public let address: QuorumAddress?

        public init(term: Term, leader: BrokerID?, address: QuorumAddress? = nil) {
            self.term = term
            self.leader = leader
            self.address = address
        }
    }

    public struct VoteResponse: Equatable, Sendable {
        public let error: ErrorCode
        public let knownLeader: KnownLeader
        public let isGranted: Bool

        public init(error: ErrorCode = .none, knownLeader: KnownLeader, isGranted: Bool = false) {
            self.error = error
            self.knownLeader = knownLeader
            self.isGranted = isGranted
        }
    }

    /// The response to BeginQuorumEpoch and EndQuorumEpoch.
    public struct EpochResponse: Equatable, Sendable {
        public let error: ErrorCode
        public let knownLeader: KnownLeader

        public init(error: ErrorCode = .none, knownLeader: KnownLeader) {
            self.error = error
            self.knownLeader = knownLeader
        }
    }

    public struct FetchResponse: Equatable, Sendable {
        public let error: ErrorCode
        public let knownLeader: KnownLeader
        /// The leader's high watermark, or `.none` while it is unknown.
        public let highWatermark: Offset
        public let logStart: Offset
        public let outcome: Outcome

        /// The result of a Fetch.
        public enum Outcome: Equatable, Sendable {
            /// Zero or more batches, starting at the fetch offset. On the leader, the Raft state machine leaves the
            /// bytes empty, and its caller reads them from the log.
            case records(SharedBytes)
            /// The logs diverge. The associated value is the largest epoch that they may share and its end offset on
            /// the leader.
            case diverging(OffsetAndEpoch)
            /// The follower must fetch this snapshot first.
            case snapshot(OffsetAndEpoch)
        }

        public init(
            error: ErrorCode = .none, knownLeader: KnownLeader, highWatermark: Offset = .none,
            logStart: Offset = .none, outcome: Outcome = .records(.empty)
        ) {
            self.error = error
            self.knownLeader = knownLeader
            self.highWatermark = highWatermark
            self.logStart = logStart
            self.outcome = outcome
        }
    }

    public struct FetchSnapshotResponse: Equatable, Sendable {
        public let error: ErrorCode
        public let knownLeader: KnownLeader
        public let id: OffsetAndEpoch
        /// The total size of the snapshot in bytes.
        public let size: Int64
        public let position: Int64
        /// The snapshot bytes in this response. On the leader, the Raft state machine leaves them empty, and its caller
        /// reads them from the snapshot file.
        public let bytes: SharedBytes

        public init(
            error: ErrorCode = .none, knownLeader: KnownLeader, id: OffsetAndEpoch,
            size: Int64 = 0,
            position: Int64 = 0, bytes: SharedBytes = .empty
        ) {
            self.error = error
            self.knownLeader = knownLeader
            self.id = id
            self.size = size
            self.position = position
            self.bytes = bytes
        }
    }

    public var knownLeader: KnownLeader {
        switch self {
        case .vote(let response): response.knownLeader
        case .beginEpoch(let response), .endEpoch(let response): response.knownLeader
        case .fetch(let response): response.knownLeader
        case .fetchSnapshot(let response): response.knownLeader
        case .change(let response): response.knownLeader
        case .features: KnownLeader(term: .zero, leader: nil)
        }
    }

    public var error: ErrorCode {
        switch self {
        case .vote(let response): response.error
        case .beginEpoch(let response), .endEpoch(let response): response.error
        case .fetch(let response): response.error
        case .fetchSnapshot(let response): response.error
        case .change(let response): response.error
        case .features(let response): response.error
        }
    }
}
