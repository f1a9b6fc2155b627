public import ClientCore
public import Model
internal import Wire
internal import WireMessages

extension Admin {
    /// Lists all topics, sorted by name. The partition descriptions do not include eligible leader replicas.
    public func listTopics() async throws(ClientError) -> [TopicDescription] {
        try await metadata(of: nil).topics.values.compactMap(\.value).sorted { $0.name < $1.name }
    }

    /// Describes topics by name. Returns a description or an error for each topic, in input order.
    public func describeTopics(
        _ names: [Identifier], partitionsPerResponse: Int32 = 2_000
    ) async throws(ClientError) -> [(
        name: Identifier, result: Result<TopicDescription, ClientError>
    )] {
        guard !names.isEmpty else { return [] }
        do {
            return try await describePaged(names, partitionsPerResponse: partitionsPerResponse)
        } catch {
            guard case .unsupportedVersion = error else { throw error }
            let metadata = try await metadata(of: names)
            return names.map { ($0, metadata.topic($0)) }
        }
    }

    /// Describes topics with the paginated DescribeTopicPartitions API, which includes eligible leader replicas
    /// (KIP-966).
    private func describePaged(
        _ names: [Identifier], partitionsPerResponse: Int32
    ) async throws(ClientError) -> [(
        name: Identifier, result: Result<TopicDescription, ClientError>
    )] {
        var found: [Identifier: Result<TopicDescription, ClientError>] = [:]
        var cursor: DescribeTopicPartitionsRequest.Cursor?
        // The cursor advances by topic name, so the request must be sorted by name.
        let sorted = Set(names).sorted()
        repeat {
            var request = DescribeTopicPartitionsRequest()
            request.topics = sorted.drop { name in cursor.map { name < $0.topicName } ?? false }
                .map { name in
                    DescribeTopicPartitionsRequest.TopicRequest(name: name)
                }
            request.responsePartitionLimit = partitionsPerResponse
            request.cursor = cursor
            let page = request
            let response = try await retrying("describing topics") {
                remaining throws(ClientError) -> DescribeTopicPartitionsResponse in
                try await send(page, within: remaining).message
            }
            for topic in response.topics {
                guard let name = topic.name else { continue }
                Self.merge(topic, named: name, into: &found)
            }
            guard let next = response.nextCursor else { break }
            var following = DescribeTopicPartitionsRequest.Cursor()
            following.topicName = next.topicName
            following.partitionIndex = next.partitionIndex
            guard following != cursor else { break }
            cursor = following
        } while true
        return names.map { name in
            (name, found[name] ?? .failure(.rejected(.unknownTopicOrPartition, message: nil)))
        }
    }

    private static func merge(
        _ topic: DescribeTopicPartitionsResponse.DescribeTopicPartitionsResponseTopic,
        named name: Identifier,
        into found: inout [Identifier: Result<TopicDescription, ClientError>]
    ) {
        guard topic.errorCode == .none else {
            found[name] = .failure(.rejected(topic.errorCode, message: nil))
            return
        }
        let partitions = topic.partitions.map { entry in
            PartitionDescription(
                partition: entry.partitionIndex, leader: BrokerID(entry.leaderID),
                leaderEpoch: LeaderEpoch(entry.leaderEpoch),
                replicas: entry.replicaNodes.map { BrokerID($0) },
                inSyncReplicas: entry.isrNodes.map { BrokerID($0) },
                eligibleLeaders: (entry.eligibleLeaderReplicas ?? []).map { BrokerID($0) },
                lastKnownEligibleLeaders: (entry.lastKnownElr ?? []).map { BrokerID($0) },
                offlineReplicas: entry.offlineReplicas.map { BrokerID($0) })
        }
        var all = partitions
        if case .success(let before)? = found[name] { all = before.partitions + partitions }
        found[name] = .success(
            TopicDescription(
                name: name, id: TopicID(topic.topicID), isInternal: topic.isInternal,
                partitions: all.sorted { $0.partition < $1.partition }))
    }

    /// The number of Metadata attempts, and the backoff between them, while waiting for an auto-created topic. Kafka's
    /// brokers create the topic asynchronously after responding.
    private static let autoCreationRetries = (attempts: 60, pause: Duration.milliseconds(50))

    /// Requests a topic's metadata as a consumer does, which creates a missing topic if the brokers allow automatic
    /// creation. Returns the topic's partitions.
    public func autoCreateTopic(_ name: Identifier) async throws(ClientError) -> [TopicPartition] {
        var attempts = 1
        while true {
            let found = try await metadata(of: [name], createsMissingTopics: true).topic(name)
            guard found.error?.isRetriable == true, attempts < Self.autoCreationRetries.attempts
            else {
                return try found.get().partitions.map { TopicPartition(name, $0.partition) }
            }
            attempts += 1
            await sleep(for: Self.autoCreationRetries.pause)
        }
    }

    /// Fetches the metadata of these topics, or of all topics if `names` is nil, with retries.
    private func metadata(
        of names: [Identifier]?, createsMissingTopics: Bool = false
    ) async throws(ClientError) -> ClusterMetadata {
        try await retrying(names == nil ? "listing topics" : "fetching topic metadata") {
            limit throws(ClientError) in
            try await attempt {
                $0.metadata(
                    of: names, createsMissingTopics: createsMissingTopics, within: limit, then: $1)
            }
        }
    }
}
