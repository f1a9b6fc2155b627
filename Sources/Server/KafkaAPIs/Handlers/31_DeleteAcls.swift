internal import Controller
internal import KRaftServer
internal import Model
internal import WireMessages

/// The handler for DeleteAcls (v1 to v3), which deletes the ACLs that match a filter (KIP-140). It runs on the active
/// controller.
///
/// - v1: adds the resource pattern type (KIP-290).
enum DeleteAclsHandler {
    private typealias Result = DeleteAclsResponse.DeleteAclsFilterResult

    static func handle(
        _ request: DeleteAclsRequest, version: Int16, _ driver: ControllerDriver,
        completion: @escaping (DeleteAclsResponse) -> Void
    ) {
        guard driver.hasAuthorizer else {
            let errorResult = Result(
                errorCode: .securityDisabled, errorMessage: AclBindingFilter.noAuthorizerMessage)
            completion(.init(filterResults: request.filters.map { _ in errorResult }))
            return
        }
        let filters = request.filters.map { AclBindingFilter($0) }
        driver.execute { controller, _ throws(ControllerError) in
            try controller.deleteAcls(filters.compactMap { $0 })
        } completion: { outcome in
            var removed = outcome.value?.makeIterator()
            let results = filters.map { filter -> Result in
                guard filter != nil else {
                    return Result(
                        errorCode: .invalidRequest,
                        errorMessage: AclBindingFilter.unknownCodeMessage)
                }
                if let error = outcome.rejection {
                    return Result(errorCode: error.code, errorMessage: error.message)
                }
                return Result(
                    errorMessage: nil, matchingAcls: (removed?.next() ?? []).map(matchingAcl))
            }
            completion(.init(filterResults: results))
        }
    }

    private static func matchingAcl(_ rule: AclBinding) -> DeleteAclsResponse.DeleteAclsMatchingAcl
    {
        .init(
            errorMessage: nil, resourceType: rule.kind.rawValue, resourceName: rule.name,
            patternType: rule.pattern.rawValue, principal: rule.principal, host: rule.host,
            operation: rule.operation.rawValue, permissionType: rule.permission.rawValue)
    }
}
