internal import Model

/// An ACL, which allows or denies a principal one operation on some resources (KIP-140).
///
/// ```swift
/// try await admin.createACLs([ACL(.allow, "User:billing", .read, on: .topic, named: "orders-", isPrefix: true)])
/// ```
public struct ACL: Hashable, Sendable {
    /// The effect of an ACL. A denial takes precedence.
    public enum Permission: Int8, Hashable, Sendable, CaseIterable {
        case deny = 2, allow
    }

    /// An operation that requires authorization. Raw values are the protocol's codes.
    public enum Operation: Int8, Hashable, Sendable, CaseIterable {
        case all = 2, read, write, create, delete, alter, describe, clusterAction, describeConfigs,
            alterConfigs
        case idempotentWrite, createTokens, describeTokens, twoPhaseCommit
    }

    /// The type of a resource. Raw values are the protocol's codes.
    public enum ResourceType: Int8, Hashable, Sendable, CaseIterable {
        case topic = 2, group, cluster, transactionalID, delegationToken, user
    }

    public var permission: Permission
    /// The principal, such as `User:ann`. `User:*` matches all users.
    public var principal: String
    public var operation: Operation
    public var resourceType: ResourceType
    /// The resource's name. `*` matches all names, and the cluster's name is `kafka-cluster`.
    public var resourceName: String
    /// True if the ACL applies to all resources whose names start with `resourceName` (KIP-290).
    public var isPrefix: Bool
    /// The client's IP address, or `*` for all addresses.
    public var host: String

    public init(
        _ permission: Permission, _ principal: String, _ operation: Operation,
        on resourceType: ResourceType,
        named resourceName: String, isPrefix: Bool = false, host: String = "*"
    ) {
        self.permission = permission
        self.principal = principal
        self.operation = operation
        self.resourceType = resourceType
        self.resourceName = resourceName
        self.isPrefix = isPrefix
        self.host = host
    }

    init(_ binding: AclBinding) throws(KafkaError) {
        guard let permission = Permission(rawValue: binding.permission.rawValue),
            let operation = Operation(rawValue: binding.operation.rawValue),
            let type = ResourceType(rawValue: binding.kind.rawValue)
        else {
            throw KafkaError(.corruptData, "The broker returned an ACL filter instead of an ACL.")
        }
        self.init(
            permission, binding.principal.text, operation, on: type, named: binding.name.text,
            isPrefix: binding.pattern == .prefixed, host: binding.host.text)
    }

    var binding: AclBinding {
        let pattern: PatternType = isPrefix ? .prefixed : .literal
        guard
            let binding = AclBinding(
                kind: resourceType.rawValue, name: Identifier(resourceName),
                pattern: pattern.rawValue,
                principal: Identifier(principal), host: Identifier(host),
                operation: operation.rawValue,
                permission: permission.rawValue)
        else { preconditionFailure("the raw values are the protocol's codes") }
        return binding
    }
}
