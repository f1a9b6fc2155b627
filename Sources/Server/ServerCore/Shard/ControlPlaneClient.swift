public import Model
public import PrivateMessages
public import Replication
public import WireMessages

/// The operations that the components of a shard request from the node's control plane.
///
/// All methods are called on the metadata loop, and completion handlers run there.
public protocol ControlPlaneClient: AnyObject, SendableMetatype {
    /// Sends an ISR change to the active controller.
    func propose(_ proposal: ISRProposal)
    /// Reports a replica's log directory to the active controller (KIP-858).
    func assign(_ key: PartitionKey, to directory: DirectoryID)
    /// Reports to the active controller that a transaction which wrote to a deleted topic was committed.
    func reportCommit(of producer: ProducerID, inDeletedTopic topic: TopicID)
    /// Sends a change of a cluster mirror to the active controller.
    func commit(
        _ request: CommitMirrorChangeRequest,
        _ completion: @escaping (Result<CommitMirrorChangeResponse, PeerError>) -> Void
    )
    /// Reports a failed log directory with the next heartbeat.
    func directoryFailed(_ id: DirectoryID)
    /// Requests that the checkpoint files of all log directories be rewritten soon.
    func requestCheckpoints(for reason: CheckpointReason)
    /// Stops the node because of an error that only an operator can resolve.
    func fail(_ message: String)
    /// Creates topics with their default settings. `completion` receives the errors of those that failed.
    func createTopics(
        _ names: [Identifier], _ completion: @escaping ([Identifier: ErrorCode]) -> Void)
    /// Creates topics with the given settings. `completion` receives the errors of those that failed.
    func createTopics(
        _ topics: [CreateTopicsRequest.CreatableTopic],
        _ completion: @escaping ([Identifier: ErrorCode]) -> Void)
    /// Calls `completion` with a new producer ID, or with a retriable error.
    func allocateProducerID(_ completion: @escaping (ErrorCode, ProducerID) -> Void)
    /// Reports that a follower has closed the connection on which it fetches.
    func followerDisconnected(_ follower: BrokerID)
    /// Reports that the connection on which a broker sends heartbeats to this controller has ended.
    func heartbeatConnectionLost(by broker: BrokerID, wasClosed: Bool)
}

/// An ISR change that a leader proposes to the controller.
public struct ISRProposal: Sendable, Equatable {
    public let key: PartitionKey
    public let change: ISRChange
    public let shard: Int

    public init(key: PartitionKey, change: ISRChange, shard: Int) {
        self.key = key
        self.change = change
        self.shard = shard
    }
}

/// The outcome of an ISR change, derived from the AlterPartition response.
public enum AlterPartitionOutcome: Equatable, Sendable {
    /// The partition's state after the change.
    case state(ReplicaAssignmentState)
    /// The controller definitely rejected the change. The previous ISR remains valid.
    case rejected
    /// The controller has a newer partition epoch, which may include the ISR change. The leader takes both the old and
    /// the proposed ISR into account until the metadata update arrives.
    case superseded
    /// The controller did not process the change. The broker retries it.
    case retriable

    public init(_ data: AlterPartitionResponse.PartitionData) {
        switch data.errorCode {
        case .none:
            self = .state(
                ReplicaAssignmentState(
                    leader: BrokerID(data.leaderID), leaderEpoch: LeaderEpoch(data.leaderEpoch),
                    partitionEpoch: PartitionEpoch(data.partitionEpoch), replicas: [],
                    inSyncReplicas: data.isr.map { BrokerID($0) },
                    isRecovering: data.leaderRecoveryState == 1))
        case .ineligibleReplica, .operationNotAttempted, .invalidRequest:
            self = .rejected
        case .fencedLeaderEpoch, .invalidUpdateVersion, .newLeaderElected, .unknownTopicId,
            .unknownTopicOrPartition:
            self = .superseded
        default:
            self = .retriable
        }
    }
}

extension ControlPlaneClient {
    public func requestCheckpoints() { requestCheckpoints(for: .changedOffsets) }
}

/// The reason for a rewrite of the checkpoint files, which determines whether the rewrite may be deferred.
public enum CheckpointReason: Sendable {
    /// The files have outdated offsets of a log, and the log or a request may be blocked until they are replaced.
    case changedOffsets
    /// The high watermark checkpoint does not list a new, empty log yet.
    case newLog
    /// A log or its first records were deleted. The log's own files already record the deletion.
    case deletion
}
