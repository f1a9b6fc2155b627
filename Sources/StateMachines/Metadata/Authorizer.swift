public import Model

/// An immutable set of ACLs that authorizes requests, like Kafka's `StandardAuthorizer` (KIP-11, 290, 801).
///
/// A DENY takes precedence over any ALLOW. Only super users may access a resource without ACLs, unless
/// `allow.everyone.if.no.acl.found` is set.
public final class Authorizer: Sendable {
    /// The node's authorizer configs.
    public struct Settings: Equatable, Sendable {
        /// `super.users`: the principals that bypass all ACLs.
        public let superUsers: Set<Identifier>
        /// Whether all users may access a resource that has no ACLs (`allow.everyone.if.no.acl.found`).
        public let allowsEveryoneIfNoAclFound: Bool

        public init(superUsers: Set<Identifier>, allowsEveryoneIfNoAclFound: Bool) {
            self.superUsers = superUsers
            self.allowsEveryoneIfNoAclFound = allowsEveryoneIfNoAclFound
        }
    }

    public let settings: Settings
    /// Whether the ACLs have been loaded.
    public let hasLoadedAcls: Bool
    private let acls: AclIndex

    /// Creates an authorizer with the ACLs of a metadata image, in constant time.
    public init(_ settings: Settings, _ image: MetadataImage) {
        self.settings = settings
        hasLoadedAcls = true
        acls = image.aclIndex
    }

    public init(_ settings: Settings, _ rules: [AclBinding]) {
        self.settings = settings
        hasLoadedAcls = true
        acls = rules.enumerated().reduce(into: AclIndex()) { index, rule in
            index.insert(rule.element, id: UUID(high: 0, low: UInt64(rule.offset)))
        }
    }

    /// Creates an authorizer for use until the ACLs are loaded. It allows only super users, even with
    /// `allow.everyone.if.no.acl.found`, because any request may be denied by an ACL that is not loaded yet.
    public init(beforeAclsLoaded settings: Settings) {
        self.settings = settings
        hasLoadedAcls = false
        acls = AclIndex()
    }

    /// Returns whether the principal is a super user, to which ACLs do not apply.
    public func isSuperUser(_ principal: Identifier) -> Bool {
        settings.superUsers.contains(principal)
    }

    /// Returns whether the principal, connecting from `host`, may perform the operation on the named resource.
    public func allows(
        _ principal: Identifier, from host: Identifier, to operation: AclOperation,
        _ kind: AclResourceType, _ name: Identifier
    ) -> Bool {
        guard !isSuperUser(principal) else { return true }
        guard hasLoadedAcls else { return false }
        let matching = rules(kind, name)
        var isAllowed = false
        for principals in matching {
            for entries in [principals[principal], principals[AclBinding.wildcardPrincipal]] {
                for entry in entries ?? [] where entry.applies(to: operation, from: host) {
                    if entry.rule.permission == .deny { return false }
                    isAllowed = true
                }
            }
        }
        return isAllowed || allowsByDefault(operation, kind, given: matching)
    }

    /// Returns whether `allow.everyone.if.no.acl.found` grants the operation on the named resource to every principal
    /// that no ACL denies.
    public func allowsByDefault(
        _ operation: AclOperation, _ kind: AclResourceType, _ name: Identifier
    ) -> Bool {
        allowsByDefault(operation, kind, given: rules(kind, name))
    }

    private func allowsByDefault(
        _ operation: AclOperation, _ kind: AclResourceType, given matching: [AclIndex.Principals]
    ) -> Bool {
        guard settings.allowsEveryoneIfNoAclFound else { return false }
        // DELETE on the cluster resource always requires an explicit ACL, because this permission lets a principal
        // delete any topic, regardless of the topic's own ACLs.
        if kind == .cluster, operation == .delete { return false }
        return matching.isEmpty
    }

    /// Returns whether the principal may perform the operation on at least one resource of the type, existing or not.
    public func allowsAnyResource(
        _ principal: Identifier, from host: Identifier, to operation: AclOperation,
        _ kind: AclResourceType
    ) -> Bool {
        // No resource has an empty name, so this tests only the permissions that apply to every name.
        if allows(principal, from: host, to: operation, kind, "") { return true }
        return [principal, AclBinding.wildcardPrincipal].contains { owner in
            acls.resources(of: owner).contains { resource in
                resource.kind == kind && [.literal, .prefixed].contains(resource.pattern)
                    && acls.entries(of: owner, in: resource).contains {
                        $0.rule.permission == .allow && $0.applies(to: operation, from: host)
                    }
                    && allows(principal, from: host, to: operation, kind, resource.name)
            }
        }
    }

    /// Returns the ACLs that match a resource, grouped by resource pattern.
    private func rules(_ kind: AclResourceType, _ name: Identifier) -> [AclIndex.Principals] {
        acls.resources(matching: kind, name).compactMap(acls.principals(of:))
    }
}

extension AclIndex.Entry {
    fileprivate func applies(to operation: AclOperation, from host: Identifier) -> Bool {
        guard rule.applies(operation) else { return false }
        return rule.host == host || rule.host == AclBinding.wildcard
            || network?.contains(host.text) == true
    }
}

extension AclBinding {
    /// Returns whether the ACL applies to the operation. Allowing READ, WRITE, DELETE or ALTER implies DESCRIBE, and
    /// allowing ALTER_CONFIGS implies DESCRIBE_CONFIGS. A DENY implies no other operation.
    fileprivate func applies(_ wanted: AclOperation) -> Bool {
        if operation == wanted || operation == .all { return true }
        guard permission == .allow else { return false }
        return switch wanted {
        case .describe: [.read, .write, .delete, .alter].contains(operation)
        case .describeConfigs: operation == .alterConfigs
        default: false
        }
    }
}
