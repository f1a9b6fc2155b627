internal import Balancing
internal import ClientRuntime
internal import Model
internal import TextFormats
internal import Wire
internal import WireMessages

/// The API route for the controller's partition balancer, which stores its requests and state in broker configs.
extension APICall {
    /// A config that only Martlet brokers report, which distinguishes them from Apache Kafka brokers.
    private static let balancerEnableKey = "balancer.enable"
    /// The maximum number of brokers that the console queries to find a Martlet broker with the balancer's configs.
    private static let balancerBrokersMax = 3

    func describeBalancer() async throws -> JSONValue {
        let topology = try await view.topology.value()
        try requireClusterPermission(.describeConfigs, in: topology)
        var failure: ClientError?
        for broker in topology.upBrokers.prefix(Self.balancerBrokersMax) {
            do {
                guard let configs = try await balancerConfigs(at: broker) else { continue }
                return object(["balancer": Self.balancerJSON(configs, topology)])
            } catch {
                failure = error
            }
        }
        if let failure { throw failure }
        return object(["balancer": JSONValue.null])
    }

    /// Returns the dynamic cluster-wide configs of the balancer, or nil if the broker runs Apache Kafka.
    private func balancerConfigs(at broker: BrokerID) async throws(ClientError) -> [String: String]?
    {
        let keys = BalancerRequests.Key.all + [BalancerState.key, Self.balancerEnableKey]
        let resource = DescribeConfigsRequest.DescribeConfigsResource(
            resourceType: ConfigResource.Kind.broker.rawValue,
            resourceName: Identifier(node: broker), configurationKeys: keys)
        let request = DescribeConfigsRequest(resources: [resource])
        var (stored, hasBalancer) = ([String: String](), false)
        for result in try await view.reader.send(request, to: .node(broker)).message.results {
            try result.errorCode.check(result.errorMessage)
            for config in result.configs where config.value != nil {
                if config.name == Self.balancerEnableKey { hasBalancer = true }
                if config.configSource == ConfigSource.dynamicDefaultBroker.rawValue {
                    stored[config.name] = config.value
                }
            }
        }
        return hasBalancer ? stored : nil
    }

    /// Describes the balancer. The moves and replication factors of topics that the user may not describe are omitted.
    private static func balancerJSON(_ configs: [String: String], _ topology: Topology) -> JSONValue
    {
        let requests = BalancerRequests { configs[$0] }
        let state =
            configs[BalancerState.key].flatMap { BalancerState(json: $0) } ?? BalancerState()
        let names = Dictionary(topology.topics.map { ($0.id, $0.name) }) { first, _ in first }
        let factors = topology.topics.compactMap { topic in
            requests.replicationFactors[topic.id].map {
                object(["topic": topic.name, "factor": $0])
            }
        }
        let moves = state.moves.compactMap { move in
            names[move.key.topicID].map {
                TopicPartition($0, move.key.partition).jsonValue.adding([
                    "reason": move.reason.rawValue
                ])
            }
        }
        return object([
            "phase": state.phase.rawValue, "detail": state.detail,
            "isSelfBalancing": state.isSelfBalancing, "isRebalancing": requests.rebalanceID != nil,
            "drained": requests.drainedBrokers.sorted(),
            "decommissioned": requests.decommissionedBrokers.sorted(),
            "replicationFactors": factors, "pendingMoves": state.pendingMoves,
            "pendingBytes": state.pendingBytes, "throttle": state.throttle,
            "hasSizes": state.hasSizes,
            "moves": moves,
        ])
    }
}
