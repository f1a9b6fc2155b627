internal import Bytes
internal import Configuration
internal import KRaftServer
internal import Metadata
internal import Model
internal import RequestDispatch
internal import RequestPipeline
internal import ServerCore
internal import WireMessages

/// The handler for ListConfigResources (v0 and v1), which lists the resources whose configs can be described.
///
/// Topics and brokers are always listed. Groups and client metrics subscriptions are listed only if they have dynamic
/// configs. Unlike in Kafka, controllers also serve this API, so topic configs can be listed while no broker is
/// running.
///
/// - v0: lists client metrics subscriptions only (KIP-1000).
/// - v1: lists any resource type (KIP-1142).
enum ListConfigResourcesHandler {
    /// The supported resource types, sorted by type code.
    private static let kinds: [ConfigResourceKind] = [
        .topic, .broker, .brokerLogger, .clientMetrics, .group,
    ]

    static func handle(_ scope: RequestScope) throws(DecodeError) {
        let request: ListConfigResourcesRequest = try scope.request()
        let context = scope.context
        switch context.listener.kind {
        case .broker:
            let image = scope.shard.context.image
            let brokers = image.advertisedBrokers.filter {
                $0.endpoint(of: context.listener.name) != nil
            }.map { Identifier(node: $0.id) }
            context.respond(
                response(to: request, version: context.version, image, nodes: brokers))
        case .controller:
            let node = Identifier(node: scope.shard.context.node.configuration.nodeID)
            scope.withController { controller in
                context.respond(
                    response(
                        to: request, version: context.version, controller.image, nodes: [node]))
            }
        }
    }

    /// Builds the ListConfigResources response.
    ///
    /// - Parameter nodes: The node IDs to list as broker and broker logger resources.
    private static func response(
        to request: ListConfigResourcesRequest, version: Int16, _ image: MetadataImage,
        nodes: [Identifier]
    ) -> ListConfigResourcesResponse {
        var response = ListConfigResourcesResponse()
        let requested = request.resourceTypes.map { ConfigResourceKind(rawValue: $0) }
        guard requested.allSatisfy({ kinds.contains($0) }) else {
            response.errorCode = .unsupportedVersion
            return response
        }
        let requestedKinds: [ConfigResourceKind] =
            version == 0
            ? [.clientMetrics] : requested.isEmpty ? kinds : kinds.filter(requested.contains)
        for kind in requestedKinds {
            for name in names(of: kind, image, nodes) {
                response.configResources.append(
                    .init(resourceName: name, resourceType: kind.rawValue))
            }
        }
        return response
    }

    private static func names(
        of kind: ConfigResourceKind, _ image: MetadataImage, _ nodes: [Identifier]
    ) -> [Identifier] {
        switch kind {
        case .topic:
            var names: [Identifier] = []
            image.forEachTopic { names.append($0.name) }
            return names
        case .broker, .brokerLogger: return nodes
        default: return image.configuredResources(of: kind).map(\.name)
        }
    }
}
