internal import ClientRuntime
internal import ClientSetup
internal import Model

/// A client that manages topics, consumer groups, ACLs, quotas and reassignments.
///
/// Obtain an admin client from ``KafkaClient/withAdmin(_:)``. Any number of tasks may share the client. Each method
/// retries transient failures until ``KafkaConfiguration/operationTimeout``, and throws ``KafkaError`` or
/// `CancellationError`. A cancelled change may still take effect. Brokers receive changes asynchronously, so a read
/// that follows a change may return stale data.
public final class KafkaAdmin: Sendable {
    let base: Admin
    private let thread: ClientThread

    init(_ client: ClientConfiguration, thread: ClientThread) {
        base = Admin(client, runtime: thread.runtime)
        self.thread = thread
    }

    func close() async { await base.close() }

    /// Returns the cluster's ID and its brokers.
    ///
    /// - Throws: ``KafkaError`` if the broker rejects the request or the operation times out, or `CancellationError`.
    public func describeCluster() async throws -> ClusterDescription {
        ClusterDescription(try await translatingErrors { try await base.describeCluster() })
    }

    // MARK: Topics

    /// Creates a topic. Nil selects the broker's default partition count or replication factor.
    ///
    /// - Throws: ``KafkaError`` with the protocol error `TOPIC_ALREADY_EXISTS` if the topic exists.
    public func createTopic(
        _ name: String, partitions: Int32? = nil, replicationFactor: Int16? = nil,
        configs: [String: String] = [:]
    ) async throws {
        let topic = NewTopic(
            name: try Identifier(topic: name), partitionCount: partitions,
            replicationFactor: replicationFactor,
            configs: configs.sorted { $0.key < $1.key }.map { ConfigSetting($0.key, $0.value) })
        try await translatingErrors { try await base.createTopics([topic]) }
    }

    /// Deletes a topic and all its records.
    ///
    /// - Throws: ``KafkaError``, with the protocol error `UNKNOWN_TOPIC_OR_PARTITION` if the topic does not exist, or
    ///   `CancellationError`.
    public func deleteTopic(_ name: String) async throws {
        try await translatingErrors { try await base.deleteTopics([Identifier(topic: name)]) }
    }

    /// Returns all topics that the principal may describe, sorted by name.
    ///
    /// - Throws: ``KafkaError`` if the broker rejects the request or the operation times out, or `CancellationError`.
    public func listTopics() async throws -> [TopicDescription] {
        try await translatingErrors { try await base.listTopics() }.map { TopicDescription($0) }
    }

    /// Returns a topic's partitions with their leaders and replicas.
    ///
    /// - Throws: ``KafkaError``, with the protocol error `UNKNOWN_TOPIC_OR_PARTITION` if the topic does not exist, or
    ///   `CancellationError`.
    public func describeTopic(_ name: String) async throws -> TopicDescription {
        try await translatingErrors {
            let results = try await base.describeTopics([Identifier(topic: name)])
            return TopicDescription(try Self.only(results).result.get())
        }
    }

    /// Increases a topic's partition count to `count`. Keys then map to different partitions.
    ///
    /// - Throws: ``KafkaError``, with the protocol error `INVALID_PARTITIONS` if `count` is not an increase, or
    ///   `CancellationError`.
    public func createPartitions(of topic: String, count: Int32) async throws {
        try await translatingErrors {
            try await base.createPartitions(of: Identifier(topic: topic), count: count)
        }
    }

    /// Returns a topic's effective configuration, including defaults. Settings without a visible value are omitted.
    ///
    /// - Throws: ``KafkaError``, with the protocol error `UNKNOWN_TOPIC_OR_PARTITION` if the topic does not exist, or
    ///   `CancellationError`.
    public func describeConfigs(ofTopic topic: String) async throws -> [String: String] {
        let resource = ConfigResource(.topic, try Identifier(topic: topic))
        let results = try await translatingErrors { try await base.describeConfigs([resource]) }
        return try Self.only(results).entries.reduce(into: [:]) { $0[$1.name] = $1.value }
    }

