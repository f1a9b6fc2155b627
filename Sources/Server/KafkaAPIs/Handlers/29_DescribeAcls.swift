internal import Bytes
internal import Metadata
internal import Model
internal import RequestDispatch
internal import RequestPipeline
internal import ServerCore
internal import WireMessages

/// The handler for DescribeAcls (v1 to v3), which returns the ACLs that match a filter, grouped by resource (KIP-140).
///
/// - v1: adds the resource pattern type (KIP-290).
enum DescribeAclsHandler {
    static func handle(_ scope: RequestScope) throws(DecodeError) {
        let request: DescribeAclsRequest = try scope.request()
        let context = scope.context
        guard scope.shard.context.authorizer != nil else {
            let message = "No Authorizer is configured on the broker"
            context.respond(errorResponse(.securityDisabled, message))
            return
        }
        guard let filter = AclBindingFilter(request) else {
            // A filter with a code of a later Kafka release matches no ACL.
            context.respond(DescribeAclsResponse(errorMessage: nil, resources: []))
            return
        }
        scope.respondFromImage { response(filter, $0) }
    }

    private static func errorResponse(_ error: ErrorCode, _ message: String) -> DescribeAclsResponse
    {
        .init(errorCode: error, errorMessage: message)
    }

    private static func response(
        _ filter: AclBindingFilter, _ image: MetadataImage
    ) -> DescribeAclsResponse {
        var resources: [DescribeAclsResponse.DescribeAclsResource] = []
        var previous: AclBinding.ResourcePattern?
        for rule in image.acls(matching: filter) {
            if rule.resource != previous {
                resources.append(
                    .init(
                        resourceType: rule.kind.rawValue, resourceName: rule.name,
                        patternType: rule.pattern.rawValue))
                previous = rule.resource
            }
            resources[resources.count - 1].acls.append(
                .init(
                    principal: rule.principal, host: rule.host, operation: rule.operation.rawValue,
                    permissionType: rule.permission.rawValue))
        }
        return .init(resources: resources)
    }
}

extension AclBindingFilter {
    static let noAuthorizerMessage = "No Authorizer is configured."
    static let unknownCodeMessage =
        "The resource type, pattern type, operation or permission type is unknown."

    /// Converts ACL fields from the wire. Returns nil if the resource type, pattern type, operation or permission code
    /// is unknown.
    private init?(
        kind: Int8, name: Identifier?, pattern: Int8, principal: Identifier?, host: Identifier?,
        operation: Int8, permission: Int8
    ) {
        guard let kind = AclResourceType(rawValue: kind),
            let pattern = PatternType(rawValue: pattern),
            let operation = AclOperation(rawValue: operation),
            let permission = AclPermissionType(rawValue: permission)
        else { return nil }
        self.init(
            kind: kind, name: name, pattern: pattern, principal: principal, host: host,
            operation: operation, permission: permission)
    }

    fileprivate init?(_ wire: DescribeAclsRequest) {
        self.init(
            kind: wire.resourceTypeFilter, name: wire.resourceNameFilter,
            pattern: wire.patternTypeFilter, principal: wire.principalFilter, host: wire.hostFilter,
            operation: wire.operation, permission: wire.permissionType)
    }

    init?(_ wire: DeleteAclsRequest.DeleteAclsFilter) {
        self.init(
            kind: wire.resourceTypeFilter, name: wire.resourceNameFilter,
            pattern: wire.patternTypeFilter, principal: wire.principalFilter, host: wire.hostFilter,
            operation: wire.operation, permission: wire.permissionType)
    }
}
