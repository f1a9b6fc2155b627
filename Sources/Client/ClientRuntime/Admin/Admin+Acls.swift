public import ClientCore
public import Model
internal import WireMessages

/// ACL operations (KIP-140, KIP-290).
extension Admin {
    /// Returns the ACLs that match the filter, sorted by resource. Fails with SECURITY_DISABLED if the cluster has no
    /// authorizer.
    public func describeAcls(
        _ filter: AclBindingFilter
    ) async throws(ClientError) -> [AclBinding] {
        let request = DescribeAclsRequest(
            resourceTypeFilter: filter.kind.rawValue, resourceNameFilter: filter.name,
            patternTypeFilter: filter.pattern.rawValue, principalFilter: filter.principal,
            hostFilter: filter.host, operation: filter.operation.rawValue,
            permissionType: filter.permission.rawValue)
        let resources = try await retrying("listing ACLs") {
            remaining throws(ClientError) -> [DescribeAclsResponse.DescribeAclsResource] in
            let response = try await send(request, within: remaining).message
            try response.errorCode.check(response.errorMessage)
            return response.resources
        }
        return resources.flatMap { resource in
            resource.acls.compactMap { rule in
                AclBinding(
                    kind: resource.resourceType, name: resource.resourceName,
                    pattern: resource.patternType, principal: rule.principal, host: rule.host,
                    operation: rule.operation, permission: rule.permissionType)
            }
        }.sorted { $0.resource < $1.resource }
    }

    /// Creates ACLs and throws the first error. The operation is not atomic: ACLs before a rejected one are still
    /// created.
    public func createAcls(_ rules: [AclBinding]) async throws(ClientError) {
        let request = CreateAclsRequest(
            creations: rules.map {
                .init(
                    resourceType: $0.kind.rawValue, resourceName: $0.name,
                    resourcePatternType: $0.pattern.rawValue, principal: $0.principal,
                    host: $0.host, operation: $0.operation.rawValue,
                    permissionType: $0.permission.rawValue)
            })
        try await retrying("creating ACLs") { remaining throws(ClientError) -> Void in
            let response = try await send(request, to: .controller, within: remaining).message
            for result in response.results { try result.errorCode.check(result.errorMessage) }
        }
    }

    /// Deletes the ACLs that match any of the filters in a single request, and returns the deleted ACLs.
    public func deleteAcls(
        _ filters: [AclBindingFilter]
    ) async throws(ClientError) -> [AclBinding] {
        let request = DeleteAclsRequest(
            filters: filters.map { filter in
                .init(
                    resourceTypeFilter: filter.kind.rawValue, resourceNameFilter: filter.name,
                    patternTypeFilter: filter.pattern.rawValue, principalFilter: filter.principal,
                    hostFilter: filter.host, operation: filter.operation.rawValue,
                    permissionType: filter.permission.rawValue)
            })
        let removed = try await retrying("deleting ACLs") {
            remaining throws(ClientError) -> [DeleteAclsResponse.DeleteAclsMatchingAcl] in
            let response = try await send(request, to: .controller, within: remaining).message
            for result in response.filterResults {
                try result.errorCode.check(result.errorMessage)
                for rule in result.matchingAcls { try rule.errorCode.check(rule.errorMessage) }
            }
            return response.filterResults.flatMap(\.matchingAcls)
        }
        return removed.compactMap {
            AclBinding(
                kind: $0.resourceType, name: $0.resourceName, pattern: $0.patternType,
                principal: $0.principal, host: $0.host, operation: $0.operation,
                permission: $0.permissionType)
        }
    }
}
