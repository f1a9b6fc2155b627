public import Model

/// One offset that a client commits.
public struct OffsetEntry: Equatable, Sendable {
    public let topic: Identifier
    public let topicID: TopicID
    public let partition: Int32
    public var offset = Offset.zero
    public var leaderEpoch = LeaderEpoch.none
    public var metadata: String?
    /// What the broker knows to be wrong with it already, such as an unknown topic.
    public var error = ErrorCode.none

    public init(topic: Identifier, topicID: TopicID, partition: Int32) {
        self.topic = topic
        self.topicID = topicID
        self.partition = partition
    }
}

/// Offsets that a client commits.
public struct OffsetCommit: Equatable, Sendable {
    public let groupID: Identifier
    public let claim: MemberClaim
    public var entries: [OffsetEntry] = []
    /// How long the client wants them kept; nil for the broker's own time.
    public var retention: Duration?
    /// The client knows the errors of the consumer protocol.
    public var knowsEpochs = true

    public init(_ groupID: Identifier, _ claim: MemberClaim) {
        self.groupID = groupID
        self.claim = claim
    }
}
