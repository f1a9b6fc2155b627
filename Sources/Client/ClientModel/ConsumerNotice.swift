public import Model

/// An event after which a consumer continues, but not with the record that the application expects. Every user of a
/// consumer must report notices, because the application may have missed or repeated records.
public enum ConsumerNotice: Hashable, Sendable {
    /// The reason why a consumer is no longer a member of its group.
    public enum Departure: Hashable, Sendable {
        /// The application did not poll within this `max.poll.interval.ms`.
        case pollIntervalExceeded(Duration)
        /// The coordinator no longer knows the member, usually because its session has expired.
        case sessionExpired
        /// The coordinator rejected the member's generation or epoch.
        case fenced
    }

    /// The topic that the consumer has been reading no longer exists. The consumer waits for it to return.
    case topicDeleted(TopicPartition)
    /// The topic was deleted and created again. The consumer reads the new topic from its beginning.
    case topicRecreated(TopicPartition, formerID: TopicID, newID: TopicID)
    /// The partition no longer has the consumer's position, because of retention, DeleteRecords or truncation. The
    /// consumer continues at `actual` instead of `expected`.
    case recordsLost(TopicPartition, expected: Offset, actual: Offset)
    /// The consumer has lost its partitions without a commit, and joins the group again.
    case leftGroup(Identifier, Departure)
}

extension ConsumerNotice: CustomStringConvertible {
    public var description: String {
        switch self {
        case .topicDeleted(let partition):
            "Partition \(partition) no longer exists, because its topic was deleted."
        case .topicRecreated(let partition, _, _):
            "Topic \(partition.topic) was deleted and created again. The last records of the deleted topic may not "
                + "have been read. Reading continues at the beginning of \(partition)."
        case .recordsLost(let partition, let expected, let actual) where actual > expected:
            "Offsets \(expected.rawValue) to \(actual.rawValue - 1) of \(partition) were skipped, because the "
                + "partition no longer has offset \(expected.rawValue). Check the topic's retention and the lag."
        case .recordsLost(let partition, let expected, let actual):
            "Partition \(partition) no longer has offset \(expected.rawValue), for example because it was "
                + "truncated. Reading continues at offset \(actual.rawValue)."
        case .leftGroup(let group, let departure):
            "The consumer has left group \(group) and rejoins. Records after the last commit are delivered again. "
                + departure.explanation
        }
    }
}

extension ConsumerNotice.Departure {
    fileprivate var explanation: String {
        switch self {
        case .pollIntervalExceeded(let limit):
            "The application did not poll within max.poll.interval.ms (\(limit.inMilliseconds) ms). Process records "
                + "faster, or increase that setting."
        case .sessionExpired:
            "The coordinator had removed the member, usually because its session expired. Check for pauses of the "
                + "process and of the network."
        case .fenced: "The coordinator fenced the member, because the group rebalanced without it."
        }
    }
}
