/// What kind of thing an access rule is about (KIP-11, 140, 373), by its number on the wire and in records.
public enum AccessResourceKind: Int8, CaseIterable, Sendable {
    case any = 1
    case topic = 2
    case group = 3
    case cluster = 4
    case transactionalID = 5
    case delegationToken = 6
    case user = 7

    /// The one resource of the kind `cluster`.
    public static let clusterName: Identifier = "kafka-cluster"
}

/// How the name of a rule's resource is meant (KIP-290).
public enum AccessPattern: Int8, CaseIterable, Sendable {
    case any = 1
    /// Only in filters: every rule that holds for a resource of the name.
    case match = 2
    /// The name itself; `*` is every name.
    case literal = 3
    /// Every name that begins so.
    case prefixed = 4
}

/// What somebody wants to do to a resource.
public enum AccessOperation: Int8, CaseIterable, Sendable {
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

/// Whether a rule allows or denies. What is denied is not allowed by any other rule.
public enum AccessPermission: Int8, CaseIterable, Sendable {
    case any = 1
    case deny = 2
    case allow = 3
}

/// One rule: who, from where, may or may not do what to which resources.
public struct AccessRule: Hashable, Sendable {
    public let kind: AccessResourceKind
    public let name: Identifier
    public let pattern: AccessPattern
    /// As `User:ann`; `User:*` is everybody.
    public let principal: Identifier
    /// The address of a client, or a network such as `10.0.0.0/8` (KIP-1276); `*` is every address.
    public let host: Identifier
    public let operation: AccessOperation
    public let permission: AccessPermission

    public init(
        _ permission: AccessPermission, _ principal: Identifier, from host: Identifier = "*",
        _ operation: AccessOperation, on kind: AccessResourceKind, _ name: Identifier,
        pattern: AccessPattern = .literal
    ) {
        self.kind = kind
        self.name = name
        self.pattern = pattern
        self.principal = principal
        self.host = host
        self.operation = operation
        self.permission = permission
    }

    /// A rule as it comes over the wire or out of a record; nil if a number in it is not known.
    public init?(
        kind: Int8, name: Identifier, pattern: Int8, principal: Identifier, host: Identifier,
        operation: Int8,
        permission: Int8
    ) {
        guard let kind = AccessResourceKind(rawValue: kind),
            let pattern = AccessPattern(rawValue: pattern),
            let operation = AccessOperation(rawValue: operation),
            let permission = AccessPermission(rawValue: permission)
        else { return nil }
        self.init(
            permission, principal, from: host, operation, on: kind, name, pattern: pattern)
    }

    /// What the rule is about, in the order of lists.
    public struct Resource: Hashable, Comparable, Sendable {
        public let kind: AccessResourceKind
        public let name: Identifier
        public let pattern: AccessPattern

        public init(kind: AccessResourceKind, name: Identifier, pattern: AccessPattern) {
            self.kind = kind
            self.name = name
            self.pattern = pattern
        }

        public static func < (a: Resource, b: Resource) -> Bool {
            (a.kind.rawValue, a.name, a.pattern.rawValue)
                < (b.kind.rawValue, b.name, b.pattern.rawValue)
        }
    }

    public var resource: Resource { Resource(kind: kind, name: name, pattern: pattern) }

    /// Stands for every name, principal or address.
    public static let wildcard: Identifier = "*"
    /// Everybody.
    public static let everybody: Identifier = "User:*"
    /// Who connects without saying who he is.
    public static let anonymous: Identifier = "User:ANONYMOUS"
}

/// Which rules are meant. What is nil or `any` may be anything.
public struct AccessFilter: Hashable, Sendable {
    public var kind: AccessResourceKind
    public var name: Identifier?
    public var pattern: AccessPattern
    public var principal: Identifier?
    public var host: Identifier?
    public var operation: AccessOperation
    public var permission: AccessPermission

    public init(
        kind: AccessResourceKind = .any, name: Identifier? = nil, pattern: AccessPattern = .any,
        principal: Identifier? = nil, host: Identifier? = nil, operation: AccessOperation = .any,
        permission: AccessPermission = .any
    ) {
        self.kind = kind
        self.name = name
        self.pattern = pattern
        self.principal = principal
        self.host = host
        self.operation = operation
        self.permission = permission
    }

    public func matches(_ rule: AccessRule) -> Bool {
        (kind == .any || kind == rule.kind) && namesResource(of: rule)
            && (principal == nil || principal == rule.principal)
            && (host == nil || host == rule.host)
            && (operation == .any || operation == rule.operation)
            && (permission == .any || permission == rule.permission)
    }

    private func namesResource(of rule: AccessRule) -> Bool {
        guard pattern == .any || pattern == .match || pattern == rule.pattern else { return false }
        guard let name else { return true }
        guard pattern == .match else { return name == rule.name }
        return rule.covers(name)
    }
}

extension AccessRule {
    /// Whether the rule is about the resource of that name, if the kind is right.
    public func covers(_ name: Identifier) -> Bool {
        switch pattern {
        case .prefixed: name.hasPrefix(self.name)
        case .literal: self.name == name || self.name == Self.wildcard
        case .any, .match: false
        }
    }
}
