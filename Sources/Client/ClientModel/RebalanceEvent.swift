public import Model

/// A change to a group member's assignment, or the failure of a background commit.
public enum RebalanceEvent: Hashable, Sendable {
    /// These partitions were assigned. The consumer reads each from its committed offset.
    case assigned([TopicPartition])
    /// These partitions will be released once the listener has handled this event. Their offsets can still be
    /// committed.
    case revoked([TopicPartition])
    /// These partitions may already belong to other members, because the group rebalanced without this member.
    case lost([TopicPartition])
    /// An automatic or asynchronous offset commit failed.
    case commitFailed(ClientError)
}

/// A committed offset with its leader epoch and metadata, like Kafka's `OffsetAndMetadata`.
public struct CommittedOffset: Hashable, Sendable {
    /// The next offset to read.
    public var offset: Offset
    /// The leader epoch of the last consumed record, or `.none` if unknown (KIP-320).
    public var leaderEpoch: LeaderEpoch
    /// An application-defined string stored with the offset.
    public var metadata: String

    public init(_ offset: Offset, leaderEpoch: LeaderEpoch = .none, metadata: String = "") {
        self.offset = offset
        self.leaderEpoch = leaderEpoch
        self.metadata = metadata
    }
}
