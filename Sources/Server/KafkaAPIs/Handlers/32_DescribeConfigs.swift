internal import Bytes
internal import Configuration
internal import Controller
internal import KRaftServer
internal import InternalRecords
internal import Metadata
internal import Model
internal import Ports
internal import RequestDispatch
internal import RequestPipeline
internal import ServerCore
internal import Telemetry
internal import Wire
internal import WireMessages

/// The handler for DescribeConfigs (v1 to v4, KIP-133), which returns the configs of topics, brokers, broker loggers
/// (KIP-412), groups and client metrics subscriptions.
///
/// Two kinds of configs are hidden by default. Internal configs appear only if they are set explicitly. The configs in
/// which Martlet stores its own state appear only if the request names them.
///
/// A controller responds from its own metadata image, so the API works while no broker is running (KIP-919).
///
/// - v1: adds config sources and synonyms (KIP-226).
/// - v3: adds config types and documentation (KIP-569).
enum DescribeConfigsHandler {
    /// The node state from which a DescribeConfigs response is built.
    struct NodeConfigView {
        let nodeID: BrokerID
        let image: MetadataImage
        /// The node's configuration, including dynamic configs.
        let settings: BrokerSettings
        let logging: Logging

        /// Whether the broker resource `name` is this node.
        func isLocalNode(_ name: Identifier) -> Bool { name == "\(nodeID.rawValue)" }

        /// Returns the dynamic configs of a resource. A group or client metrics subscription can have configs even if
        /// it does not exist.
        func overrides(_ kind: ConfigResourceKind, _ name: Identifier) -> [String: String] {
            image.dictionary(of: ConfigResource(kind, name))
        }
    }

    static func handle(_ scope: RequestScope) throws(DecodeError) {
        let request: DescribeConfigsRequest = try scope.request()
        let context = scope.context
        let shard = scope.shard
        guard !request.hasUnknownResourceType else {
            var response = DescribeConfigsResponse()
            response.results = request.resources.map {
                .init(
                    errorCode: .invalidRequest,
                    errorMessage: "The request has a resource of an unknown type.",
                    resourceType: $0.resourceType, resourceName: $0.resourceName)
            }
            return context.respond(response)
        }
        switch context.listener.kind {
        case .broker:
            let view = NodeConfigView(shard)
            context.respond(response(to: request, view, reusing: &shard.describedConfigs))
        case .controller:
            let node = shard.context.node
            scope.withController { controller in
                var described = DescribedConfigs()
                let view = NodeConfigView(node, controller.image)
                context.respond(response(to: request, view, reusing: &described))
            }
        }
    }

    private static func response(
        to request: DescribeConfigsRequest, _ view: NodeConfigView,
        reusing described: inout DescribedConfigs
    ) -> DescribeConfigsResponse {
        var response = DescribeConfigsResponse()
        var cache = ConfigCache()
        response.results = request.resources.map { result($0, request, view, &cache, &described) }
        return response
    }

    /// Returns the topic's encoded mirroring state, or nil if the topic is not mirrored. A mirror in another cluster
    /// uses the state to detect a failback or a mirroring cycle (decision 0380).
    private static func mirrorState(of id: TopicID, _ image: MetadataImage) -> SharedBytes? {
        guard var state = image.mirroredTopic(id)?.state else { return nil }
        state.failure = ""
        return state.encoded()
    }

