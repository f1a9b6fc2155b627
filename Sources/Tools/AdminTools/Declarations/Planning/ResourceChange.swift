internal import Balancing
internal import Model

/// One change to a topic or a user that `martlet apply` plans.
enum ResourceChange: Equatable, Sendable {
    /// A change of one config or quota. A nil value is a value that is not set.
    struct Edit<Value: Equatable & Sendable>: Equatable, Sendable {
        let key: String
        let old: Value?
        let new: Value?

        func text(_ format: (Value) -> String) -> String {
            "\(key) \(old.map(format) ?? "(not set)") -> \(new.map(format) ?? "(not set)")"
        }
    }

    case createTopic(DeclaredTopic)
    /// Cleans up after a run of `martlet apply` that was interrupted during a reassignment. Waits for the reassignment
    /// to finish, and then removes the replication throttle from the topic and from `brokers`.
    case removeThrottle(Identifier, brokers: [BrokerID])
    case changeReplicationFactor(DeclaredTopic, from: Int, to: Int, moves: [PartitionMove])
    case alterConfigs(DeclaredTopic, [Edit<String>])
    case addPartitions(DeclaredTopic, from: Int, to: Int)
    case deleteTopic(Identifier, id: TopicID)
    case setPassword(user: Identifier, DeclaredPassword)
    case deleteCredentials(user: Identifier, [ScramMechanism])
    case alterQuotas(user: Identifier, [Edit<Double>])
    case createAcl(AclBinding)
    case deleteAcl(AclBinding)

    /// The position of this change in the order of execution. Changes with lower values run first.
    ///
    /// - Replicas are added before `min.insync.replicas` is raised.
    /// - Replicas are removed after `min.insync.replicas` is lowered.
    /// - Partitions are added after the replication factor has changed, so that they get the new factor.
    /// - Users are changed last, because a new password or ACL can lock out this client.
    /// - New ACLs are created before old ACLs are deleted.
    var phase: Int {
        switch self {
        case .createTopic: 0
        case .removeThrottle: 1
        case .changeReplicationFactor(_, let old, let new, _): new >= old ? 2 : 4
        case .alterConfigs: 3
        case .addPartitions: 5
        case .deleteTopic: 6
        case .alterQuotas: 7
        case .setPassword: 8
        case .deleteCredentials: 9
        case .createAcl: 10
        case .deleteAcl: 11
        }
    }

    /// The line that describes the change in a plan.
    var summary: String {
        switch self {
        case .createTopic(let topic):
            let counts = [("partitions", topic.partitions), ("replicas", topic.replicas)]
                .map { "\($0)=\($1.map { String($0.value) } ?? "default")" }
            let configs = topic.configs.sorted { $0.key < $1.key }.map { "\($0)=\($1.value)" }
            return "create topic \(topic.name): " + (counts + configs).joined(separator: ", ")
        case .removeThrottle(let topic, _):
            return "finish the reassignment of topic \(topic) and remove its throttle"
        case .changeReplicationFactor(let topic, let old, let new, _):
            return "change topic \(topic.name): replicas \(old) -> \(new)"
        case .alterConfigs(let topic, let edits):
            return "change topic \(topic.name): "
                + edits.map { $0.text { $0 } }.joined(separator: ", ")
        case .addPartitions(let topic, let old, let new):
            return "change topic \(topic.name): partitions \(old) -> \(new)"
        case .deleteTopic(let name, _): return "delete topic \(name)"
        case .setPassword(let user, _): return "set the password of user \(user)"
        case .deleteCredentials(let user, let mechanisms):
            return "delete the credentials of user \(user): "
                + mechanisms.map(\.name).joined(separator: ", ")
        case .alterQuotas(let user, let edits):
            return "change the quotas of user \(user): "
                + edits.map { $0.text(StrimziNames.text) }.joined(separator: ", ")
        case .createAcl(let acl): return "create ACL: \(Self.text(of: acl))"
        case .deleteAcl(let acl): return "delete ACL: \(Self.text(of: acl))"
        }
    }

    static func text(of acl: AclBinding) -> String {
        typealias Names = StrimziNames
        return "\(Names.name(of: acl.permission, in: Names.permissions)) \(acl.principal) "
            + "\(Names.name(of: acl.operation, in: Names.operations)) on "
            + Names.name(of: acl.kind, in: Names.resourceTypes)
            + (acl.pattern == .prefixed ? " prefix" : "") + " \(acl.name)"
            + (acl.host == AclBinding.wildcard ? "" : " from \(acl.host)")
    }
}

/// The changes that make a cluster match its resource files, in the order of their execution.
struct ResourcePlan: Sendable {
    struct Step: Equatable, Sendable {
        let change: ResourceChange
        /// The ways in which the change can discard records, move keys to other partitions or lock out a user. The
        /// operator must confirm a change that has such risks.
        var risks: [String] = []
    }

    var steps: [Step] = []
    /// The risks that concern the whole plan instead of a single change. The operator must accept these risks before
    /// the plan is executed.
    var risks: [String] = []
    var diagnostics = FileDiagnostics()

    var changes: [ResourceChange] { steps.map(\.change) }
}

/// The topics, users and settings that `martlet apply --prune` may delete if the resource files do not declare them.
struct PruneScope: Equatable, Sendable {
    /// The name prefixes of the undeclared topics and users that may be deleted. The empty prefix matches every name.
    var topicPrefixes: [Identifier] = []
    var userPrefixes: [Identifier] = []
    /// True to prune the settings of the topics and users in the resource files. Their configs, ACLs, quotas and
    /// passwords are then deleted unless the files declare them.
    var includesSettings = false

    /// Returns true if the topic may be deleted when it is not declared. Topics that start with an underscore are never
    /// deleted, because they belong to the brokers or to services such as the schema registry.
    func contains(topic: Identifier) -> Bool {
        !topic.hasPrefix("_") && topicPrefixes.contains { topic.hasPrefix($0) }
    }

    func contains(user: Identifier) -> Bool { userPrefixes.contains { user.hasPrefix($0) } }
}
