internal import Controller
internal import KRaftServer
internal import Model
internal import WireMessages

/// The handler for CreateAcls (v1 to v3, KIP-140). It runs on the active controller.
///
/// - v1: adds the resource pattern type (KIP-290).
enum CreateAclsHandler {
    static func handle(
        _ request: CreateAclsRequest, version: Int16, _ driver: ControllerDriver,
        completion: @escaping (CreateAclsResponse) -> Void
    ) {
        func respond(_ errors: [ControllerError?]) {
            completion(
                .init(
                    results: errors.map {
                        $0.map { .init(errorCode: $0.code, errorMessage: $0.message) } ?? .init()
                    }))
        }
        guard driver.hasAuthorizer else {
            let error = ControllerError(.securityDisabled, AclBindingFilter.noAuthorizerMessage)
            respond(request.creations.map { _ in error })
            return
        }
        guard !request.creations.contains(where: \.hasFilterCode) else {
            // Kafka fails the whole request with this code.
            let error = ControllerError(
                .unknownServerError,
                "No ACL was created, because an ACL has the code ANY or MATCH. Only a filter may have these codes."
            )
            respond(request.creations.map { _ in error })
            return
        }
        let rules = request.creations.map { AclBinding($0) }
        driver.execute { controller, _ throws(ControllerError) in
            try controller.createAcls(rules.compactMap { $0 })
        } completion: { outcome in
            var errors = outcome.value?.makeIterator()
            respond(
                rules.map { rule in
                    guard rule != nil else {
                        return ControllerError(.invalidRequest, AclBindingFilter.unknownCodeMessage)
                    }
                    return outcome.rejection ?? errors?.next() ?? nil
                })
        }
    }
}

extension CreateAclsRequest.AclCreation {
    fileprivate var hasFilterCode: Bool {
        resourceType == AclResourceType.any.rawValue || operation == AclOperation.any.rawValue
            || permissionType == AclPermissionType.any.rawValue
            || [PatternType.any, .match].map(\.rawValue).contains(resourcePatternType)
    }
}

extension AclBinding {
    /// Converts ACL fields from the wire. Returns nil if the resource type, pattern type, operation or permission code
    /// is unknown.
    fileprivate init?(_ wire: CreateAclsRequest.AclCreation) {
        self.init(
            kind: wire.resourceType, name: wire.resourceName, pattern: wire.resourcePatternType,
            principal: wire.principal, host: wire.host, operation: wire.operation,
            permission: wire.permissionType)
    }
}
