internal import Configuration
internal import Metadata
internal import Model
internal import Ports
internal import RequestDispatch
internal import RequestPipeline
internal import ServerCore
internal import WireMessages

/// Validation of dynamic changes to this broker's TLS keys and certificates (KIP-226). The broker checks them before it
/// forwards the request, because the controller cannot read the broker's files.
enum TLSConfigChangeValidator {
    static func forward(_ request: IncrementalAlterConfigsRequest, _ scope: RequestScope) {
        // The check reads files that the request names, so only an authorized client may cause it.
        guard scope.access?.isAllowed(.alterConfigs) != false,
            let settings = settings(after: request, scope.shard)
        else { return scope.forward() }
        let boundScope = LoopBound(scope, on: scope.shard.context.loop)
        scope.shard.context.node.security.check(settings) { problem in
            boundScope.post { scope in
                guard let problem else { return scope.forward() }
                scope.context.respond(errorResponse(of: request, problem))
            }
        }
    }

    /// Returns this broker's settings with the request applied, or nil if the request changes none of its `ssl.`
    /// configs.
    private static func settings(
        after request: IncrementalAlterConfigsRequest, _ shard: Shard
    ) -> BrokerSettings? {
        let kind = ConfigResourceKind.broker.rawValue
        let changes = request.resources.filter {
            $0.resourceType == kind && $0.resourceName == "\(shard.context.nodeID.rawValue)"
        }.flatMap(\.configs)
        guard changes.contains(where: { $0.name.contains("ssl.") }) else { return nil }
        var perBroker = shard.context.brokerSettings.dynamicPerBroker
        for change in changes {
            // Apply only SET (0) and DELETE (1). APPEND and SUBTRACT are for list configs.
            if change.configOperation <= 1 { perBroker[change.name] = change.value }
        }
        var settings = shard.context.brokerSettings
        // Ignore invalid values here. The controller rejects them.
        _ = settings.replaceDynamic(clusterDefault: settings.dynamicDefault, perBroker: perBroker)
        return settings
    }

    private static func errorResponse(
        of request: IncrementalAlterConfigsRequest, _ problem: String
    ) -> IncrementalAlterConfigsResponse {
        var response = IncrementalAlterConfigsResponse()
        response.responses = request.resources.map { resource in
            var result = IncrementalAlterConfigsResponse.AlterConfigsResourceResponse()
            result.resourceType = resource.resourceType
            result.resourceName = resource.resourceName
            result.errorCode = .invalidRequest
            result.errorMessage = problem
            return result
        }
        return response
    }
}