    private static func result(
        _ resource: DescribeConfigsRequest.DescribeConfigsResource,
        _ request: DescribeConfigsRequest, _ view: NodeConfigView, _ cache: inout ConfigCache,
        _ described: inout DescribedConfigs
    ) -> DescribeConfigsResponse.DescribeConfigsResult {
        var result = DescribeConfigsResponse.DescribeConfigsResult(
            resourceType: resource.resourceType, resourceName: resource.resourceName)
        func failure(_ error: ErrorCode, _ message: String?)
            -> DescribeConfigsResponse.DescribeConfigsResult
        {
            result.errorCode = error
            result.errorMessage = message
            return result
        }
        let describer = ConfigDescriber(settings: view.settings, request: request)
        let configs: (inout DescribedConfigs) -> [ConfigCache.Config]
        let kind = ConfigResourceKind(rawValue: resource.resourceType)
        switch kind {
        case .topic:
            guard TopicNameValidator.validationError(in: resource.resourceName) == nil else {
                return failure(.invalidTopicException, "The topic name is invalid.")
            }
            guard let id = view.image.topicID(named: resource.resourceName) else {
                return failure(.unknownTopicOrPartition, nil)
            }
            if request.includeMirrorState {
                result.encodedMirrorState = mirrorState(of: id, view.image)
            }
            configs = { describer.topic(view.overrides(.topic, resource.resourceName), &$0) }
        case .broker where resource.resourceName.isEmpty:
            configs = { _ in describer.listed(view.settings.clusterDefaultEntries) }
        case .broker where view.isLocalNode(resource.resourceName):
            configs = describer.broker
        case .brokerLogger where view.isLocalNode(resource.resourceName):
            result.configs = cache.configs(of: resource, in: view.image) {
                LoggerLevels.describe(view.logging)
            }
            return result
        case .broker, .brokerLogger:
            return failure(
                .invalidRequest,
                "Broker \(view.nodeID.rawValue) cannot describe the configs of broker "
                    + "\(resource.resourceName.text). Send the request to that broker.")
        case .group where resource.resourceName.isEmpty:
            return failure(.invalidRequest, "Group name must not be empty")
        case .group:
            let overrides = view.overrides(.group, resource.resourceName)
            configs = { _ in describer.listed(view.settings.groupEntries(overrides)) }
        case .clientMetrics where resource.resourceName.isEmpty:
            return failure(.invalidRequest, "Client metrics subscription name must not be empty")
        case .clientMetrics:
            let overrides = view.overrides(.clientMetrics, resource.resourceName)
            configs = { _ in describer.listed(DescribedConfigEntry.clientMetrics(overrides)) }
        default:
            return failure(
                .invalidRequest, "Resource type \(resource.resourceType) is not supported.")
        }
        result.configs = cache.configs(of: resource, in: view.image) { configs(&described) }
        if kind == .topic {
            showProtection(in: &result, view.image)
            showTargetFactor(in: &result, keys: resource.configurationKeys, view.image)
        } else if kind == .broker {
            showReplicationDefaults(in: &result, view)
        }
        return result
    }

    /// Adds the target replication factor of a topic that has one, if the request names that entry.
    private static func showTargetFactor(
        in result: inout DescribeConfigsResponse.DescribeConfigsResult, keys: [String]?,
        _ image: MetadataImage
    ) {
        guard keys?.contains(ReplicationDefaults.targetFactorName) == true,
            let id = image.topicID(named: result.resourceName),
            let target = image.targetReplicationFactor(of: id)
        else { return }
        var entry = ConfigCache.Config()
        (entry.name, entry.value) = (ReplicationDefaults.targetFactorName, String(target))
        (entry.readOnly, entry.configSource) = (true, SettingSource.defaultConfig.rawValue)
        result.configs.append(entry)
    }

    /// Reports the values that the unset replication factors have in this cluster. Clients such as Debezium read
    /// `default.replication.factor`, and pass it to CreateTopics as an explicit value.
    private static func showReplicationDefaults(
        in result: inout DescribeConfigsResponse.DescribeConfigsResult, _ view: NodeConfigView
    ) {
        let values = view.settings.replicationDefaults(brokerCount: view.image.allBrokers.count)
        for index in result.configs.indices {
            guard let value = values[result.configs[index].name] else { continue }
            result.configs[index].value = String(value)
            for synonym in result.configs[index].synonyms.indices {
                result.configs[index].synonyms[synonym].value = String(value)
            }
        }
    }

    /// Reports the protection of a topic that is protected from deletion although it has no such override.
    private static func showProtection(
        in result: inout DescribeConfigsResponse.DescribeConfigsResult, _ image: MetadataImage
    ) {
        guard image.isProtectedFromDeletion(result.resourceName),
            let index = result.configs.firstIndex(where: { $0.name == "deletion.protection.enable" }
            )
        else { return }
        result.configs[index].value = "true"
    }
}

extension DescribeConfigsHandler.NodeConfigView {
    /// Captures the state that DescribeConfigs needs from a broker's shard.
    init(_ shard: Shard) {
        self.init(
            nodeID: shard.context.nodeID, image: shard.context.image,
            settings: shard.context.brokerSettings,
            logging: shard.context.node.logging)
    }

    /// Captures the state that DescribeConfigs needs from a controller and its metadata image.
    init(_ node: Node, _ image: MetadataImage) {
        let id = node.configuration.nodeID
        // Ignore invalid dynamic configs here. They were reported when the node applied the metadata.
        let settings = node.dynamicConfig.settings(with: DynamicConfigs(of: id, in: image)).settings
        self.init(nodeID: id, image: image, settings: settings, logging: node.logging)
    }
}
