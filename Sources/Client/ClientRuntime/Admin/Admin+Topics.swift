public import ClientCore
public import Model
internal import Wire
internal import WireMessages

extension Admin {
    /// Lists all topics, sorted by name. The partition descriptions do not include eligible leader replicas.
    public func listTopics() async throws(ClientError) -> [TopicDescription] {
        try await retrying("listing topics") {
            remaining throws(ClientError) -> [TopicDescription] in
            var request = MetadataRequest()
            request.topics = nil
            request.allowAutoTopicCreation = false
            let response = try await send(
                request, versions: 4...MetadataRequest.validVersions.upperBound, within: remaining
            ).message
            try response.errorCode.check()
            return response.topics.compactMap { topic in
                topic.errorCode == .none ? Self.description(of: topic) : nil
            }.sorted { $0.name < $1.name }
        }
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
            return try await describeByMetadata(names)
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
                    var topic = DescribeTopicPartitionsRequest.TopicRequest()
                    topic.name = name
                    return topic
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

    private func describeByMetadata(
        _ names: [Identifier]
    ) async throws(ClientError) -> [(
        name: Identifier, result: Result<TopicDescription, ClientError>
    )] {
        let response = try await metadata(of: names)
        return names.map { name in
            guard let topic = response.topics.first(where: { $0.name == name }) else {
                return (name, .failure(.rejected(.unknownTopicOrPartition, message: nil)))
            }
            guard topic.errorCode == .none, let description = Self.description(of: topic) else {
                return (name, .failure(.rejected(topic.errorCode, message: nil)))
            }
            return (name, .success(description))
        }
    }

    /// The number of Metadata attempts, and the backoff between them, while waiting for an auto-created topic. Kafka's
    /// brokers create the topic asynchronously after responding.
    private static let autoCreationRetries = (attempts: 60, pause: Duration.milliseconds(50))

    /// Requests a topic's metadata as a consumer does, which creates a missing topic if the brokers allow automatic
    /// creation. Returns the topic's partitions.
    public func autoCreateTopic(_ name: Identifier) async throws(ClientError) -> [TopicPartition] {
        var code = ErrorCode.unknownTopicOrPartition
        for _ in 0..<Self.autoCreationRetries.attempts {
            guard
                let topic = try await metadata(of: [name], createsMissingTopics: true).topics.first
            else {
                break
            }
            code = topic.errorCode
            if code == .none {
                return topic.partitions.map(\.partitionIndex).sorted().map {
                    TopicPartition(name, $0)
                }
            }
            guard code.retryPolicy != .fail else { break }
            await sleep(for: Self.autoCreationRetries.pause)
        }
        throw .rejected(code, message: nil)
    }

    /// Sends a Metadata request for these topics, with retries.
    func metadata(
        of names: [Identifier], createsMissingTopics: Bool = false
    ) async throws(ClientError) -> MetadataResponse {
        try await retrying("fetching topic metadata") {
            remaining throws(ClientError) -> MetadataResponse in
            var request = MetadataRequest()
            request.topics = names.map { name in
                var topic = MetadataRequest.MetadataRequestTopic()
                topic.name = name
                return topic
            }
            request.allowAutoTopicCreation = createsMissingTopics
            let response = try await send(
                request, versions: 4...MetadataRequest.validVersions.upperBound, within: remaining
            ).message
            try response.errorCode.check()
            return response
        }
    }

    private static func description(
        of topic: MetadataResponse.MetadataResponseTopic
    ) -> TopicDescription? {
        guard let name = topic.name else { return nil }
        let partitions = topic.partitions.map { entry in
            PartitionDescription(
                partition: entry.partitionIndex, leader: BrokerID(entry.leaderID),
                leaderEpoch: LeaderEpoch(entry.leaderEpoch),
                replicas: entry.replicaNodes.map { BrokerID($0) },
                inSyncReplicas: entry.isrNodes.map { BrokerID($0) }, eligibleLeaders: nil,
                lastKnownEligibleLeaders: nil,
                offlineReplicas: entry.offlineReplicas.map { BrokerID($0) })
        }
        return TopicDescription(
            name: name, id: TopicID(topic.topicID), isInternal: topic.isInternal,
            partitions: partitions.sorted { $0.partition < $1.partition })
    }
}
