internal import Balancing
internal import Model

/// The marker with which `martlet apply` recognizes the replication throttles that it has set itself.
///
/// The marker consists of extra entries in a topic's list of throttled replicas. Each entry pairs an impossible
/// partition number with a broker that the tool has throttled. If a run of the tool is interrupted, the next run reads
/// the marker and removes only the tool's own throttles.
enum ThrottleMark {
    static let listKeys = [ReassignmentThrottler.leaders, ReassignmentThrottler.followers]
    private static let prefix = "\(Int32.max):"

    /// Returns marker entries for a topic's list of throttled replicas. The entries record that `martlet apply` has
    /// throttled `brokers`.
    ///
    /// There is one `partition:broker` entry for each broker. The partition number is always `Int32.max`, so the
    /// entries match no real replica. The result ends with an extra entry whose broker ID is also `Int32.max`, so that
    /// the topic is marked even if `brokers` is empty.
    static func entries(for brokers: [BrokerID]) -> String {
        (brokers.map(\.rawValue) + [Int32.max]).map { "\(prefix)\($0)" }.joined(separator: ",")
    }

    /// Returns the brokers on which `martlet apply` has set a replication throttle for a topic. The broker IDs are read
    /// from `overrides`, the topic's configs. Returns nil if the tool has not throttled the topic.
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
