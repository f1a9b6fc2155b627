internal import Bytes
internal import ClusterMembership
internal import Configuration
internal import Health
internal import KRaftServer
internal import Metadata
internal import Model
internal import Ports
internal import Raft
internal import RequestDispatch
internal import RequestPipeline
internal import ServerCore
internal import TextFormats
internal import Wire
internal import WireMessages

extension DescribeLogDirsHandler {
    private typealias ControllerResponse = (id: BrokerID, response: NodeResponse)

    /// The time within which a controller must respond. This time is shorter than the tools' request timeout, so that a
    /// tool still receives the responses of the other controllers.
    private static let controllerTimeout = Duration.milliseconds(1_500)

    /// Requests the health data of the dedicated controllers, and relays it to the client (docs/design/health.md). The
    /// broker acts as a relay because most clients cannot reach a controller listener.
    ///
    /// - Parameter subjects: The node IDs of the controllers, separated by commas. If the list has no ID, the broker
    ///   queries every voter that is not a registered broker. The list can also request link probes.
    static func describeControllers(_ subjects: SharedBytes, _ scope: RequestScope) {
        let (context, node) = (scope.context, scope.shard.context.node)
        let requested = Set(
            String(decoding: subjects.array, as: UTF8.self).split(separator: ",")
                .compactMap { Int32($0) }.map { BrokerID($0) })
        scope.withControlPlane { controlPlane in
            let image = controlPlane.publisher.image
            let targets = controlPlane.controllerAddresses.filter {
                requested.isEmpty ? image.broker($0.key) == nil : requested.contains($0.key)
            }.sorted { $0.key < $1.key }
            let collector = ResultCollector<ControllerResponse>(count: targets.count) { responses in
                let json = JSONValue.array(responses.map { $0.response.json(of: $0.id) })
                var response = DescribeLogDirsResponse()
                response.unknownTaggedFields = [
                    RawTaggedField(
                        tag: NodeHealthData.controllersTag, data: SharedBytes(utf8: json.text()))
                ]
                context.respond(response)
            }
            for (index, target) in targets.enumerated() {
                observeController(target.key, at: target.value, subjects, from: node) {
                    collector.record(index, (target.key, $0))
                }
            }
        }
    }

    /// Requests the health data of one controller. Call this method on the metadata loop.
    ///
    /// Each request opens a new connection, because only a new TLS handshake detects an expired certificate.
    private static func observeController(
        _ id: BrokerID, at address: QuorumAddress, _ subjects: SharedBytes, from node: Node,
        then completion: @escaping (NodeResponse) -> Void
    ) {
        let loop = node.world.metadataLoop
        let connection = PeerConnection(
            host: address.host, port: address.port,
            clientID: "broker-\(node.configuration.nodeID.rawValue)-health", loop: loop,
            transport: node.world.transport,
            security: node.controllerSecurity.withExpectedNodeID(id))
        var request = DescribeQuorumRequest()
        request.unknownTaggedFields = [RawTaggedField(tag: NodeHealthData.tag, data: subjects)]
        connection.send(request, versions: 0...0, timeout: controllerTimeout) { result in
            loop.atEndOfIteration { connection.close() }
            switch result {
            case .failure(let error): completion(.failed(reason: "\(address): \(error)"))
            case .success(let response): completion(nodeResponse(in: response, of: id))
            }
        }
    }

    private static func nodeResponse(in response: DescribeQuorumResponse, of id: BrokerID)
        -> NodeResponse
    {
        let field = response.unknownTaggedFields.first { $0.tag == NodeHealthData.tag }
        guard let field else {
            return response.errorCode == .clusterAuthorizationFailed
                ? .failed(reason: "the controller does not authorize the broker") : .unsupported
        }
        return NodeResponse(healthData: JSONValue(bytes: field.data) ?? .null, of: id)
    }
}
