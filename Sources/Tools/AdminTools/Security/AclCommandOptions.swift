internal import Model
internal import ToolKit

/// The validated arguments of `kafka-acls`: the ACLs to add, remove or list.
struct AclCommandOptions {
    /// The ACLs of one resource. An empty `rules` list selects all ACLs of the resource.
    struct ResourceAcls {
        let resource: AclBinding.ResourcePattern
        let rules: [AclBinding]

        /// The filter that matches all ACLs of the resource.
        var resourceFilter: AclBindingFilter {
            AclBindingFilter(kind: resource.kind, name: resource.name, pattern: resource.pattern)
        }

        var filters: [AclBindingFilter] {
            var filter = resourceFilter
            guard !rules.isEmpty else { return [filter] }
            return rules.map { rule in
                filter.principal = rule.principal
                filter.host = rule.host
                filter.operation = rule.operation
                filter.permission = rule.permission
                return filter
            }
        }
    }

    /// The ACLs to add or remove, grouped by resource.
    let resourceAcls: [ResourceAcls]
    /// The filters that select the ACLs to list.
    let listFilters: [AclBindingFilter]
    /// The principals whose ACLs `--list` prints. An empty list selects all principals.
    let principals: [Identifier]

    private static let kinds: [(flag: String, kind: AclResourceType)] = [
        ("topic", .topic), ("group", .group), ("transactional-id", .transactionalID),
        ("delegation-token", .delegationToken), ("user-principal", .user),
    ]

    init(_ arguments: Arguments, _ action: String) throws(ToolFailure) {
        try Self.check(arguments, action)
        let pattern = try Self.pattern(arguments, isAdding: action == "add")
        var resources: [AclBinding.ResourcePattern] = []
        for (flag, kind) in Self.kinds {
            for name in arguments.values(flag) {
                guard !name.isEmpty else { throw .usage("The name of --\(flag) must not be empty") }
                resources.append(.init(kind: kind, name: Identifier(name), pattern: pattern))
            }
        }
        if arguments.has("cluster") || arguments.has("idempotent") {
            resources.append(
                .init(kind: .cluster, name: AclResourceType.clusterName, pattern: .literal))
        }
        guard action == "list" || !resources.isEmpty else {
            throw .usage(
                "You must provide at least one resource: --topic <topic> or --cluster or --group "
                    + "<group> or --delegation-token <Delegation Token ID>")
        }
        principals = arguments.identifiers("principal")
        listFilters =
            resources.isEmpty
            ? [AclBindingFilter()]
            : resources.map { AclBindingFilter(kind: $0.kind, name: $0.name, pattern: $0.pattern) }
        guard action != "list" else {
            resourceAcls = []
            return
        }
        var resourceAcls: [ResourceAcls] = []
        for resource in resources {
            let operations = try Self.operations(arguments, resource.kind)
            // Skip a resource on which `--producer` or `--consumer` requires no operation.
            guard !operations.isEmpty else { continue }
            resourceAcls.append(
                ResourceAcls(
                    resource: resource, rules: try Self.rules(arguments, resource, operations)))
        }
        guard action != "add" || resourceAcls.allSatisfy({ !$0.rules.isEmpty }) else {
            throw .usage(
                "You must specify one of: --allow-principal, --deny-principal when trying to add "
                    + "ACLs.")
        }
        self.resourceAcls = resourceAcls
    }

    private static func check(_ arguments: Arguments, _ action: String) throws(ToolFailure) {
        let changes = ["allow-host", "allow-principal", "deny-host", "deny-principal"]
        for flag in ["producer", "consumer", "operation"] + changes where action == "list" {
            try arguments.checkMutuallyExclusive("list", flag)
        }
        guard action == "list" || !arguments.has("principal") else {
            throw .usage("The --principal option is only available if --list is set")
        }
        for shortcut in ["producer", "consumer"] {
            for flag in ["operation", "deny-principal", "deny-host"] {
                try arguments.checkMutuallyExclusive(shortcut, flag)
            }
        }
        if arguments.has("producer"), !arguments.has("topic") {
            throw .usage("With --producer you must specify a --topic")
        }
        if arguments.has("idempotent"), !arguments.has("producer") {
            throw .usage("The --idempotent option is only available if --producer is set")
        }
        let isForGroups = arguments.has("topic") && arguments.has("group")
        let isForOthers = arguments.has("cluster") || arguments.has("transactional-id")
        if arguments.has("consumer"),
            !isForGroups || isForOthers && !arguments.has("producer")
        {
            throw .usage(
                "With --consumer you must specify a --topic and a --group and no --cluster or "
                    + "--transactional-id option should be specified.")
        }
    }

