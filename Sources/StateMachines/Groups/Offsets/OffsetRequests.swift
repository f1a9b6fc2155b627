public import Model

/// One offset that a client commits.
public struct OffsetCommitEntry: Equatable, Sendable {
    public let topic: Identifier
    public let topicID: TopicID
    public let partition: Int32
    public var offset = Offset.zero
    public var leaderEpoch = LeaderEpoch.none
    public var metadata: String?
    /// An error that the broker found before the request reached the group coordinator, such as an unknown topic.
    public var error = ErrorCode.none

    public init(topic: Identifier, topicID: TopicID, partition: Int32) {
        self.topic = topic
        self.topicID = topicID
        self.partition = partition
    }
}

/// An OffsetCommit or TxnOffsetCommit request.
public struct OffsetCommit: Equatable, Sendable {
    public let groupID: Identifier
    public let memberIdentity: MemberIdentity
    public var entries: [OffsetCommitEntry] = []
    /// The retention time that the client requested, or nil for the broker default.
    public var retention: Duration?
    /// True if the request version supports the member epochs and error codes of the consumer protocol.
    public var supportsMemberEpoch = true
    /// True if a TxnOffsetCommit version supports GROUP_ID_NOT_FOUND and STALE_MEMBER_EPOCH (KIP-1319). Older versions
    /// receive ILLEGAL_GENERATION instead.
    public var supportsTransactionalEpochErrors = false

    public init(_ groupID: Identifier, _ memberIdentity: MemberIdentity) {
        self.groupID = groupID
        self.memberIdentity = memberIdentity
    }
}
