public import Configuration
public import Metadata
public import Model
public import Wire

/// The authorization checks for the client of one request.
public struct RequestAuthorizer: Sendable {
    public let authorizer: Authorizer
    /// The client's principal, such as `User:ann`.
    public let principal: Identifier
    /// The client's address.
    public let host: Identifier
    /// The API of the request.
    public let apiKey: ApiKey
    private let denials: DenialLog?

    public init(
        authorizer: Authorizer, principal: Identifier, host: Identifier, apiKey: ApiKey,
        denials: DenialLog?
    ) {
        self.authorizer = authorizer
        self.principal = principal
        self.host = host
        self.apiKey = apiKey
        self.denials = denials
    }

    /// Whether the client may perform `operation` on a resource. A denial is logged.
    public func authorize(
        _ operation: AclOperation, _ kind: AclResourceType, _ name: Identifier
    ) -> Bool {
        if isAllowed(operation, kind, name) { return true }
        denials?.record(operation, kind, name, for: self)
        return false
    }

    /// Whether the client may perform `operation` on the cluster. A denial is logged.
    public func authorize(_ operation: AclOperation) -> Bool {
        authorize(operation, .cluster, AclResourceType.clusterName)
    }

    /// Whether the client may perform `operation` on a resource. Unlike `authorize`, it does not log a denial. Used to
    /// filter listings and to compute authorized operations, where the client did not request the resource.
    public func isAllowed(
        _ operation: AclOperation, _ kind: AclResourceType, _ name: Identifier
    ) -> Bool {
        authorizer.allows(principal, from: host, to: operation, kind, name)
    }

    public func isAllowed(_ operation: AclOperation) -> Bool {
        isAllowed(operation, .cluster, AclResourceType.clusterName)
    }

    /// True if the client can be authorized now, because the ACLs are loaded or the client is a super user.
    public var isReady: Bool { authorizer.hasLoadedAcls || authorizer.isSuperUser(principal) }

    /// Whether the client may produce idempotently. That requires IDEMPOTENT_WRITE on the cluster or WRITE on any
    /// topic.
    public var mayProduceIdempotently: Bool {
        if isAllowed(.idempotentWrite) { return true }
        if authorizer.allowsAnyResource(principal, from: host, to: .write, .topic) { return true }
        denials?.record(.idempotentWrite, .cluster, AclResourceType.clusterName, for: self)
        return false
    }
}

/// Authorization checks for handlers that list resources. A handler skips an unauthorized resource before it can affect
/// a response, a cursor or a count. A nil authorizer means that authorization is disabled.
extension RequestAuthorizer? {
    /// Whether the client may describe a resource that it did not list in its request. A denial is not logged.
    public func canSee(_ kind: AclResourceType, _ name: Identifier) -> Bool {
        self?.isAllowed(.describe, kind, name) ?? true
    }

    /// Whether the client may describe a topic that it listed in its request. A denial is logged.
    public func mayDescribe(topic name: Identifier) -> Bool {
        self?.authorize(.describe, .topic, name) ?? true
    }

    /// Whether the client may describe all topics that its request depends on. The first denial is logged.
    public func mayDescribe(topics: @autoclosure () -> [Identifier]) -> Bool {
        self == nil || Set(topics()).sorted().allSatisfy { mayDescribe(topic: $0) }
    }

    /// The operations that the client may perform on a topic (KIP-430).
    public func operations(onTopic name: Identifier) -> Int32 {
        map { AuthorizedOperations.topic(name, $0) } ?? AuthorizedOperations.topic
    }

    /// The operations that the client may perform on a group (KIP-430).
    public func operations(onGroup name: Identifier) -> Int32 {
        map { AuthorizedOperations.group(name, $0) } ?? AuthorizedOperations.group
    }

    /// The operations that the client may perform on the cluster (KIP-430). None without DESCRIBE, as in Kafka.
    public var clusterOperations: Int32 {
        map { $0.isAllowed(.describe) ? AuthorizedOperations.cluster($0) : 0 }
            ?? AuthorizedOperations.cluster
    }
}

extension RequestAuthorizer {
    /// The error message for a group that uses a topic that the client may not describe.
    public static let hiddenTopicsMessage =
        "The group has described topic(s) that the client is not authorized to describe."
}

extension NodeConfiguration {
    /// The authorizer settings, such as `super.users`. Nil if no authorizer is configured.
    public var authorization: Authorizer.Settings? {
        guard settings.hasAuthorizer else { return nil }
        return Authorizer.Settings(
            superUsers: superUsers,
            allowsEveryoneIfNoAclFound: settings.flag("allow.everyone.if.no.acl.found"))
    }
}
