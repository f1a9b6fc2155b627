internal import ClientRuntime
internal import InternalRecords
public import InvariantChecking
public import Model
internal import Ports
internal import PrivateMessages
internal import Wire
internal import WireMessages

/// An admin client that retries each operation until it succeeds. The cluster may already have applied an attempt whose
/// response was lost.
public final class SimulatedAdmin: @unchecked Sendable {
    // SAFETY: The whole simulation runs on a single thread.
    private static let retryBackoff = Duration.milliseconds(200)
    private static let serverTimeout: Int32 = 5_000

    private let host: SimulatedClientHost
    let timeline: Timeline
    private var admin: LoopAdmin?
    /// The number of operations that have not completed.
    private(set) var pendingCount = 0
    /// The number of requests sent, including retries.
    private(set) var attemptCount = 0
    /// The topics that this client has created and not deleted.
    public private(set) var topics: Set<Identifier> = []

    public init(on host: SimulatedClientHost, timeline: Timeline) {
        self.host = host
        self.timeline = timeline
    }

    /// True if no operation is pending.
    public var isIdle: Bool { pendingCount == 0 }

    // MARK: Operations

    /// Creates a topic. The request goes to `node` if a node is given, and otherwise to any broker.
    ///
    /// - Parameter attachment: Nil for an ordinary topic. Pass a value to recreate a topic from segments that already
    ///   exist in the tiered storage bucket. The new topic gets the given topic ID, and starts with the given leader
    ///   epoch.
    public func createTopic(
        _ name: Identifier, partitionCount: Int32, replicationFactor: Int16 = 3,
        settings: [(name: String, value: String)] = [], through node: BrokerID? = nil,
        attachment: (id: TopicID, leaderEpoch: LeaderEpoch)? = nil,
        then: @escaping () -> Void = {}
    ) {
        let destination = node.map { RequestDestination.node($0) } ?? .any
        let handle = { [self] (error: ErrorCode) -> ErrorCode in
            guard error == .none || error == .topicAlreadyExists else { return error }
            topics.insert(name)
            then()
            return .none
        }
        if let attachment {
            let request = AttachTopicRequest(
                name: name, topicID: attachment.id.uuid,
                leaderEpoch: attachment.leaderEpoch.rawValue,
                numPartitions: partitionCount, replicationFactor: replicationFactor,
                configs: settings.map { .init(name: $0, value: $1) }, timeoutMs: Self.serverTimeout)
            return perform("attach \(name)", request, to: destination) { handle($0.errorCode) }
        }
        let topic = NewTopic(
            name: name, partitionCount: partitionCount, replicationFactor: replicationFactor,
            configs: settings.map { ConfigSetting($0, $1) })
        var request = NewTopic.request(creating: [topic])
        request.timeoutMs = Self.serverTimeout
        perform("create \(name)", request, to: destination) {
            handle($0.topics.first?.errorCode ?? .unknownServerError)
        }
    }

    /// Deletes a topic. The request goes to `node` if one is given, and otherwise to any broker.
    public func deleteTopic(
        _ name: Identifier, through node: BrokerID? = nil, then: @escaping () -> Void = {}
    ) {
        let topic = DeleteTopicsRequest.DeleteTopicState(name: name)
        let request = DeleteTopicsRequest(
            topics: [topic], topicNames: [name], timeoutMs: Self.serverTimeout)
        perform("delete \(name)", request, to: node.map { .node($0) } ?? .any) { [self] response in
            let error = response.responses.first?.errorCode ?? .unknownServerError
            guard error == .none || error == .unknownTopicOrPartition else { return error }
            topics.remove(name)
            then()
            return .none
        }
    }

    /// Requests the undeletion of a deleted topic. The request is not retried, and the cluster may reject it.
    func undeleteTopic(_ id: TopicID) {
        let request = UndeleteTopicRequest(topicID: id.uuid)
        perform("undelete \(id)", request, attemptsMax: 1) { _ in .none }
    }

