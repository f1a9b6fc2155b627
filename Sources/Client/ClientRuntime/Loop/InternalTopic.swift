public import Model

/// A compacted topic in which a service keeps its state, and the settings with which it is created.
public struct InternalTopic: Hashable, Sendable {
    public var name: Identifier
    /// The number of partitions, or -1 for the broker's default.
    public var partitionCount: Int32
    /// The number of replicas, or -1 for the broker's default.
    public var replicationFactor: Int16
    /// Further topic settings.
    public var settings: [String: String] = [:]
    /// Whether the reader creates the topic if it is missing (KIP-1209).
    public var isCreatedAutomatically = true
    /// Whether `TopicReader.start` completes before it has read the topic. An offsets topic may end in an open
    /// transaction, which is aborted only when its task starts again.
    public var isReadLazily = false
    /// Whether the topic must have exactly one partition, as the config topic must.
    public var needsTotalOrder = false
    /// A description of the records, for error messages.
    public var contents = "the state of connectors"

    /// The topic settings with which the topic is created, sorted by name. They always include compaction.
    public var creationSettings: [(key: String, value: String)] {
        settings.merging(["cleanup.policy": "compact"]) { $1 }.sorted { $0.key < $1.key }
    }

    public init(_ name: Identifier, partitionCount: Int32, replicationFactor: Int16) {
        (self.name, self.partitionCount, self.replicationFactor) = (
            name, partitionCount, replicationFactor
        )
    }
}
