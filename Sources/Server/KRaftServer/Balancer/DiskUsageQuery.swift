internal import Balancing
internal import Configuration
internal import Metadata
internal import Model
internal import Ports
internal import ServerCore
internal import Telemetry
internal import WireMessages

/// A query that sends DescribeLogDirs to brokers to obtain their partition sizes and free space. Use the query only on
/// the metadata loop.
final class DiskUsageQuery {
    /// The brokers' responses. They are evaluated on the planner's thread, because they list every replica.
    struct Responses: Sendable {
        fileprivate var byBroker: [(broker: BrokerID, response: DescribeLogDirsResponse)] = []
        /// True if every broker responded.
        fileprivate(set) var isComplete = true

        func usage() -> DiskUsage {
            var usage = DiskUsage()
            for (broker, response) in byBroker {
                for directory in response.results where directory.errorCode == .none {
                    if !directory.isCordoned {
                        usage.addDirectory(on: broker, usableBytes: directory.usableBytes)
                    }
                    for topic in directory.topics {
                        for replica in topic.partitions {
                            usage.addReplica(
                                of: TopicPartition(topic.name, replica.partitionIndex),
                                bytes: replica.partitionSize)
                        }
                    }
                }
            }
            return usage
        }
    }

    /// The maximum number of requests in flight, which limits the decoding work in one iteration of the event loop.
    private static let inFlightMax = 4
    private static let timeout = Duration.seconds(5)

    private let node: Node
    private let log: Log
    private let completion: (Responses) -> Void
    private var unsent: [BrokerRegistration]
    private var outstanding: Int
    private var responses = Responses()

    /// Queries `brokers`, and calls `completion` once after every request has completed or failed.
    static func run(
        of brokers: [BrokerRegistration], node: Node, log: Log,
        completion: @escaping (Responses) -> Void
    ) {
        guard !brokers.isEmpty else { return completion(Responses()) }
        let query = DiskUsageQuery(brokers, node: node, log: log, completion: completion)
        for _ in 0..<inFlightMax { query.sendNext() }
    }

    private init(
        _ brokers: [BrokerRegistration], node: Node, log: Log,
        completion: @escaping (Responses) -> Void
    ) {
        self.node = node
        self.log = log
        self.completion = completion
        unsent = brokers
        outstanding = brokers.count
    }

    private func sendNext() {
        guard let broker = unsent.popLast() else { return }
        guard let (endpoint, security) = route(to: broker) else {
            return finish(
                broker.id, failure: "this controller has no credentials for any of its listeners")
        }
        let connection = PeerConnection(
            host: endpoint.host, port: endpoint.port,
            clientID: "balancer-\(node.configuration.nodeID.rawValue)",
            loop: node.world.metadataLoop,
            transport: node.world.transport, security: security.withExpectedNodeID(broker.id))
        let request = DescribeLogDirsRequest(topics: nil)
        connection.send(
            request, versions: DescribeLogDirsRequest.validVersions, timeout: Self.timeout
        ) { result in
            connection.close()
            switch result {
            case .success(let response) where response.errorCode == .none:
                self.responses.byBroker.append((broker.id, response))
                self.finish(broker.id, failure: nil)
            case .success(let response): self.finish(broker.id, failure: response.errorCode.name)
            case .failure(let error): self.finish(broker.id, failure: "\(error)")
            }
        }
    }

    /// Returns the endpoint and credentials for a broker. A node that is only a controller has no inter-broker
    /// credentials, so it needs a listener that is plaintext or has the security protocol of the controller listener.
    private func route(to broker: BrokerRegistration) -> (Endpoint, PeerSecurity)? {
        let configuration = node.configuration
        let interBroker = broker.endpoint(of: configuration.interBrokerListener)
        if configuration.isBroker { return interBroker.map { ($0, node.interBrokerSecurity) } }
        let own = configuration.controllerListenerNames.first.flatMap {
            configuration.securityProtocols[$0]
        }
        for endpoint in [interBroker].compactMap(\.self) + broker.endpoints {
            if endpoint.securityProtocol == own { return (endpoint, node.controllerSecurity) }
            if endpoint.securityProtocol == .plaintext { return (endpoint, .none) }
        }
        return nil
    }

    private func finish(_ broker: BrokerID, failure: String?) {
        if let failure {
            responses.isComplete = false
            log.write(
                .warn, "partitionSizesUnavailable", peer: "broker \(broker.rawValue)",
                [
                    "broker": broker.rawValue, "cause": failure,
                    "effect": "The balancer evens out replica and leader counts, but not disk use.",
                ])
        }
        outstanding -= 1
        if outstanding == 0 { completion(responses) } else { sendNext() }
    }
}
