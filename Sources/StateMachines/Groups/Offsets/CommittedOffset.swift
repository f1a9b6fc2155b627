internal import InternalRecords
public import Model

/// A group's committed offset for one partition. Kafka's equivalent is `OffsetAndMetadata`.
public struct CommittedOffset: Equatable, Sendable {
    public let offset: Offset
    /// The leader epoch of the last consumed record, or `.none` if the client did not provide it.
    public let leaderEpoch: LeaderEpoch
    /// Arbitrary metadata that the client stored with the offset.
    public let metadata: String
    public let commitTime: Timestamp
    /// An explicit expiry time. Only old clients set one.
    let expiryTime: Timestamp?
    /// The topic ID, or zero if it was unknown at commit time.
    public let topicID: TopicID
    /// A sequence number that orders offset commits as they are replayed. A later commit has a larger number.
    let order: UInt64

    init(_ value: OffsetCommitValue, order: UInt64) {
        self.order = order
        offset = Offset(value.offset)
        leaderEpoch = LeaderEpoch(value.leaderEpoch)
        metadata = value.metadata
        commitTime = Timestamp(value.commitTimestamp)
        expiryTime = value.expireTimestamp < 0 ? nil : Timestamp(value.expireTimestamp)
        topicID = TopicID(value.topicID)
    }

    /// Returns true if the explicit expiry time has passed or, without one, if `retention` has elapsed from `since`.
    func isExpired(since: Timestamp, retention: Duration, at now: Timestamp) -> Bool {
        if let expiryTime { return now >= expiryTime }
        return now - since >= retention
    }
}
