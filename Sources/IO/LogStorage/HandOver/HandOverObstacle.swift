internal import LogIntegrity
public import Model

/// A reason why a log directory is not ready for use by Apache Kafka (decision 0508). As long as such a reason exists,
/// the directory keeps its guard.
public enum HandOverObstacle: Hashable, Sendable, CustomStringConvertible {
    /// The log may lack acknowledged records at its end. Kafka would not detect that loss.
    case incompleteLog(TopicPartition)
    /// The log has corrupt batches or has lost segments. Kafka would truncate the log at the damage, or skip the
    /// affected records.
    case damagedLog(TopicPartition)
    /// The checkpoint files show that the partition had records, but no readable log directory has the partition's log.
    case missingLog(TopicPartition)
    /// The log has lost its `partition.metadata` file, which an earlier sync had made durable. Without the topic ID in
    /// that file, Kafka would treat the log as a stray log.
    case missingTopicID(TopicPartition)
    /// The broker did not have this log open, so the broker's shutdown has not made the log's files ready for Apache
    /// Kafka.
    case unfinishedLog(TopicPartition)
    /// A future log exists, but no readable directory has the partition's current log. Kafka could promote an
    /// incomplete future log.
    case orphanedFutureLog(TopicPartition)
    /// The journal replay could not write all entries of the journal to their logs.
    case journal(problem: String)

    /// The maximum number of obstacles that `summary` names.
    private static let namedMax = 10

    /// Determines why Apache Kafka cannot safely use `log`: either the log may lack acknowledged records, or the log is
    /// damaged. Returns nil for a healthy log.
    public init?(_ log: PartitionLog) {
        let health = log.health
        guard health.isIncomplete || !health.damagedRanges.isEmpty else { return nil }
        self = health.isIncomplete ? .incompleteLog(log.partition) : .damagedLog(log.partition)
    }

    public var description: String {
        switch self {
        case .incompleteLog(let name): "\(name) may lack acknowledged records"
        case .damagedLog(let name): "\(name) has missing or corrupt records"
        case .missingLog(let name): "the log of \(name) is missing"
        case .missingTopicID(let name): "\(name) has no valid partition.metadata file"
        case .unfinishedLog(let name): "the broker has not closed the log of \(name)"
        case .orphanedFutureLog(let name): "\(name) has a future log but no current log"
        case .journal(let problem): problem
        }
    }

    /// Returns a text that describes the first `namedMax` obstacles and counts the remaining obstacles.
    public static func summary(of obstacles: [HandOverObstacle]) -> String {
        let others = obstacles.count > namedMax ? ["and \(obstacles.count - namedMax) more"] : []
        return (obstacles.prefix(namedMax).map(\.description) + others).joined(separator: "; ")
    }
}
