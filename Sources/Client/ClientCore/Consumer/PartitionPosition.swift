internal import Bytes
internal import Model

/// The consumer's position and fetch state for one partition.
///
///     awaitingCommittedOffset ──OffsetFetch response──► fetching      (a group member starts here)
///           │ none
///           ▼
///     awaitingOffset ──ListOffsets response──► fetching ──offset out of range──► awaitingOffset
///                                                ▲
///                                                └─ seek, truncation
///
/// When the topic gets a new ID, any state with a position changes to `topicRecreated`, and then to `awaitingOffset`.
/// After an error, the state is unchanged and the request is retried after a backoff.
struct PartitionPosition: Sendable {
    enum State: Hashable, Sendable {
        /// The position is unknown until the group's committed offset has been fetched.
        case awaitingCommittedOffset
        /// The position is unknown until a ListOffsets lookup completes. `isInFlight` is true while the request is in
        /// flight.
        case awaitingOffset(OffsetReset, isInFlight: Bool)
        case fetching
        /// The topic was recreated, and the application has not received the notice yet. Seeks have no effect, because
        /// their offsets refer to the deleted topic.
        case topicRecreated
    }

    let partition: TopicPartition
    var state: State
    /// The next offset to fetch. It is ahead of `position` while fetched records are buffered.
    var fetchOffset: Offset
    /// The leader epoch of the record before `fetchOffset`. The leader uses it to detect log divergence (KIP-320,
    /// KIP-595).
    var fetchEpoch = LeaderEpoch.none
    /// The next offset to return to the application, or `.none` while it is unknown.
    var position: Offset
    var isPaused = false
    /// True while the partition is being revoked. Its records are neither fetched nor returned.
    var isPendingRevocation = false
    /// True until the rebalance listener has handled this partition's `assigned` event.
    var isAwaitingListener = false
    /// True if records have been returned to the application since the last seek or reset.
    var hasReturnedRecords = false
    /// The leader epoch of the record just before the consumer's position.
    var positionEpoch = LeaderEpoch.none
    /// The offset up to which the application has processed records: the position at the start of its last poll.
    var consumed = Offset.none
    var consumedEpoch = LeaderEpoch.none
    /// A counter that each seek increments, so that responses to earlier requests are ignored.
    var generation = 0
    /// A number that differs for each assignment of the partition to this consumer.
    var assignment = 0
    /// The end of the retry backoff. A leader change ends the backoff early.
    var notBefore = Instant.zero
    var triedEpoch = LeaderEpoch.none
    var failures = 0
    /// The number of bytes fetched but not yet returned to the application.
    var bufferedBytes = 0
    var highWatermark = Offset.none
    var lastStableOffset = Offset.none
    var logStartOffset = Offset.none
    /// The preferred read replica and the time at which the preference expires (KIP-392).
    var preferredReplica: (node: BrokerID, until: Instant)?
    /// The ID of the topic to which the position refers, or `.zero` while it is unknown.
    var topicID = TopicID.zero
    /// The ID of the deleted topic, and the time until which a broker with stale metadata may still report that ID.
    var formerTopic: (id: TopicID, until: Instant)?
    /// True if `topicID` comes from an earlier assignment of the topic, and the metadata has not confirmed the ID yet.
    var isTopicIDInherited = false
    /// The time since which the metadata has lacked the topic.
    var missingSince: Instant?
    /// True if the topic has been missing for long enough to count as deleted.
    var isTopicDeleted = false
    /// The offset that was out of range, while the consumer looks up its new position.
    var lostOffset: Offset?
    /// The error that polls throw while the partition has no position and `auto.offset.reset` is `none`.
    var missingPositionError: ClientError?

    init(_ partition: TopicPartition, at start: OffsetReset) {
        self.partition = partition
        state = .awaitingOffset(start, isInFlight: false)
        fetchOffset = .none
        position = .none
    }

    init(_ partition: TopicPartition, at offset: Offset, in topicID: TopicID = .zero) {
        self.topicID = topicID
        self.partition = partition
        state = .fetching
        fetchOffset = offset
        position = offset
    }

    /// Creates the state of a group-assigned partition. The committed offset or a seek sets its position later.
    init(awaitingCommittedOffsetOf partition: TopicPartition) {
        self.partition = partition
        state = .awaitingCommittedOffset
        fetchOffset = .none
        position = .none
    }

    /// Moves the position to `offset`. The leader epoch of the preceding record becomes unknown.
    mutating func seek(to offset: Offset) {
        (lostOffset, missingPositionError) = (nil, nil)
        generation += 1
        hasReturnedRecords = false
        state = .fetching
        fetchOffset = offset
        fetchEpoch = .none
        position = offset
        positionEpoch = .none
        bufferedBytes = 0
        notBefore = .zero
    }

    /// Rewinds `fetchOffset` to `position`, so that dropped records are fetched again. Also invalidates any in-flight
    /// fetch, because it starts after the dropped records.
    mutating func dropFetched() {
        guard position != .none else { return }
        generation += 1
        fetchOffset = position
        fetchEpoch = positionEpoch
        bufferedBytes = 0
    }

    mutating func reset(to reset: OffsetReset) {
        (lostOffset, missingPositionError) = (nil, nil)
        generation += 1
        hasReturnedRecords = false
        state = .awaitingOffset(reset, isInFlight: false)
        fetchEpoch = .none
        position = .none
        positionEpoch = .none
        bufferedBytes = 0
    }

    /// Returns true if the partition is fetchable and has fewer than `limit` bytes buffered.
    func isFetchable(below limit: Int) -> Bool {
        guard case .fetching = state, !isPaused, !isPendingRevocation, !isAwaitingListener else {
            return false
        }
        return bufferedBytes < limit
    }

    /// Returns true if the backoff has ended or the leader has changed.
    func isReady(leaderEpoch: LeaderEpoch, now: Instant) -> Bool {
        now >= notBefore || leaderEpoch > triedEpoch
    }
}