    private static func pattern(
        _ arguments: Arguments, isAdding: Bool
    ) throws(ToolFailure) -> PatternType {
        let text = arguments.value("resource-pattern-type") ?? "LITERAL"
        guard let pattern = PatternType.allCases.first(where: { $0.text == text.uppercased() })
        else {
            throw .usage(
                "Cannot parse argument '\(text)' of option resource-pattern-type: must be one of "
                    + PatternType.allCases.map(\.text).joined(separator: ", "))
        }
        guard !isAdding || pattern == .literal || pattern == .prefixed else {
            throw .usage(
                "A '--resource-pattern-type' value of '\(pattern.text)' cannot be used when adding "
                    + "ACLs.")
        }
        return pattern
    }

    private static func rules(
        _ arguments: Arguments, _ resource: AclBinding.ResourcePattern, _ operations: [AclOperation]
    ) throws(ToolFailure) -> [AclBinding] {
        var rules: [AclBinding] = []
        for (permission, word) in [(AclPermissionType.allow, "allow"), (.deny, "deny")] {
            let hosts = arguments.values("\(word)-host")
            for principal in arguments.values("\(word)-principal") {
                guard principal.split(separator: ":", maxSplits: 1).count == 2 else {
                    throw .usage(
                        "\(principal) is not a principal. Include the type, as in User:\(principal)"
                    )
                }
                for host in hosts.isEmpty ? [AclBinding.wildcard.text] : hosts {
                    rules += operations.map {
                        AclBinding(
                            permission, Identifier(principal), from: Identifier(host), $0,
                            on: resource.kind, resource.name,
                            pattern: resource.pattern)
                    }
                }
            }
        }
        return rules
    }

    /// Returns the operations that `--producer` and `--consumer` require on a resource type, which may be none. Without
    /// those flags, returns the operations of `--operation`.
    private static func operations(
        _ arguments: Arguments, _ kind: AclResourceType
    ) throws(ToolFailure) -> [AclOperation] {
        var operations: [AclOperation] = []
        if arguments.has("producer") {
            switch kind {
            case .topic: operations += [.write, .describe, .create]
            case .transactionalID: operations += [.write, .describe]
            case .cluster where arguments.has("idempotent"): operations += [.idempotentWrite]
            default: break
            }
        }
        if arguments.has("consumer") {
            switch kind {
            case .topic: operations += operations.isEmpty ? [.read, .describe] : [.read]
            case .group: operations += [.read]
            default: break
            }
        }
        guard !arguments.has("producer"), !arguments.has("consumer") else { return operations }
        for name in arguments.values("operation") {
            let bare = name.uppercased().filter { $0 != "_" }
            guard
                let operation = AclOperation.allCases.first(where: {
                    $0 != .any && $0.text.filter { $0 != "_" } == bare
                })
            else { throw .usage("Unknown operation \(name)") }
            guard kind.operations.contains(operation) else {
                throw .usage(
                    "ResourceType \(kind.text) only supports operations "
                        + kind.operations.map(\.text).joined(separator: ", "))
            }
            operations.append(operation)
        }
        return operations.isEmpty ? [.all] : operations
    }
}

// MARK: Names as Kafka prints them

extension RawRepresentable where Self: Sendable, RawValue == Int8 {
    /// The case name in upper snake case, such as `DESCRIBE_CONFIGS` for `describeConfigs`.
    fileprivate var constantName: String {
        var text = ""
        var wasLower = false
        for character in "\(self)" {
            if character.isUppercase, wasLower { text += "_" }
            wasLower = character.isLowercase
            text += character.uppercased()
        }
        return text
    }
}

extension AclResourceType {
    var text: String { constantName }

    /// The operations that are valid for this resource type, including `all`.
    fileprivate var operations: [AclOperation] {
        switch self {
        case .topic:
            [
                .read, .write, .create, .describe, .delete, .alter, .describeConfigs, .alterConfigs,
                .all,
            ]
        case .group: [.read, .describe, .delete, .describeConfigs, .alterConfigs, .all]
        case .cluster:
            [
                .create, .clusterAction, .describeConfigs, .alterConfigs, .idempotentWrite, .alter,
                .describe, .all,
            ]
        case .transactionalID: [.describe, .write, .twoPhaseCommit, .all]
        case .delegationToken: [.describe, .all]
        case .user: [.createTokens, .describeTokens, .all]
        case .any: AclOperation.allCases
        }
    }
}

extension PatternType {
    var text: String { constantName }
}

extension AclPermissionType {
    var text: String { constantName }
}

extension AclOperation {
    var text: String { constantName }
}

extension AclBinding.ResourcePattern {
    var text: String {
        "ResourcePattern(resourceType=\(kind.text), name=\(name), patternType=\(pattern.text))"
    }
}

extension AclBinding {
    var text: String {
        "(principal=\(principal), host=\(host), operation=\(operation.text), "
            + "permissionType=\(permission.constantName))"
    }
}
