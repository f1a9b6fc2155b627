public import ClientCore
public import Model
internal import Wire
internal import WireMessages

extension Admin {
    /// Creates topics and throws the first error. Topics succeed or fail independently. After an attempt with an
    /// unknown outcome, a topic counts as created if it did not exist before and now matches the request.
    public func createTopics(
        _ topics: [NewTopic], validateOnly: Bool = false
    ) async throws(ClientError) {

        var changes: [Identifier: TopicOperationRetryState] = [:]
        let tracked = validateOnly ? [] : topics.map(\.name)
        try await retrying("creating topics") { limit throws(ClientError) -> Void in
            let remaining = try await loadInitialTopicStates(
                .create, of: tracked, in: &changes, within: limit)
            let response = try await attempt {
                $0.createTopics(
                    topics, validateOnly: validateOnly, through: .controller, within: remaining,
                    then: $1)
            }
            for topic in response.message.topics {
                changes[topic.name]?.record(topic.errorCode, afterLostResponse: response.isRetry)
            }
            for topic in response.message.topics {
                if changes[topic.name]?.mayBeCausedByEarlierAttempt(topic.errorCode) == true,
                    let requested = topics.first(where: { $0.name == topic.name }),
                    try await topicMatches(requested)
                {
                    continue
                }
                try topic.errorCode.check(topic.errorMessage)
            }
        }
    }

    /// Creates a topic unless it exists. An existing topic needs no permission to create topics.
    public func ensureTopic(_ topic: NewTopic) async throws(ClientError) {
        if case .success = try await describeTopics([topic.name]).first?.result { return }
        do { try await createTopics([topic]) } catch {
            guard case .rejected(.topicAlreadyExists, _) = error else { throw error }
        }
    }

    /// Fetches each topic's existence and partition count before the first attempt of an operation, and stores them in
    /// `changes`. Does nothing on a retry. Returns the time that remains of `limit`.
    private func loadInitialTopicStates(
        _ kind: TopicOperationRetryState.Kind, of names: [Identifier],
        in changes: inout [Identifier: TopicOperationRetryState], within limit: Duration
    ) async throws(ClientError) -> Duration {
        guard changes.isEmpty, !names.isEmpty else { return limit }
        let start = await now()
        let states = try await fetchTopicStates(of: names, within: limit)
        for name in names {
            changes[name] = TopicOperationRetryState(
                kind, before: states[name] ?? .unknown)
        }
        return max(limit - (await now() - start), .milliseconds(1))
    }

    /// Fetches each topic's existence and partition count from the broker that forwards requests to the controller.
    /// Omits the topics whose metadata cannot be read.
    private func fetchTopicStates(
        of names: [Identifier], within limit: Duration
    ) async throws(ClientError) -> [Identifier: TopicOperationRetryState.TopicState] {
        // Controllers do not serve Metadata requests.
        guard configuration.endpointType != .controllers else { return [:] }
        let metadata = try await attempt {
            $0.metadata(of: names, from: .controller, within: limit, then: $1)
        }
        return metadata.topics.compactMapValues { result in
            switch result {
            case .success(let topic): .partitions(topic.partitions.count)
            case .failure(.rejected(.unknownTopicOrPartition, _)): .absent
            case .failure: nil
            }
        }
    }

    /// Returns true if the topic exists with the partitions and replicas in `requested`. Throws a retriable error if
    /// the queried broker does not know the topic yet.
    private func topicMatches(_ requested: NewTopic) async throws(ClientError) -> Bool {
        let replicas: [[BrokerID]]
        switch try await describeTopics([requested.name]).first?.result {
        case .success(let found): replicas = found.partitions.map(\.replicas)
        case .failure(let error) where error.isRetriable: throw error
        case .failure, nil: return false
        }
        if !requested.assignment.isEmpty { return replicas == requested.assignment }
        let factor = requested.targetReplicationFactor == nil ? requested.replicationFactor : nil
        return requested.partitionCount.map { $0 < 0 || Int($0) == replicas.count } ?? true
            && factor.map { $0 < 0 || Int($0) == replicas.first?.count } ?? true
    }

    /// Deletes topics and throws the first error.
    public func deleteTopics(_ names: [Identifier]) async throws(ClientError) {
        var request = DeleteTopicsRequest()
        // Versions up to 5 carry a plain list of topic names.
        request.topicNames = names
        try await delete(request, versions: 1...5, "deleting topics")
    }

    /// Deletes a topic by ID, so that another topic with the same name is not affected (KIP-516).
    public func deleteTopic(id: TopicID) async throws(ClientError) {
        var topic = DeleteTopicsRequest.DeleteTopicState()
        topic.topicID = id.uuid
        var request = DeleteTopicsRequest()
        request.topics = [topic]
        try await delete(request, versions: 6...6, "deleting topic \(id)")
    }

