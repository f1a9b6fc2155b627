internal import Model

/// The bit fields of authorized operations in responses (KIP-430). Bit n stands for the ACL operation with code n.
enum AuthorizedOperations {
    /// The bit field that contains every topic operation. Responses report it if no authorizer is configured.
    static let topic = bits(topicOperations)
    static let cluster = bits(clusterOperations)
    static let group = bits(groupOperations)

    private static let topicOperations: [AclOperation] = [
        .read, .write, .create, .delete, .alter, .describe, .describeConfigs, .alterConfigs,
    ]
    private static let clusterOperations: [AclOperation] = [
        .create, .alter, .describe, .clusterAction, .describeConfigs, .alterConfigs,
        .idempotentWrite,
    ]
    private static let groupOperations: [AclOperation] = [
        .read, .delete, .describe, .describeConfigs, .alterConfigs,
    ]

    static func topic(_ name: Identifier, _ access: RequestAuthorizer) -> Int32 {
        bits(topicOperations.filter { access.isAllowed($0, .topic, name) })
    }

    static func group(_ name: Identifier, _ access: RequestAuthorizer) -> Int32 {
        bits(groupOperations.filter { access.isAllowed($0, .group, name) })
    }

    static func cluster(_ access: RequestAuthorizer) -> Int32 {
        bits(clusterOperations.filter { access.isAllowed($0) })
    }

    private static func bits(_ operations: [AclOperation]) -> Int32 {
        operations.reduce(0) { $0 | 1 << Int32($1.rawValue) }
    }
}
