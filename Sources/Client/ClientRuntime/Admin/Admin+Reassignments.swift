public import ClientCore
public import Model
internal import Wire
internal import WireMessages

/// A partition reassignment in progress (KIP-455).
public struct OngoingReassignment: Hashable, Sendable {
    public let partition: TopicPartition
    /// The union of the original and the target replicas.
    public let replicas: [BrokerID]
    public let adding: [BrokerID]
    public let removing: [BrokerID]

    /// The replicas after the reassignment completes.
    public var target: [BrokerID] { replicas.filter { !removing.contains($0) } }
}

extension Admin {
    /// Starts reassignments, or cancels those whose `replicas` is nil. Partitions succeed or fail independently.
    /// Returns the results in input order, with a nil failure on success.
    public func alterReassignments(
        _ reassignments: [(partition: TopicPartition, replicas: [BrokerID]?)],
        allowsReplicationFactorChange: Bool = true
    ) async throws(ClientError) -> [(partition: TopicPartition, failure: ClientError?)] {
        var request = AlterPartitionReassignmentsRequest()
        request.allowReplicationFactorChange = allowsReplicationFactorChange
        for reassignment in reassignments {
            var partition = AlterPartitionReassignmentsRequest.ReassignablePartition()
            partition.partitionIndex = reassignment.partition.partition
            partition.replicas = reassignment.replicas.map { $0.map(\.rawValue) }
            if request.topics.last?.name != reassignment.partition.topic {
                var topic = AlterPartitionReassignmentsRequest.ReassignableTopic()
                topic.name = reassignment.partition.topic
                request.topics.append(topic)
            }
            request.topics[request.topics.count - 1].partitions.append(partition)
        }
        let preparedRequest = request
        return try await retrying("reassigning partitions") {
            remaining throws(ClientError) -> [(partition: TopicPartition, failure: ClientError?)] in
            var request = preparedRequest
            request.timeoutMs = LoopAdmin.serverTimeout(remaining)
            let response = try await send(
                request, to: .controller, versions: (allowsReplicationFactorChange ? 0 : 1)...1,
                within: remaining
            ).message
            try response.errorCode.check(response.errorMessage)
            var found: [TopicPartition: ClientError] = [:]
            for topic in response.responses {
                for result in topic.partitions where result.errorCode != .none {
                    found[TopicPartition(topic.name, result.partitionIndex)] = .rejected(
                        result.errorCode, message: result.errorMessage)
                }
            }
            return reassignments.map { ($0.partition, found[$0.partition]) }
        }
    }

    /// Lists the reassignments in progress, sorted by topic and partition.
    public func listReassignments(
        within limit: Duration? = nil
    ) async throws(ClientError) -> [OngoingReassignment] {
        try await retrying("listing reassignments", within: limit) {
            remaining throws(ClientError) -> [OngoingReassignment] in
            var request = ListPartitionReassignmentsRequest()
            request.timeoutMs = LoopAdmin.serverTimeout(remaining)
            request.topics = nil
            let response = try await send(request, to: .controller, within: remaining).message
            try response.errorCode.check(response.errorMessage)
            return response.topics.flatMap { topic in
                topic.partitions.map { partition in
                    OngoingReassignment(
                        partition: TopicPartition(topic.name, partition.partitionIndex),
                        replicas: partition.replicas.map { BrokerID($0) },
                        adding: partition.addingReplicas.map { BrokerID($0) },
                        removing: partition.removingReplicas.map { BrokerID($0) })
                }
            }.sorted { $0.partition < $1.partition }
        }
    }

    /// Moves replicas between the log directories of one broker. Returns the results in input order. A result's
    /// `failure` is nil if the move has started or was unnecessary.
    public func moveReplicas(
        on broker: BrokerID, _ moves: [(partition: TopicPartition, path: String)]
    ) async throws(ClientError) -> [(partition: TopicPartition, failure: ClientError?)] {
        var request = AlterReplicaLogDirsRequest()
        for move in moves {
            let place = request.dirs.firstIndex { $0.path == move.path }
            if place == nil {
                request.dirs.append(AlterReplicaLogDirsRequest.AlterReplicaLogDir(path: move.path))
            }
            let own = place ?? request.dirs.count - 1
            if request.dirs[own].topics.last?.name != move.partition.topic {
                var topic = AlterReplicaLogDirsRequest.AlterReplicaLogDirTopic()
                topic.name = move.partition.topic
                request.dirs[own].topics.append(topic)
            }
            let last = request.dirs[own].topics.count - 1
            request.dirs[own].topics[last].partitions.append(move.partition.partition)
        }
        let preparedRequest = request
        return try await retrying("moving replicas") {
            remaining throws(ClientError) -> [(partition: TopicPartition, failure: ClientError?)] in
            let response = try await send(preparedRequest, to: .node(broker), within: remaining)
                .message
            var found: [TopicPartition: ClientError] = [:]
            for topic in response.results {
                for result in topic.partitions where result.errorCode != .none {
                    found[TopicPartition(topic.topicName, result.partitionIndex)] = .rejected(
                        result.errorCode, message: nil)
                }
            }
            return moves.map { ($0.partition, found[$0.partition]) }
        }
    }

    /// Removes the registration of a permanently decommissioned controller (KIP-1312), so that its supported features
    /// no longer limit upgrades. Stop the controller first, because a running controller registers again.
    ///
    /// - Throws: `rejected` with UNSUPPORTED_VERSION below `metadata.version` 4.4-IV2, CONTROLLER_ID_NOT_REGISTERED for
    ///   an unknown ID, or INVALID_REQUEST for the active controller.
    public func unregisterController(_ controller: BrokerID) async throws(ClientError) {
        try await retrying("unregistering controller \(controller.rawValue)") {
            remaining throws(ClientError) -> Void in
            var request = UnregisterControllerRequest()
            request.controllerID = controller.rawValue
            let response = try await send(request, to: .controller, within: remaining).message
            try response.errorCode.check(response.errorMessage)
        }
    }

    /// Removes the registration of a permanently decommissioned broker.
    public func unregisterBroker(_ broker: BrokerID) async throws(ClientError) {
        try await retrying("unregistering broker \(broker.rawValue)") {
            remaining throws(ClientError) -> Void in
            var request = UnregisterBrokerRequest()
            request.brokerID = broker.rawValue
            let response = try await send(request, to: .controller, within: remaining).message
            try response.errorCode.check(response.errorMessage)
        }
    }
}
