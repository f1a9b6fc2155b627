internal import Model

/// The retry state of an admin operation on one topic. It decides whether an error may be the result of an earlier
/// attempt that succeeded without the client's knowledge.
///
/// CreateTopics, DeleteTopics and CreatePartitions are not idempotent: the retry of a successful request fails, for
/// example with TOPIC_ALREADY_EXISTS. The protocol does not identify the request that made a change, so a concurrent
/// identical change by another client is indistinguishable from an earlier attempt.
struct TopicOperationRetryState {
    enum Kind {
        case create
        case delete
        case addPartitions(total: Int)
    }

    /// The state of a topic in the metadata of a broker.
    enum TopicState: Equatable {
        /// The topic's state could not be read, for example because the client may not describe the topic.
        case unknown
        case absent
        /// The topic existed with this number of partitions.
        case partitions(Int)
    }

    private let kind: Kind
    private let before: TopicState
    private var mayHaveSucceeded = false

    init(_ kind: Kind, before: TopicState) {
        self.kind = kind
        self.before = before
    }

    /// Notes whether an attempt that returned `code` may have changed the topic. A controller that times out or loses
    /// its leadership may already have appended the change, and the change may still be committed.
    mutating func record(_ code: ErrorCode, afterLostResponse: Bool) {
        if afterLostResponse || [.none, .requestTimedOut, .notController].contains(code) {
            mayHaveSucceeded = true
        }
    }

    /// Returns true if the error may have been caused by the client's own earlier attempt. This requires that `code`
    /// reports the change as already made, that an earlier attempt may have succeeded, and that the change is not known
    /// to predate the first attempt.
    func mayBeCausedByEarlierAttempt(_ code: ErrorCode) -> Bool {
        guard mayHaveSucceeded else { return false }
        switch kind {
        case .create:
            return code == .topicAlreadyExists && (before == .absent || before == .unknown)
        case .delete:
            return (code == .unknownTopicOrPartition || code == .unknownTopicId)
                && before != .absent
        case .addPartitions(let total):
            if case .partitions(let count) = before, count >= total { return false }
            return code == .invalidPartitions
        }
    }
}