    /// Sends a DeleteTopics request. An unknown topic normally fails without a retry. If an earlier attempt had an
    /// unknown outcome, an unknown topic counts as deleted, unless it was already missing before that attempt.
    private func delete(
        _ request: DeleteTopicsRequest, versions: ClosedRange<Int16>, _ operation: String
    ) async throws(ClientError) {
        let names = request.topicNames
        // A request by ID has one topic. Its key is the empty name.
        var changes: [Identifier: TopicOperationRetryState] =
            names.isEmpty ? ["": TopicOperationRetryState(.delete, before: .unknown)] : [:]
        let missing = try await retrying(operation) { limit throws(ClientError) -> ClientError? in
            let remaining = try await loadInitialTopicStates(
                .delete, of: names, in: &changes, within: limit)
            var request = request
            request.timeoutMs = LoopAdmin.serverTimeout(remaining)
            let response = try await send(
                request, to: .controller, versions: versions, within: remaining)
            let results = response.message.responses.map {
                (key: names.isEmpty ? "" : $0.name ?? "", topic: $0)
            }
            for (key, topic) in results {
                changes[key]?.record(topic.errorCode, afterLostResponse: response.isRetry)
            }
            var missing: ClientError?
            for (key, topic) in results {
                if changes[key]?.mayBeCausedByEarlierAttempt(topic.errorCode) == true { continue }
                switch topic.errorCode {
                case .unknownTopicOrPartition, .unknownTopicId:
                    missing = .rejected(topic.errorCode, message: topic.errorMessage)
                default: try topic.errorCode.check(topic.errorMessage)
                }
            }
            return missing
        }
        if let missing { throw missing }
    }

    /// Increases a topic's partition count to `count`. `assignment` lists the replicas of each new partition. If an
    /// earlier attempt had an unknown outcome, the operation succeeds if the topic has grown to `count` partitions.
    public func createPartitions(
        of topic: Identifier, count: Int32, assignment: [[BrokerID]]? = nil
    ) async throws(ClientError) {
        try await createPartitions(of: [(topic, assignment)], count: count)
    }

    /// Increases the partition counts of topics with one request, and throws the first error. Topics succeed or fail
    /// independently.
    public func createPartitions(
        of topics: [(name: Identifier, assignment: [[BrokerID]]?)], count: Int32
    ) async throws(ClientError) {
        var changes: [Identifier: TopicOperationRetryState] = [:]
        var pending = topics
        let subject = topics.count == 1 ? "\(topics[0].name)" : "\(topics.count) topics"
        try await retrying("adding partitions to \(subject)") { limit throws(ClientError) -> Void in
            let remaining = try await loadInitialTopicStates(
                .addPartitions(total: Int(count)), of: topics.map(\.name), in: &changes,
                within: limit)
            var request = CreatePartitionsRequest()
            request.timeoutMs = LoopAdmin.serverTimeout(remaining)
            request.topics = pending.map { name, assignment in
                .init(
                    name: name, count: count,
                    assignments: assignment?.map { .init(brokerIDs: $0.map(\.rawValue)) })
            }
            let response = try await send(request, to: .controller, within: remaining)
            let results = response.message.results
            for result in results {
                changes[result.name]?.record(result.errorCode, afterLostResponse: response.isRetry)
            }
            let grown = Set(results.filter { $0.errorCode == .none }.map(\.name))
            pending.removeAll { grown.contains($0.name) }
            for result in results {
                if changes[result.name]?.mayBeCausedByEarlierAttempt(result.errorCode) == true,
                    try await fetchTopicStates(of: [result.name], within: remaining)[result.name]
                        == .partitions(Int(count))
                {
                    continue
                }
                try result.errorCode.check(result.errorMessage)
            }
        }
    }

    /// Triggers leader elections for these partitions, or for all partitions if nil. Returns a result for each
    /// partition that the controller considered, with a nil failure on success.
    public func electLeaders(
        _ type: ElectionType, of partitions: [TopicPartition]?
    ) async throws(ClientError) -> [(partition: TopicPartition, failure: ClientError?)] {
        try await retrying("electing leaders") {
            remaining throws(ClientError) -> [(partition: TopicPartition, failure: ClientError?)] in
            var request = ElectLeadersRequest()
            request.electionType = type.rawValue
            request.timeoutMs = LoopAdmin.serverTimeout(remaining)
            request.topicPartitions = partitions.map {
                ConsumerProtocol.byTopic($0).map { .init(topic: $0, partitions: $1) }
            }
            let minimumVersion: Int16 = type == .unclean ? 1 : 0
            let response = try await send(
                request, to: .controller,
                versions: minimumVersion...ElectLeadersRequest.validVersions.upperBound,
                within: remaining
            ).message
            try response.errorCode.check()
            return response.replicaElectionResults.flatMap { topic in
                topic.partitionResult.map { result in
                    let partition = TopicPartition(topic.topic, result.partitionID)
                    guard result.errorCode != .none else { return (partition, nil) }
                    return (
                        partition, .rejected(result.errorCode, message: result.errorMessage)
                    )
                }
            }.sorted { $0.partition < $1.partition }
        }
    }

}
