/// The resource type of an ACL (KIP-11, 140, 373; Kafka's `ResourceType`). Raw values are the codes used in requests
/// and metadata records.
public enum AclResourceType: Int8, CaseIterable, Sendable {
    case any = 1
    case topic = 2
    case group = 3
    case cluster = 4
    case transactionalID = 5
    case delegationToken = 6
    case user = 7

    /// The name of the single `cluster` resource.
    public static let clusterName: Identifier = "kafka-cluster"
}

/// The way in which an ACL's resource name is matched (KIP-290; Kafka's `PatternType`).
public enum PatternType: Int8, CaseIterable, Sendable {
    case any = 1
    /// A pattern type that is valid only in ACL filters. It selects every ACL that applies to the given resource name.
    case match = 2
    /// Matches the exact resource name. `*` matches every name.
    case literal = 3
    /// Matches every resource name that starts with the ACL's resource name.
    case prefixed = 4
}

/// An operation that an ACL allows or denies (Kafka's `AclOperation`).
public enum AclOperation: Int8, CaseIterable, Sendable {
    case any = 1
    case all = 2
    case read = 3
    case write = 4
    case create = 5
    case delete = 6
    case alter = 7
    case describe = 8
    case clusterAction = 9
    case describeConfigs = 10
    case alterConfigs = 11
    case idempotentWrite = 12
    case createTokens = 13
    case describeTokens = 14
    case twoPhaseCommit = 15
}

/// The permission type of an ACL (Kafka's `AclPermissionType`). A deny takes precedence over any allow.
public enum AclPermissionType: Int8, CaseIterable, Sendable {
    case any = 1
    case deny = 2
    case allow = 3
}

/// An ACL, which allows or denies an operation on resources for a principal and host (Kafka's `AclBinding`).
public struct AclBinding: Hashable, Sendable {
    public let kind: AclResourceType
    public let name: Identifier
    public let pattern: PatternType
    /// The principal, such as `User:ann`. `User:*` matches all users.
    public let principal: Identifier
    /// The client IP address or network (such as `10.0.0.0/8`, KIP-1276) to which the ACL applies. `*` matches all
    /// hosts.
    public let host: Identifier
    public let operation: AclOperation
    public let permission: AclPermissionType

    public init(
        _ permission: AclPermissionType, _ principal: Identifier, from host: Identifier = "*",
        _ operation: AclOperation, on kind: AclResourceType, _ name: Identifier,
        pattern: PatternType = .literal
    ) {
        self.kind = kind
        self.name = name
        self.pattern = pattern
        self.principal = principal
        self.host = host
        self.operation = operation
        self.permission = permission
    }

    /// Creates an ACL from the numeric codes in a request or metadata record. Returns nil if any code is unknown.
    public init?(
        kind: Int8, name: Identifier, pattern: Int8, principal: Identifier, host: Identifier,
        operation: Int8,
        permission: Int8
    ) {
        guard let kind = AclResourceType(rawValue: kind),
            let pattern = PatternType(rawValue: pattern),
            let operation = AclOperation(rawValue: operation),
            let permission = AclPermissionType(rawValue: permission)
        else { return nil }
        self.init(
            permission, principal, from: host, operation, on: kind, name, pattern: pattern)
    }

    /// The resource pattern of an ACL (Kafka's `ResourcePattern`). Listings sort by type, name and pattern type.
    public struct ResourcePattern: Hashable, Comparable, Sendable {
        public let kind: AclResourceType
        public let name: Identifier
        public let pattern: PatternType

        public init(kind: AclResourceType, name: Identifier, pattern: PatternType) {
            self.kind = kind
            self.name = name
            self.pattern = pattern
        }

        public static func < (a: ResourcePattern, b: ResourcePattern) -> Bool {
            (a.kind.rawValue, a.name, a.pattern.rawValue)
                < (b.kind.rawValue, b.name, b.pattern.rawValue)
        }
    }

    public var resource: ResourcePattern {
        ResourcePattern(kind: kind, name: name, pattern: pattern)
    }

    /// The wildcard that matches every name, principal or host.
    public static let wildcard: Identifier = "*"
    /// The principal that matches all users.
    public static let wildcardPrincipal: Identifier = "User:*"
    /// The principal of unauthenticated clients.
    public static let anonymous: Identifier = "User:ANONYMOUS"
}

/// A filter that selects ACLs (Kafka's `AclBindingFilter`). A field that is nil or `any` matches every value.
public struct AclBindingFilter: Hashable, Sendable {
    public var kind: AclResourceType
    public var name: Identifier?
    public var pattern: PatternType
    public var principal: Identifier?
    public var host: Identifier?
    public var operation: AclOperation
    public var permission: AclPermissionType

    public init(
        kind: AclResourceType = .any, name: Identifier? = nil, pattern: PatternType = .any,
        principal: Identifier? = nil, host: Identifier? = nil, operation: AclOperation = .any,
        permission: AclPermissionType = .any
    ) {
        self.kind = kind
        self.name = name
        self.pattern = pattern
        self.principal = principal
        self.host = host
        self.operation = operation
        self.permission = permission
    }

    public func matches(_ rule: AclBinding) -> Bool {
        (kind == .any || kind == rule.kind) && matchesResource(of: rule)
            && (principal == nil || principal == rule.principal)
            && (host == nil || host == rule.host)
            && (operation == .any || operation == rule.operation)
            && (permission == .any || permission == rule.permission)
    }

    private func matchesResource(of rule: AclBinding) -> Bool {
        guard pattern == .any || pattern == .match || pattern == rule.pattern else { return false }
        guard let name else { return true }
        guard pattern == .match else { return name == rule.name }
        return rule.matchesResourceName(name)
    }
}

extension AclBinding {
    /// Returns true if the ACL's resource pattern matches `name`. The resource type is not checked.
    public func matchesResourceName(_ name: Identifier) -> Bool {
        switch pattern {
        case .prefixed: name.hasPrefix(self.name)
        case .literal: self.name == name || self.name == Self.wildcard
        case .any, .match: false
        }
    }
}
