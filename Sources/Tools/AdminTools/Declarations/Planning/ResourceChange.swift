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
    /// - Users are changed after topics, because an ACL change can revoke this client's rights on a topic.
    /// - New ACLs are created before old credentials and ACLs are deleted.
    /// - A new user can log in only after its quotas and DENY rules exist.
    var phase: Int {
        switch self {
        case .createTopic: 0
        case .removeThrottle: 1
        case .changeReplicationFactor(_, let old, let new, _): new >= old ? 2 : 4
        case .alterConfigs: 3
        case .addPartitions: 5
        case .deleteTopic: 6
        case .alterQuotas: 7
        case .createAcl: 8
        case .deleteCredentials: 9
        case .deleteAcl: 10
        case .setPassword: 11
        }
    }

    /// The position of this change within its phase.
    ///
    /// DENY rules are created first and deleted last, so an interrupted run grants nothing that neither the old nor the
    /// new ACLs grant. The new ACLs on the cluster come first, so that they share one request. The first of these ACLs
    /// can otherwise end the default access of this client before the client's own ACL exists.
    var rank: Int {
        if case .createAcl(let acl) = self {
            return (acl.kind == .cluster ? 0 : 2) + (acl.permission == .deny ? 0 : 1)
        }
        return acl?.permission == .deny ? 1 : 0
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
            + text(of: acl.resource) + (acl.host == AclBinding.wildcard ? "" : " from \(acl.host)")
    }

    static func text(of resource: AclBinding.ResourcePattern) -> String {
        StrimziNames.name(of: resource.kind, in: StrimziNames.resourceTypes)
            + (resource.pattern == .prefixed ? " prefix" : "") + " \(resource.name)"
    }
}

/// The changes that make a cluster match its resource files, in the order of their execution.
struct ResourcePlan: Sendable {
    /// The part of the plan to which a change belongs. Within each part, the changes run in the order of their phases.
    enum Timing: Comparable, Sendable {
        case first, normal
        /// A change that can lock out this client or the nodes, and thereby prevent the changes that follow.
        case last
    }

    struct Step: Equatable, Sendable {
        let change: ResourceChange
        /// The ways in which the change can lose records, move keys to other partitions, widen access or lock out a
        /// user. The operator must confirm a change that has such risks.
        let risks: [String]
        var timing: Timing
    }

    var steps: [Step] = []
    /// The risks that concern the whole plan instead of a single change. The operator must accept these risks before
    /// the plan is executed.
    var risks: [String] = []
    /// True if the plan changes this client's password, or takes a right that this client needs.
    var locksOutClient = false
    var diagnostics = FileDiagnostics()

    var changes: [ResourceChange] { steps.map(\.change) }

    mutating func add(_ change: ResourceChange, risks: [String] = [], timing: Timing = .normal) {
        steps.append(Step(change: change, risks: risks, timing: timing))
    }

    /// Returns true if `scope` lets the plan delete a setting that the resource files do not declare. Otherwise adds a
    /// warning that `setting` is kept, and returns false.
    mutating func prunes(_ setting: String, in scope: PruneScope, at location: FileLocation) -> Bool
    {
        if scope.includesSettings { return true }
        diagnostics.warn(
            "The files do not declare \(setting). It stays unless you add --prune settings.",
            at: location)
        return false
    }

    /// Puts the steps in the order of their execution.
    mutating func sortSteps() {
        steps.sort {
            ($0.timing, $0.change.phase, $0.change.rank) < (
                $1.timing, $1.change.phase, $1.change.rank
            )
        }
    }
}

/// The topics, users and settings that `martlet apply --prune` may delete if the resource files do not declare them.
struct PruneScope: Equatable, Sendable {
    /// The name prefixes of the undeclared topics and users that may be deleted. The empty prefix matches every name.
    var topicPrefixes: [Identifier] = []
    var userPrefixes: [Identifier] = []
    /// True to prune the settings of the topics and users in the resource files. Their configs, DENY rules and
    /// quotas are then deleted unless the files declare them.
    var includesSettings = false

    /// Returns true if the topic may be deleted when it is not declared. Topics that start with an underscore are never
    /// deleted, because they belong to the brokers or to services such as the schema registry.
    func contains(topic: Identifier) -> Bool {
        !topic.hasPrefix("_") && topicPrefixes.contains { topic.hasPrefix($0) }
    }

    /// Returns true if the user may be deleted when it is not declared. A prefix also applies to the resource name of a
    /// user with a certificate, so `shop-` selects `CN=shop-billing`.
    func contains(user: Identifier) -> Bool {
        userPrefixes.contains {
            user.hasPrefix($0)
                || user.hasPrefix(Identifier(StrimziNames.certificatePrefix.text + $0.text))
        }
    }
}
