internal import Bytes
internal import Metadata
internal import Model
internal import RequestDispatch
internal import RequestPipeline
internal import ServerCore
internal import Wire
internal import WireMessages

/// The handler for DescribeCluster (v0 to v2), which returns the cluster ID and the brokers (KIP-700).
///
/// - v1: adds the endpoint type, so that a controller listener can return the controllers (KIP-919).
/// - v2: can include fenced brokers (KIP-1073).
enum DescribeClusterHandler {
    private static let brokersType: Int8 = 1
    private static let controllersType: Int8 = 2

    static func handle(_ scope: RequestScope) throws(DecodeError) {
        let request: DescribeClusterRequest = try scope.request()
        let listener = scope.context.listener
        var response = DescribeClusterResponse()
        let supportedType = listener.kind == .broker ? brokersType : controllersType
        if ![brokersType, controllersType].contains(request.endpointType) {
            response.errorCode = .unsupportedEndpointType
            response.errorMessage = "Endpoint type \(request.endpointType) is not supported."
        } else if request.endpointType != supportedType {
            response.errorCode = .mismatchedEndpointType
            // Clients pass this message on, so it has Kafka's wording.
            let (actual, wanted) =
                supportedType == brokersType ? ("BROKER", "CONTROLLER") : ("CONTROLLER", "BROKER")
            response.errorMessage =
                "The request was sent to an endpoint of type \(actual), but we wanted an endpoint of type \(wanted)"
        } else {
            fill(&response, request, scope)
        }
        scope.context.respond(response)
    }

    private static func fill(
        _ response: inout DescribeClusterResponse, _ request: DescribeClusterRequest,
        _ scope: RequestScope
    ) {
        let shard = scope.shard
        let name = scope.context.listener.name
        response.endpointType = request.endpointType
        response.clusterID = shard.context.node.clusterID
        if request.includeClusterAuthorizedOperations {
            response.clusterAuthorizedOperations = scope.access.clusterOperations
        }
        if request.includeBrokerHealth { response.brokerHealth = shard.context.healthReport.field }
        if request.includeMetadataTerm {
            response.metadataTerm = shard.context.image.position.term.rawValue
        }
        if request.endpointType == brokersType {
            response.controllerID = shard.context.advertisedController(on: name).rawValue
            let duplicates = shard.context.node.duplicateBrokerAddresses
            for broker in shard.context.image.allBrokers
            where !broker.isFenced || request.includeFencedBrokers {
                guard let endpoint = broker.endpoint(of: name) else { continue }
                var entry = node(broker.id, endpoint, rack: broker.rack, isFenced: broker.isFenced)
                // Only administrative clients request fenced brokers, so other clients never receive the field.
                if request.includeFencedBrokers { entry.duplicateAddress = duplicates[broker.id] }
                response.brokers.append(entry)
            }
        } else {
            response.controllerID = (shard.controllerID ?? .none).rawValue
            for controller in shard.context.image.allControllers {
                guard let endpoint = controller.endpoints.first(where: { $0.listener == name })
                else { continue }
                response.brokers.append(
                    node(controller.id, endpoint, rack: nil, isFenced: false))
            }
        }
    }

    private static func node(
        _ id: BrokerID, _ endpoint: Endpoint, rack: Identifier?, isFenced: Bool
    ) -> DescribeClusterResponse.DescribeClusterBroker {
        DescribeClusterResponse.DescribeClusterBroker(
            brokerID: id.rawValue, host: endpoint.host, port: Int32(endpoint.port), rack: rack,
            isFenced: isFenced)
    }
}
