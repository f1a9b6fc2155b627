public import Bytes
public import Model

extension Raft {
    /// A response between replicas of the quorum.
    public enum Response: Equatable, Sendable {
        case vote(VoteResponse)
        case beginEpoch(EpochResponse)
        case endEpoch(EpochResponse)
        case fetch(FetchResponse)
        case fetchSnapshot(FetchSnapshotResponse)
        case change(ChangeResponse)
        case features(FeaturesResponse)

        /// The current term and leader as known to the responding node. Every Raft response includes them.
        public struct Standing: Hashable, Sendable {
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
            public let standing: Standing
            public let isGranted: Bool

            public init(error: ErrorCode = .none, standing: Standing, isGranted: Bool = false) {
                self.error = error
                self.standing = standing
                self.isGranted = isGranted
            }
        }

        /// The response to BeginQuorumEpoch and EndQuorumEpoch.
        public struct EpochResponse: Equatable, Sendable {
            public let error: ErrorCode
            public let standing: Standing

            public init(error: ErrorCode = .none, standing: Standing) {
                self.error = error
                self.standing = standing
            }
        }

        public struct FetchResponse: Equatable, Sendable {
            public let error: ErrorCode
            public let standing: Standing
            /// The leader's high watermark, or `.none` while it is unknown.
            public let highWatermark: Offset
            public let logStart: Offset
            public let outcome: Outcome

            /// The result of a Fetch.
            public enum Outcome: Equatable, Sendable {
                /// Zero or more batches, starting at the fetch offset. The leader's state machine leaves the bytes
                /// empty, and its effect specifies the range for the driver to read.
                case records(SharedBytes)
                /// The logs diverge. The payload is the largest epoch that they may share and its end offset on the
                /// leader.
                case diverging(OffsetAndEpoch)
                /// The follower must fetch this snapshot first.
                case snapshot(OffsetAndEpoch)
            }

            public init(
                error: ErrorCode = .none, standing: Standing, highWatermark: Offset = .none,
                logStart: Offset = .none, outcome: Outcome = .records(.empty)
            ) {
                self.error = error
                self.standing = standing
                self.highWatermark = highWatermark
                self.logStart = logStart
                self.outcome = outcome
            }
        }

        public struct FetchSnapshotResponse: Equatable, Sendable {
            public let error: ErrorCode
            public let standing: Standing
            public let id: OffsetAndEpoch
            /// The total size of the snapshot in bytes.
            public let size: Int64
            public let position: Int64
            /// The chunk. The leader's state machine leaves it empty, and its effect specifies the range for the driver
            /// to read.
            public let bytes: SharedBytes

            public init(
                error: ErrorCode = .none, standing: Standing, id: OffsetAndEpoch, size: Int64 = 0,
                position: Int64 = 0, bytes: SharedBytes = .empty
            ) {
                self.error = error
                self.standing = standing
                self.id = id
                self.size = size
                self.position = position
                self.bytes = bytes
            }
        }

        public var standing: Standing {
            switch self {
            case .vote(let answer): answer.standing
            case .beginEpoch(let answer), .endEpoch(let answer): answer.standing
            case .fetch(let answer): answer.standing
            case .fetchSnapshot(let answer): answer.standing
            case .change(let answer): answer.standing
            case .features: Standing(term: .zero, leader: nil)
            }
        }

        public var error: ErrorCode {
            switch self {
            case .vote(let answer): answer.error
            case .beginEpoch(let answer), .endEpoch(let answer): answer.error
            case .fetch(let answer): answer.error
            case .fetchSnapshot(let answer): answer.error
            case .change(let answer): answer.error
            case .features(let answer): answer.error
            }
        }
    }
}
