public import Model

/// The key of a share partition: a share group and a topic partition. Kafka's equivalent is `SharePartitionKey`.
public struct ShareStateKey: Hashable, Comparable, Sendable, CustomStringConvertible {
    public let group: Identifier
    public let partition: PartitionKey

    public init(_ group: Identifier, _ partition: PartitionKey) {
        self.group = group
        self.partition = partition
    }

    /// Parses the format of `description`, or returns nil if the text is malformed. The group ID may contain colons.
    public init?(_ key: Identifier) {
        let parts = key.utf8.split(separator: UInt8(ascii: ":"), omittingEmptySubsequences: false)
            .map { String(decoding: $0, as: UTF8.self) }
        guard parts.count >= 3, let number = Int32(parts[parts.count - 1]),
            let topic = UUID(parts[parts.count - 2])
        else { return nil }
        let group = parts.dropLast(2).joined(separator: ":")
        guard group.contains(where: { !$0.isWhitespace }) else { return nil }
        self.init(Identifier(group), PartitionKey(TopicID(topic), number))
    }

    /// Kafka's coordinator key, `group:topicId:partition`. It determines the partition of `__share_group_state`.
    public var description: String { "\(group):\(partition.topicID):\(partition.partition)" }

    /// The key under which FindCoordinator locates the share coordinator.
    public var coordinatorKey: Identifier { Identifier(description) }

    /// True if the group ID, topic ID and partition number are well formed.
    var isValid: Bool {
        !group.isEmpty && partition.topicID != .zero && partition.partition >= 0
    }

    public static func < (a: Self, b: Self) -> Bool {
        let (left, right) = (a.partition.topicID.uuid, b.partition.topicID.uuid)
        return (a.group, left.high, left.low, a.partition.partition)
            < (b.group, right.high, right.low, b.partition.partition)
    }
}
