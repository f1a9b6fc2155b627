internal import Balancing
internal import Model

/// The special entries in a topic's list of throttled replicas that show that `martlet apply` has set the replication
/// throttle.
///
/// The entries refer to a partition that cannot exist, and name the brokers whose throttle rate the tool has set. A
/// later run can therefore remove the throttle of an interrupted run without changing any other throttle.
enum ThrottleMark {
    static let listKeys = [ReassignmentThrottler.leaders, ReassignmentThrottler.followers]
    private static let prefix = "\(Int32.max):"

    /// Returns the marker entries which record that `martlet apply` has set a throttle rate on `brokers`. The entries
    /// belong in a topic's list of throttled replicas.
    ///
    /// Each entry has the form `partition:broker`, with a partition number that cannot exist. The result always ends
    /// with an extra entry that has an impossible broker ID, so the result is never empty.
    static func entries(for brokers: [BrokerID]) -> String {
        (brokers.map(\.rawValue) + [Int32.max]).map { "\(prefix)\($0)" }.joined(separator: ",")
    }

    /// Returns the brokers that `martlet apply` has throttled according to a topic's configs, or nil if the tool has
    /// not throttled the topic.
    static func brokers(in overrides: [String: String]) -> [BrokerID]? {
        let ids = (overrides[ReassignmentThrottler.leaders] ?? "").split(separator: ",")
            .filter { $0.hasPrefix(prefix) }.compactMap { Int32($0.dropFirst(prefix.count)) }
        return ids.isEmpty ? nil : ids.filter { $0 != .max }.map { BrokerID($0) }
    }
}

extension ReassignmentThrottler {
    /// Returns the partition moves that add a replica. Only these moves copy records and need a throttle.
    static func copies(_ moves: [PartitionMove], of topic: Identifier) -> [Move] {
        moves.filter { !$0.addedReplicas.isEmpty }.map {
            Move(
                partition: TopicPartition(topic, $0.key.partition), sources: $0.from,
                targets: $0.addedReplicas)
        }
    }
}