    /// Increases a topic's partition count to `count`.
    public func createPartitions(of name: Identifier, to count: Int32) {
        let topic = CreatePartitionsRequest.CreatePartitionsTopic(
            name: name, count: count, assignments: nil)
        let request = CreatePartitionsRequest(topics: [topic], timeoutMs: Self.serverTimeout)
        perform("expand \(name) to \(count) partitions", request) { response in
            let error = response.results.first?.errorCode ?? .unknownServerError
            // Stop if an earlier attempt succeeded and its response was lost, or if the topic was deleted.
            return error == .invalidPartitions || error == .unknownTopicOrPartition ? .none : error
        }
    }

    /// Raises the finalized level of a feature.
    func upgrade(_ feature: String, to level: Int16) {
        let update = UpdateFeaturesRequest.FeatureUpdateKey(
            feature: feature, maxVersionLevel: level)
        let request = UpdateFeaturesRequest(timeoutMs: Self.serverTimeout, featureUpdates: [update])
        perform("upgrade \(feature) to \(level)", request) { $0.errorCode }
    }

    /// Sets one configuration value of a topic or, if `isGroup` is true, of a group. The request goes to `node` if one
    /// is given, and otherwise to any broker.
    public func configure(
        _ name: Identifier, _ setting: String, _ value: String, isGroup: Bool = false,
        through node: BrokerID? = nil
    ) {
        configure(resourceType: isGroup ? 32 : 2, name, setting, value, through: node)
    }

    /// Sets one configuration value for all brokers.
    func configureCluster(_ setting: String, _ value: String) {
        configure(resourceType: 4, "", setting, value)
    }

    private func configure(
        resourceType: Int8, _ name: Identifier, _ setting: String, _ value: String,
        through node: BrokerID? = nil
    ) {
        let config = IncrementalAlterConfigsRequest.AlterableConfig(name: setting, value: value)
        let entry = IncrementalAlterConfigsRequest.AlterConfigsResource(
            resourceType: resourceType, resourceName: name, configs: [config])
        let request = IncrementalAlterConfigsRequest(resources: [entry])
        let destination: RequestDestination = node.map { .node($0) } ?? .any
        perform("set \(setting)=\(value) of \(name)", request, to: destination) { response in
            let error = response.responses.first?.errorCode ?? .unknownServerError
            return error == .unknownTopicOrPartition ? .none : error
        }
    }

    /// Triggers a preferred leader election for all partitions. Per-partition errors are ignored.
    public func electPreferredLeaders() {
        let request = ElectLeadersRequest(
            electionType: 0, topicPartitions: nil, timeoutMs: Self.serverTimeout)
        perform("elect preferred leaders", request) { $0.errorCode }
    }

    /// Triggers an unclean leader election for a partition that has no leader.
    func electUncleanLeader(of topicPartition: TopicPartition, through node: BrokerID) {
        let request = ElectLeadersRequest(
            electionType: 1,
            topicPartitions: [
                .init(topic: topicPartition.topic, partitions: [topicPartition.partition])
            ], timeoutMs: Self.serverTimeout)
        perform("elect an unclean leader of \(topicPartition)", request, to: .node(node)) {
            let result = $0.replicaElectionResults.first?.partitionResult.first
            let error = result?.errorCode ?? .unknownServerError
            return error == .electionNotNeeded ? .none : error
        }
    }

    /// Reassigns a partition to `replicas`.
    public func assign(
        _ replicas: [BrokerID], to topicPartition: TopicPartition, then: @escaping () -> Void = {}
    ) {
        let partition = AlterPartitionReassignmentsRequest.ReassignablePartition(
            partitionIndex: topicPartition.partition, replicas: replicas.map(\.rawValue))
        let topic = AlterPartitionReassignmentsRequest.ReassignableTopic(
            name: topicPartition.topic, partitions: [partition])
        let request = AlterPartitionReassignmentsRequest(
            timeoutMs: Self.serverTimeout, topics: [topic])
        perform("assign \(topicPartition) to \(replicas.map(\.rawValue))", request) { response in
            guard response.errorCode == .none else { return response.errorCode }
            let error =
                response.responses.first?.partitions.first?.errorCode ?? .unknownServerError
            if error == .none { then() }
            return error
        }
    }

