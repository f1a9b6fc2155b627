internal import Model

/// An ACL, which allows or denies a principal one operation on some resources (KIP-140).
///
/// ```swift
/// try await admin.createACLs([ACL(.allow, "User:billing", .read, on: .topic, named: "orders-", isPrefix: true)])
/// ```
public struct ACL: Hashable, Sendable {
    /// The effect of an ACL. A denial takes precedence.
    public enum Permission: Int8, Hashable, Sendable, CaseIterable {
        /// The principal must not perform the operation.
        case deny = 2
        /// The principal may perform the operation, unless another ACL denies it.
        case allow
    }

    /// An operation that requires authorization. Raw values are the protocol's codes.
    public enum Operation: Int8, Hashable, Sendable, CaseIterable {
        /// Every operation.
        case all = 2
        /// Consuming from a topic, or joining a group and committing its offsets.
        case read
        /// Producing to a topic, or using a transactional ID.
        case write
        /// Creating a topic.
        case create
        /// Deleting a topic, records or a group.
        case delete
        /// Changing a resource, such as the partitions of a topic or the ACLs of the cluster.
        case alter
        /// Reading the metadata of a resource.
        case describe
        /// Sending the requests that nodes send to each other.
        case clusterAction
        /// Reading the settings of a resource.
        case describeConfigs
        /// Changing the settings of a resource.
        case alterConfigs
        /// Using an idempotent producer. Permission to write to any topic also allows this (KIP-679).
        case idempotentWrite
        /// Creating delegation tokens for another user (KIP-373).
        case createTokens
        /// Reading the delegation tokens of another user (KIP-373).
        case describeTokens
        /// Using a transactional ID in a two-phase commit (KIP-939).
        case twoPhaseCommit
    }

    /// The type of a resource. Raw values are the protocol's codes.
    public enum ResourceType: Int8, Hashable, Sendable, CaseIterable {
        /// A topic.
        case topic = 2
        /// A consumer, share or streams group.
        case group
        /// The cluster as a whole.
        case cluster
        /// The ID of a transactional producer.
        case transactionalID
        /// A delegation token.
        case delegationToken
        /// A user who owns delegation tokens.
        case user
    }

    /// Whether the ACL allows or denies the operation.
    public var permission: Permission
    /// The principal, such as `User:ann`. `User:*` matches all users.
    public var principal: String
    /// The operation to which the ACL applies.
    public var operation: Operation
    /// The type of the resources to which the ACL applies.
    public var resourceType: ResourceType
    /// The resource's name. `*` matches all names, and the cluster's name is `kafka-cluster`.
    public var resourceName: String
    /// True if the ACL applies to all resources whose names start with `resourceName` (KIP-290).
    public var isPrefix: Bool
    /// The client's IP address, or `*` for all addresses.
    public var host: String

    /// Creates an ACL. By default, it applies to one resource name and to all hosts.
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
