public import Model
internal import WireMessages

/// ACL operations (KIP-140, KIP-290).
extension Admin {
    /// Returns the ACLs that match the filter, grouped by resource. Fails with SECURITY_DISABLED if the cluster has no
    /// authorizer.
    public func describeAccessRules(
        _ filter: AccessFilter
    ) async throws(ClientError) -> [AccessRule] {
        let request = DescribeAclsRequest(
            resourceTypeFilter: filter.kind.rawValue, resourceNameFilter: filter.name,
            patternTypeFilter: filter.pattern.rawValue, principalFilter: filter.principal,
            hostFilter: filter.host, operation: filter.operation.rawValue,
            permissionType: filter.permission.rawValue)
        let resources = try await retrying("listing ACLs") {
            left throws(ClientError) -> [DescribeAclsResponse.DescribeAclsResource] in
            let answer = try await ask(request, within: left).message
            try answer.errorCode.check(answer.errorMessage)
            return answer.resources
        }
        return resources.flatMap { resource in
            resource.acls.compactMap { rule in
                AccessRule(
                    kind: resource.resourceType, name: resource.resourceName,
                    pattern: resource.patternType, principal: rule.principal, host: rule.host,
                    operation: rule.operation, permission: rule.permissionType)
            }
        }
    }

    /// Creates ACLs and throws the first error. The operation is not atomic: ACLs before a rejected one are still
    /// created.
    public func createAccessRules(_ rules: [AccessRule]) async throws(ClientError) {
        let request = CreateAclsRequest(
            creations: rules.map {
                .init(
                    resourceType: $0.kind.rawValue, resourceName: $0.name,
                    resourcePatternType: $0.pattern.rawValue, principal: $0.principal,
                    host: $0.host, operation: $0.operation.rawValue,
                    permissionType: $0.permission.rawValue)
            })
        try await retrying("creating ACLs") { left throws(ClientError) -> Void in
            let answer = try await ask(request, of: .controller, within: left).message
            for result in answer.results { try result.errorCode.check(result.errorMessage) }
        }
    }

    /// Deletes the ACLs that match any of the filters in a single request, and returns the deleted ACLs.
    public func deleteAccessRules(
        _ filters: [AccessFilter]
    ) async throws(ClientError) -> [AccessRule] {
        let request = DeleteAclsRequest(
            filters: filters.map { filter in
                .init(
                    resourceTypeFilter: filter.kind.rawValue, resourceNameFilter: filter.name,
                    patternTypeFilter: filter.pattern.rawValue, principalFilter: filter.principal,
                    hostFilter: filter.host, operation: filter.operation.rawValue,
                    permissionType: filter.permission.rawValue)
            })
        let removed = try await retrying("deleting ACLs") {
            left throws(ClientError) -> [DeleteAclsResponse.DeleteAclsMatchingAcl] in
            let answer = try await ask(request, of: .controller, within: left).message
            for result in answer.filterResults {
                try result.errorCode.check(result.errorMessage)
                for rule in result.matchingAcls { try rule.errorCode.check(rule.errorMessage) }
            }
            return answer.filterResults.flatMap(\.matchingAcls)
        }
        return removed.compactMap {
            AccessRule(
                kind: $0.resourceType, name: $0.resourceName, pattern: $0.patternType,
                principal: $0.principal, host: $0.host, operation: $0.operation,
                permission: $0.permissionType)
        }
    }
}
