public import Model

/// An immutable index of ACLs that authorizes requests, like Kafka's `StandardAuthorizer` (KIP-11, 290, 801).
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

    private struct Resource: Hashable {
        let kind: AclResourceType
        let name: Identifier
    }

    public let settings: Settings
    /// Whether the ACLs have been loaded.
    public let hasLoadedAcls: Bool
    private let literal: [Resource: [AclBinding]]
    private let prefixed: [Resource: [AclBinding]]
    /// The distinct prefix lengths, in bytes, of the PREFIXED ACLs of each resource type.
    private let prefixLengths: [AclResourceType: Set<Int>]
    /// The parsed address ranges of ACL hosts that use CIDR notation.
    private let networks: [Identifier: CIDRRange]

    public init(_ settings: Settings, _ rules: [AclBinding]) {
        self.settings = settings
        hasLoadedAcls = true
        literal = Dictionary(grouping: rules.filter { $0.pattern == .literal }) {
            Resource(kind: $0.kind, name: $0.name)
        }
        let prefixes = rules.filter { $0.pattern == .prefixed }
        prefixed = Dictionary(grouping: prefixes) { Resource(kind: $0.kind, name: $0.name) }
        prefixLengths = Dictionary(grouping: prefixes, by: \.kind).mapValues {
            Set($0.map(\.name.utf8.count))
        }
        let hosts = Set(rules.map(\.host)).filter { $0.text.contains("/") }
        networks = Dictionary(
            uniqueKeysWithValues: hosts.compactMap { host in
                CIDRRange(host.text).map { (host, $0) }
            }
        )
    }

    /// Creates an authorizer for use until the ACLs are loaded. It allows only super users, even with
    /// `allow.everyone.if.no.acl.found`, because any request may be denied by an ACL that is not loaded yet.
    public init(beforeAclsLoaded settings: Settings) {
        self.settings = settings
        hasLoadedAcls = false
        literal = [:]
        prefixed = [:]
        prefixLengths = [:]
        networks = [:]
    }

    public convenience init(_ settings: Settings, _ image: MetadataImage) {
        var rules: [AclBinding] = []
        image.forEachAcl { rules.append($1) }
        self.init(settings, rules)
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
        for rules in matching {
            for rule in rules
            where matches(rule, principal, host) && rule.applies(operation) {
                if rule.permission == .deny { return false }
                isAllowed = true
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
        _ operation: AclOperation, _ kind: AclResourceType, given matching: [[AclBinding]]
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
        return [literal, prefixed].contains { rules in
            rules.values.joined().contains { rule in
                rule.kind == kind && rule.permission == .allow && matches(rule, principal, host)
                    && rule.applies(operation)
                    && allows(principal, from: host, to: operation, kind, rule.name)
            }
        }
    }

    private func matches(_ rule: AclBinding, _ principal: Identifier, _ host: Identifier) -> Bool {
        guard rule.principal == principal || rule.principal == AclBinding.wildcardPrincipal else {
            return false
        }
        return rule.host == host || rule.host == AclBinding.wildcard
            || networks[rule.host]?.contains(host.text) == true
    }

    /// Returns the ACLs that match a resource, grouped by resource pattern.
    private func rules(_ kind: AclResourceType, _ name: Identifier) -> [[AclBinding]] {
        let names = [name, AclBinding.wildcard]
        var found = names.compactMap { literal[Resource(kind: kind, name: $0)] }
        let bytes = name.utf8
        for length in prefixLengths[kind] ?? [] where length <= bytes.count {
            let prefix = Identifier(String(decoding: bytes.prefix(length), as: UTF8.self))
            if let rules = prefixed[Resource(kind: kind, name: prefix)] { found.append(rules) }
        }
        return found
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
