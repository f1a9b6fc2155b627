public import Metadata
public import Model

/// Who may do what: access rules, ordered for being asked (KIP-11, 290, 801).
///
/// A rule that denies goes before all that allow. A resource that no rule is about is for super users only, or for
/// everybody where the node is configured so.
public final class Authorizer: Sendable {
    /// What a node's configuration says beside the rules.
    public struct Settings: Equatable, Sendable {
        /// `super.users`: may do everything.
        public let superUsers: Set<Identifier>
        /// `allow.everyone.if.no.acl.found`.
        public let allowsWhatNoRuleNames: Bool

        public init(superUsers: Set<Identifier>, allowsWhatNoRuleNames: Bool) {
            self.superUsers = superUsers
            self.allowsWhatNoRuleNames = allowsWhatNoRuleNames
        }
    }

    private struct Resource: Hashable {
        let kind: AccessResourceKind
        let name: Identifier
    }

    public let settings: Settings
    /// Whether the rules are known yet.
    public let isComplete: Bool
    private let literal: [Resource: [AccessRule]]
    private let prefixed: [Resource: [AccessRule]]
    /// The lengths that prefixes of a kind have, in bytes.
    private let prefixLengths: [AccessResourceKind: Set<Int>]
    /// The hosts of rules that are networks.
    private let networks: [Identifier: AddressRange]

    public init(_ settings: Settings, _ rules: [AccessRule]) {
        self.settings = settings
        isComplete = true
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
                AddressRange(host.text).map { (host, $0) }
            }
        )
    }

    /// Before the rules are known nobody but super users may do anything. Nodes may act as such where that is so
    /// without a rule, or no quorum would ever come together that could tell the rules.
    public init(beforeRulesOf settings: Settings) {
        self.settings = settings
        isComplete = false
        literal = [:]
        prefixed = [:]
        prefixLengths = [:]
        networks = [:]
    }

    public convenience init(_ settings: Settings, _ image: MetadataImage) {
        var rules: [AccessRule] = []
        image.forEachAccessRule { rules.append($1) }
        self.init(settings, rules)
    }

    /// Whether somebody may do everything, whatever the rules say.
    public func isSuperUser(_ principal: Identifier) -> Bool {
        settings.superUsers.contains(principal)
    }

    /// Whether somebody may do something to the resource of that name.
    public func allows(
        _ principal: Identifier, from host: Identifier, to operation: AccessOperation,
        _ kind: AccessResourceKind, _ name: Identifier
    ) -> Bool {
        guard !isSuperUser(principal) else { return true }
        guard isComplete else {
            return operation == .clusterAction && settings.allowsWhatNoRuleNames
        }
        var isNamed = false
        var isAllowed = false
        for rules in self.rules(kind, name) {
            // A cluster whose nodes may not act as such is none: that right is closed by a rule about it only.
            isNamed =
                isNamed || operation != .clusterAction
                || rules.contains { $0.operation == .clusterAction }
            for rule in rules
            where isAbout(rule, principal, host) && rule.settles(operation) {
                if rule.permission == .deny { return false }
                isAllowed = true
            }
        }
        return isAllowed || !isNamed && settings.allowsWhatNoRuleNames
    }

    /// Whether somebody may do something to at least one resource of a kind, which need not exist yet.
    public func allowsSome(
        _ principal: Identifier, from host: Identifier, to operation: AccessOperation,
        _ kind: AccessResourceKind
    ) -> Bool {
        // No resource has an empty name, so this is about what holds for every name.
        if allows(principal, from: host, to: operation, kind, "") { return true }
        return [literal, prefixed].contains { rules in
            rules.values.joined().contains { rule in
                rule.kind == kind && rule.permission == .allow && isAbout(rule, principal, host)
                    && rule.settles(operation)
                    && allows(principal, from: host, to: operation, kind, rule.name)
            }
        }
    }

    private func isAbout(_ rule: AccessRule, _ principal: Identifier, _ host: Identifier) -> Bool {
        guard rule.principal == principal || rule.principal == AccessRule.everybody else {
            return false
        }
        return rule.host == host || rule.host == AccessRule.wildcard
            || networks[rule.host]?.contains(host.text) == true
    }

    /// The rules about a resource, by what they name it.
    private func rules(_ kind: AccessResourceKind, _ name: Identifier) -> [[AccessRule]] {
        let names = [name, AccessRule.wildcard]
        var found = names.compactMap { literal[Resource(kind: kind, name: $0)] }
        let bytes = name.utf8
        for length in prefixLengths[kind] ?? [] where length <= bytes.count {
            let prefix = Identifier(String(decoding: bytes.prefix(length), as: UTF8.self))
            if let rules = prefixed[Resource(kind: kind, name: prefix)] { found.append(rules) }
        }
        return found
    }
}

extension AccessRule {
    /// Whether the rule says something of the operation. Who may change or use a resource may see it, too; but who may
    /// not see it is not denied the rest by that.
    fileprivate func settles(_ wanted: AccessOperation) -> Bool {
        if operation == wanted || operation == .all { return true }
        guard permission == .allow else { return false }
        return switch wanted {
        case .describe: [.read, .write, .delete, .alter].contains(operation)
        case .describeConfigs: operation == .alterConfigs
        default: false
        }
    }
}
