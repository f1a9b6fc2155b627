internal import Bytes
internal import ClusterMembership
internal import Configuration
internal import Controller
internal import Metadata
internal import Model
internal import Ports
internal import Replicas
internal import RequestDispatch
internal import RequestPipeline
internal import ServerCore
internal import WireMessages

/// The handler for Metadata (v0 to v13), which returns the brokers, topics and partition leaders.
///
/// If auto-creation is enabled, a request for a missing topic starts its creation and returns
/// UNKNOWN_TOPIC_OR_PARTITION without waiting, as in Kafka. The client retries.
///
/// - v1: a null topic list selects all topics and an empty list selects none. Unavailable replicas are listed (KIP-4).
/// - v4: the request can disable topic auto-creation.
/// - v6: returns LISTENER_NOT_FOUND if the leader does not have the client's listener.
/// - v8: can return authorized operations (KIP-430). v11 removes those of the cluster.
/// - v10: returns topic IDs (KIP-516).
/// - v12: selects topics by ID, and returns a null name for a topic ID that cannot be resolved.
enum MetadataHandler {
    static func handle(_ scope: RequestScope) throws(DecodeError) {
        guard let request = selectingTopics(of: try scope.request(), scope.context) else { return }
        guard namesUnknownTopic(request, scope) else { return respond(to: request, scope) }
        guard let cluster = scope.shard.controlPlane else {
            return createTopicsAndRespond(to: request, scope)
        }
        // The topic may have been created a moment ago through another broker.
        let bound = LoopBound(scope, on: scope.shard.context.loop)
        cluster.run { $0.barrier.wait { bound.run { createTopicsAndRespond(to: request, $0) } } }
    }

    /// Returns the request with only its topic IDs if it has any, because Kafka then ignores all topic names. Before
    /// v12, a request must name every topic. Otherwise this method responds with INVALID_REQUEST and returns nil.
    private static func selectingTopics(
        of request: MetadataRequest, _ context: RequestContext
    ) -> MetadataRequest? {
        guard let topics = request.topics,
            topics.contains(where: { $0.name == nil || !$0.topicID.isZero })
        else { return request }
        guard context.version >= 12 else {
            var response = MetadataResponse()
            response.topics = topics.map {
                .init(errorCode: .invalidRequest, name: $0.name ?? "", topicID: $0.topicID)
            }
            context.respond(response)
            return nil
        }
        let identified = topics.filter { !$0.topicID.isZero }
        var selected = request
        if !identified.isEmpty {
            selected.topics = identified.map { .init(topicID: $0.topicID, name: nil) }
        }
        return selected
    }

    private static func namesUnknownTopic(_ request: MetadataRequest, _ scope: RequestScope) -> Bool
    {
        let (image, access) = (scope.shard.context.image, scope.access)
        return (request.topics ?? []).contains { topic in
            topic.name.map { image.topicID(named: $0) == nil && access.canSee(.topic, $0) } ?? false
        }
    }

    private static func createTopicsAndRespond(to request: MetadataRequest, _ scope: RequestScope) {
        let (shard, version) = (scope.shard, scope.context.version)
        let (missing, denied) = topicsToCreate(request, version, shard, scope.access)
        if !missing.isEmpty { shard.controlPlane?.run { $0.topicCreation.autoCreate(missing) } }
        respond(to: request, scope, denied: denied)
    }

    private static func respond(
        to request: MetadataRequest, _ scope: RequestScope, denied: [Identifier: ErrorCode] = [:]
    ) {
        let (context, shard, access) = (scope.context, scope.shard, scope.access)
        let namesTopics = request.topics?.isEmpty == false
        shard.metadataResponder.respond(to: scope, namesTopics: namesTopics) {
            response(request, context, shard, access, denied)
        }
    }

    /// Returns the missing topics to create, and the errors of those that the client may not create.
    private static func topicsToCreate(
        _ request: MetadataRequest, _ version: Int16, _ shard: Shard, _ access: RequestAuthorizer?
    ) -> (names: [Identifier], denied: [Identifier: ErrorCode]) {
        // Before v4 a request cannot disable auto-creation.
        guard version < 4 || request.allowAutoTopicCreation else { return ([], [:]) }
        guard shard.context.brokerSettings.flag("auto.create.topics.enable") else {
            return ([], [:])
        }
        var names: [Identifier] = []
        var denied: [Identifier: ErrorCode] = [:]
        var uniqueNames: Set<Identifier> = []
        for topic in request.topics ?? [] {
            guard let name = topic.name, !name.isEmpty,
                shard.context.image.topicID(named: name) == nil,
                uniqueNames.insert(name).inserted, access.canSee(.topic, name)
            else { continue }
            if let access, !access.isAllowed(.create), !access.authorize(.create, .topic, name) {
                denied[name] = .topicAuthorizationFailed
            } else if TopicNameValidator.validationError(in: name) == nil {
                names.append(name)
            }
        }
        return (names, denied)
    }

    private static func response(
        _ request: MetadataRequest, _ context: RequestContext, _ shard: Shard,
        _ access: RequestAuthorizer?,
        _ failures: [Identifier: ErrorCode]
    ) -> MetadataResponse {
        let listener = context.listener.name
        let advertised = advertisedBrokers(on: listener, shard.context)
        var response = MetadataResponse(
            brokers: advertised.brokers, clusterID: shard.context.node.clusterID,
            controllerID: advertised.controller.rawValue)
        if request.includeClusterAuthorizedOperations, (8...10).contains(context.version) {
            response.clusterAuthorizedOperations = access.clusterOperations
        }
        var builder = TopicMetadataBuilder(
            shard: shard, replicas: ReplicaDescriber(shard.context, listener: listener),
            version: context.version,
            includesOperations: request.includeTopicAuthorizedOperations, access: access)
        if let requested = request.topics, context.version >= 1 || !requested.isEmpty {
            var uniqueKeys: Set<RequestedTopicKey> = []
            if requested.count > 1 { uniqueKeys.reserveCapacity(requested.count) }
            response.topics.reserveCapacity(requested.count)
            for topic in requested
            where requested.count == 1 || uniqueKeys.insert(RequestedTopicKey(topic)).inserted {
                response.topics.append(builder.topic(topic, failures))
            }
        } else {
            shard.context.image.forEachTopic {
                if access.canSee(.topic, $0.name) { response.topics.append(builder.topic($0)) }
            }
        }
        return response
    }