    /// Moves a broker's replica to another of its log directories. The request is not retried, even if the broker has
    /// no such replica or cannot move it now.
    public func move(_ topicPartition: TopicPartition, of broker: BrokerID, to directory: String) {
        let topic = AlterReplicaLogDirsRequest.AlterReplicaLogDirTopic(
            name: topicPartition.topic, partitions: [topicPartition.partition])
        let target = AlterReplicaLogDirsRequest.AlterReplicaLogDir(path: directory, topics: [topic])
        let request = AlterReplicaLogDirsRequest(dirs: [target])
        perform(
            "move \(topicPartition) of \(broker.rawValue) into \(directory)", request,
            to: .node(broker),
            attemptsMax: 1
        ) { _ in .none }
    }

    /// Asks the partition's leader to delete the records below `offset`. The request is not retried.
    func deleteRecords(
        of topicPartition: TopicPartition, upTo offset: Offset, on leader: BrokerID,
        onSuccess: @escaping () -> Void = {}
    ) {
        let partition = DeleteRecordsRequest.DeleteRecordsPartition(
            partitionIndex: topicPartition.partition, offset: offset.rawValue)
        let topic = DeleteRecordsRequest.DeleteRecordsTopic(
            name: topicPartition.topic, partitions: [partition])
        let request = DeleteRecordsRequest(topics: [topic], timeoutMs: Self.serverTimeout)
        perform(
            "delete records below \(offset.rawValue) of \(topicPartition)", request,
            to: .node(leader),
            attemptsMax: 1
        ) { response in
            if response.topics.first?.partitions.first?.errorCode == ErrorCode.none { onSuccess() }
            return .none
        }
    }

    /// Sends InitProducerId to `broker`, as a new producer does, and calls `onSuccess` with the returned id.
    func initProducerID(of broker: BrokerID, onSuccess: @escaping (Int64) -> Void) {
        let request = InitProducerIdRequest(transactionalID: nil)
        perform("request a producer id", request, to: .node(broker), attemptsMax: 3) { response in
            if response.errorCode == .none { onSuccess(response.producerID) }
            return response.errorCode
        }
    }

    // MARK: Sending and retrying

    /// Sends `request` and retries until `handler` returns `.none` or `attemptsMax` attempts have been made.
    func perform<Request: RequestMessage>(
        _ operation: String, _ request: Request, to destination: RequestDestination = .any,
        attemptsMax: Int = .max, handler: @escaping (Request.Response) -> ErrorCode
    ) {
        pendingCount += 1
        let handler = ResponseHandler(handler)
        host.run { [self] in
            if admin == nil { admin = LoopAdmin(host.configuration, runtime: host.runtime) }
            timeline.add("admin: \(operation)")
            sendAttempt(operation, request, to: destination, attemptsLeft: attemptsMax, handler)
        }
    }

    /// A wrapper that passes a non-`Sendable` closure to a loop on the same thread.
    private struct ResponseHandler<Response>: @unchecked Sendable {
        // SAFETY: The whole simulation runs on a single thread.
        let errorCode: (Response) -> ErrorCode

        init(_ errorCode: @escaping (Response) -> ErrorCode) { self.errorCode = errorCode }
    }

    private func sendAttempt<Request: RequestMessage>(
        _ operation: String, _ request: Request, to destination: RequestDestination,
        attemptsLeft: Int,
        _ handler: ResponseHandler<Request.Response>
    ) {
        attemptCount += 1
        // A failover waits for a silent source for longer than the request timeout of the simulated clients.
        let limit: Duration? = request is AlterClusterMirrorRequest ? .seconds(20) : nil
        admin?.send(request, to: destination, within: limit, isDelayedByServer: limit != nil) {
            [weak self] result in
            guard let self else { return }
            if let response = result.value?.message {
                let error = handler.errorCode(response)
                guard error != .none else {
                    timeline.add("admin: done: \(operation)")
                    pendingCount -= 1
                    return
                }
                timeline.add("admin: \(operation): \(error)")
            } else {
                timeline.add("admin: \(operation): \(result)")
            }
            guard attemptsLeft > 1 else {
                pendingCount -= 1
                return
            }
            let loop = host.runtime.loop
            loop.scheduleTimer(at: loop.now + Self.retryBackoff) { [weak self] in
                self?.sendAttempt(
                    operation, request, to: destination, attemptsLeft: attemptsLeft - 1, handler)
            }
        }
    }

}
