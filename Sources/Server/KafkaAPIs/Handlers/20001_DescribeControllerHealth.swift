internal import Bytes
internal import ClusterMembership
internal import Configuration
internal import Health
internal import KRaftServer
internal import Metadata
internal import Model
internal import Ports
internal import PrivateMessages
internal import Raft
internal import RequestDispatch
internal import RequestPipeline
internal import ServerCore
internal import TextFormats
internal import Wire

/// The handler for DescribeControllerHealth (v0), a private API. The broker requests the health data of the dedicated
/// controllers and relays it, because most clients cannot reach a controller listener (docs/design/health.md).
enum DescribeControllerHealthHandler {
    private typealias ControllerResponse = (id: BrokerID, response: NodeResponse)

    /// The time within which a controller must respond. This time is shorter than the tools' request timeout, so that a
    /// tool still receives the responses of the other controllers.
    private static let controllerTimeout = Duration.milliseconds(1_500)

    static func handle(_ scope: RequestScope) throws(DecodeError) {
        let request: DescribeControllerHealthRequest = try scope.request()
        let (context, node) = (scope.context, scope.shard.context.node)
        let requested = Set(request.controllerIDs.map { BrokerID($0) })
        let relayed = DescribeNodeHealthRequest(linkProbeAgeMaxMs: request.linkProbeAgeMaxMs)
        scope.withControlPlane { controlPlane in
            let image = controlPlane.publisher.image
            let targets = controlPlane.controllerAddresses.filter {
                requested.isEmpty ? image.broker($0.key) == nil : requested.contains($0.key)
            }.sorted { $0.key < $1.key }
            let collector = ResultCollector<ControllerResponse>(count: targets.count) { responses in
                let json = JSONValue.array(responses.map { $0.response.json(of: $0.id) })
                context.respond(
                    DescribeControllerHealthResponse(responses: SharedBytes(utf8: json.text())))
            }
            for (index, target) in targets.enumerated() {
                observeController(target.key, at: target.value, relayed, from: node) {
                    collector.record(index, (target.key, $0))
                }
            }
        }
    }

    /// Requests the health data of one controller. Call this method on the metadata loop.
    ///
    /// Each request opens a new connection, because only a new TLS handshake detects an expired certificate.
    private static func observeController(
        _ id: BrokerID, at address: QuorumAddress, _ request: DescribeNodeHealthRequest,
        from node: Node,
        then completion: @escaping (NodeResponse) -> Void
    ) {
        let loop = node.world.metadataLoop
        let connection = PeerConnection(
            host: address.host, port: address.port,
            clientID: "broker-\(node.configuration.nodeID.rawValue)-health", loop: loop,
            transport: node.world.transport,
            security: node.controllerSecurity.withExpectedNodeID(id))
        connection.send(request, versions: 0...0, timeout: controllerTimeout) { result in
            loop.atEndOfIteration { connection.close() }
            switch result {
            case .failure(.unsupportedVersion): completion(.unsupported)
            case .failure(let error): completion(.failed(reason: "\(address): \(error)"))
            case .success(let response): completion(nodeResponse(in: response, of: id))
            }
        }
    }

    private static func nodeResponse(in response: DescribeNodeHealthResponse, of id: BrokerID)
        -> NodeResponse
    {
        guard response.errorCode != .clusterAuthorizationFailed else {
            return .failed(reason: "the controller does not authorize the broker")
        }
        return NodeResponse(healthData: JSONValue(bytes: response.healthData) ?? .null, of: id)
    }
}