    /// Returns the broker list of a listener, which is built once for each metadata image.
    private static func advertisedBrokers(
        on listener: String, _ context: ShardContext
    ) -> AdvertisedBrokerList {
        if let cached = context.advertisedBrokerLists.first(where: { $0.listener == listener }) {
            return cached
        }
        var brokers: [MetadataResponse.MetadataResponseBroker] = []
        for broker in context.image.advertisedBrokers {
            guard let endpoint = broker.endpoint(of: listener) else { continue }
            brokers.append(
                MetadataResponse.MetadataResponseBroker(
                    nodeID: broker.id.rawValue, host: endpoint.host, port: Int32(endpoint.port),
                    rack: broker.rack))
        }
        let list = AdvertisedBrokerList(
            listener: listener, brokers: brokers,
            controller: context.advertisedController(on: listener))
        context.advertisedBrokerLists.append(list)
        return list
    }
}

/// The key that deduplicates requested topics, so that each appears once in the response.
private struct RequestedTopicKey: Hashable {
    let name: Identifier
    let id: UUID

    /// Creates the key of a requested topic. The topic ID is ignored if the entry has a name, so entries that differ
    /// only in their ID are duplicates.
    init(_ topic: MetadataRequest.MetadataRequestTopic) {
        name = topic.name ?? ""
        id = name.isEmpty ? topic.topicID : .zero
    }
}

/// A builder of the topic entries in a Metadata response for one listener.
private struct TopicMetadataBuilder {
    let shard: Shard
    var replicas: ReplicaDescriber
    let version: Int16
    let includesOperations: Bool
    let access: RequestAuthorizer?

    mutating func topic(
        _ requested: MetadataRequest.MetadataRequestTopic, _ failures: [Identifier: ErrorCode]
    ) -> MetadataResponse.MetadataResponseTopic {
        let name = requested.name ?? ""
        if name.isEmpty, !requested.topicID.isZero {
            let found = shard.context.image.topic(TopicID(requested.topicID))
            if let found, access.mayDescribe(topic: found.name) { return topic(found) }
            return MetadataResponse.MetadataResponseTopic(
                errorCode: found == nil ? .unknownTopicId : .topicAuthorizationFailed,
                name: nil, topicID: requested.topicID)
        }
        guard access.mayDescribe(topic: name) else {
            return .init(errorCode: .topicAuthorizationFailed, name: name)
        }
        if let found = shard.context.image.topic(named: name) { return topic(found) }
        var missing = MetadataResponse.MetadataResponseTopic(name: name)
        missing.errorCode =
            failures[name]
            ?? (TopicNameValidator.validationError(in: name) == nil
                ? .unknownTopicOrPartition : .invalidTopicException)
        if includesOperations {
            missing.topicAuthorizedOperations = access.operations(onTopic: name)
        }
        missing.isInternal = InternalTopics.contains(name)
        return missing
    }

    mutating func topic(_ topic: TopicImage) -> MetadataResponse.MetadataResponseTopic {
        var entry = MetadataResponse.MetadataResponseTopic(
            name: topic.name, topicID: topic.id.uuid,
            isInternal: InternalTopics.contains(topic.name))
        entry.partitions.reserveCapacity(topic.partitionCount)
        topic.forEachPartition { number, partition in
            entry.partitions.append(self.partition(number, partition))
        }
        if includesOperations {
            entry.topicAuthorizedOperations = access.operations(onTopic: topic.name)
        }
        return entry
    }

    private mutating func partition(
        _ number: Int32, _ partition: PartitionImage
    ) -> MetadataResponse.MetadataResponsePartition {
        var entry = MetadataResponse.MetadataResponsePartition(
            partitionIndex: number, leaderEpoch: partition.leaderEpoch.rawValue,
            replicaNodes: replicas.ids(of: partition.replicas),
            isrNodes: replicas.ids(of: partition.isr),
            offlineReplicas: replicas.offlineReplicas(of: partition))
        if let leader = partition.leader, !shard.replicaManager.isIsolatedLeader(of: partition) {
            entry.leaderID = leader.rawValue
            if !replicas.hasListener(leader) {
                entry.errorCode = version >= 6 ? .listenerNotFound : .leaderNotAvailable
                entry.leaderID = -1
            }
        } else {
            entry.leaderID = -1
            entry.errorCode = .leaderNotAvailable
        }
        if version == 0 { removeUnavailableReplicas(from: &entry) }
        return entry
    }

    /// A v0 client expects every replica in the list of brokers, so the response omits the others and reports an error.
    private func removeUnavailableReplicas(
        from entry: inout MetadataResponse.MetadataResponsePartition
    ) {
        let available = Set(shard.context.image.advertisedBrokers.map(\.id.rawValue))
        if entry.errorCode == .none, !entry.replicaNodes.allSatisfy(available.contains) {
            entry.errorCode = .replicaNotAvailable
        }
        entry.replicaNodes.removeAll { !available.contains($0) }
        entry.isrNodes.removeAll { !available.contains($0) }
    }
}
