internal import Balancing
internal import Model

/// The mark that identifies the replication throttle of `martlet apply` in a topic's list of throttled replicas.
///
/// The mark consists of entries for a partition that cannot exist. They name the brokers whose rate was set, so a later
/// run can remove the throttle of an interrupted run, and leaves every other throttle alone.
enum ThrottleMark {
    static let listKeys = [ReassignmentThrottler.leaders, ReassignmentThrottler.followers]
    private static let prefix = "\(Int32.max):"

    /// Returns the entries that mark a list. The last entry names no broker, so that the mark is never empty.
    static func entries(for brokers: [BrokerID]) -> String {
        (brokers.map(\.rawValue) + [Int32.max]).map { "\(prefix)\($0)" }.joined(separator: ",")
    }

    /// Returns the brokers that the mark of a topic names, or nil if the topic has no mark.
    static func brokers(in overrides: [String: String]) -> [BrokerID]? {
        let ids = (overrides[ReassignmentThrottler.leaders] ?? "").split(separator: ",")
            .filter { $0.hasPrefix(prefix) }.compactMap { Int32($0.dropFirst(prefix.count)) }
        return ids.isEmpty ? nil : ids.filter { $0 != .max }.map { BrokerID($0) }
    }
}

extension ReassignmentThrottler {
    /// Returns the moves of a topic that copy records, which are the moves to throttle.
    static func copies(_ moves: [PartitionMove], of topic: Identifier) -> [Move] {
        moves.filter { !$0.addedReplicas.isEmpty }.map {
            Move(
                partition: TopicPartition(topic, $0.key.partition), sources: $0.from,
                targets: $0.addedReplicas)
        }
    }
}