    /// Changes some of a topic's settings. A nil value restores the default.
    ///
    /// - Throws: ``KafkaError``, with the protocol error `INVALID_CONFIG` if a name or a value is invalid, or
    ///   `CancellationError`.
    public func alterConfigs(ofTopic topic: String, _ changes: [String: String?]) async throws {
        let resource = ConfigResource(.topic, try Identifier(topic: topic))
        let changes = changes.sorted { $0.key < $1.key }.map { key, value in
            value.map { ConfigChange.set(key, $0) } ?? .delete(key)
        }
        try await translatingErrors { try await base.alterConfigs(of: resource, changes) }
    }

    // MARK: Offsets

    /// Returns the offset at `position` in each partition. A partition that has no record at or after a timestamp is
    /// omitted.
    ///
    /// - Throws: ``KafkaError`` if the broker rejects the request or the operation times out, or `CancellationError`.
    public func listOffsets(
        of partitions: [TopicPartition], at position: OffsetQuery
    ) async throws -> [TopicPartition: Int64] {
        let spec = try position.validated()
        let requested = try partitions.map { (partition: try $0.validated(), spec: spec) }
        return try await translatingErrors {
            try await base.listOffsets(requested).reduce(into: [:]) { offsets, listed in
                let offset = try listed.result.get().offset
                if offset != .none { offsets[TopicPartition(listed.partition)] = offset.rawValue }
            }
        }
    }

    /// Deletes a partition's records below `offset`.
    ///
    /// - Throws: ``KafkaError``, with the protocol error `OFFSET_OUT_OF_RANGE` if `offset` is beyond the high
    ///   watermark, or `CancellationError`.
    public func deleteRecords(of partition: TopicPartition, before offset: Int64) async throws {
        // The protocol would interpret -1 as the end of the partition.
        _ = try SeekPosition.offset(offset).validated()
        try await translatingErrors {
            let results = try await base.deleteRecords([(partition.validated(), Offset(offset))])
            _ = try Self.only(results).result.get()
        }
    }

    // MARK: Groups

    /// Returns the groups of all types that the principal may describe.
    ///
    /// - Throws: ``KafkaError`` if the broker rejects the request or the operation times out, or `CancellationError`.
    public func listGroups() async throws -> [GroupListing] {
        try await translatingErrors { try await base.listGroups() }.map { GroupListing($0) }
    }

    /// Returns a consumer group's state and members.
    ///
    /// - Throws: ``KafkaError`` if the broker rejects the request or the operation times out, or `CancellationError`.
    public func describeConsumerGroup(_ id: String) async throws -> ConsumerGroupDescription {
        ConsumerGroupDescription(
            try await translatingErrors { try await base.describeGroup(Identifier(id)) })
    }

    /// Deletes a group that has no members, together with its committed offsets.
    ///
    /// - Throws: ``KafkaError``, with the protocol error `NON_EMPTY_GROUP` if the group has members, or
    ///   `CancellationError`.
    public func deleteGroup(_ id: String) async throws {
        if let failure = try Self.only(await base.deleteGroups([Identifier(id)])).failure {
            throw failure.publicError
        }
    }

    /// Returns all committed offsets of a consumer group.
    ///
    /// - Throws: ``KafkaError`` if the broker rejects the request or the operation times out, or `CancellationError`.
    public func committedOffsets(ofGroup id: String) async throws -> [TopicPartition: Int64] {
        try await translatingErrors {
            [TopicPartition: Int64](try await base.listGroupOffsets(Identifier(id)))
        }
    }

    /// Sets committed offsets of a consumer group that has no members.
    ///
    /// - Throws: ``KafkaError`` if the broker rejects the request or the operation times out, or `CancellationError`.
    public func alterCommittedOffsets(ofGroup id: String, _ offsets: [TopicPartition: Int64])
        async throws
    {
        try await translatingErrors {
            let results = try await base.alterGroupOffsets(Identifier(id), offsets.validated())
            if let failure = results.lazy.compactMap(\.failure).first { throw failure }
        }
    }

    private static func only<Element>(_ results: [Element]) throws(KafkaError) -> Element {
        guard let result = results.first else {
            throw KafkaError(.corruptData, "The broker's response contains no result.")
        }
        return result
    }
}
