internal import Balancing
internal import Configuration
internal import Model

/// The planner that computes the changes which make a cluster match the declared topics and users. It performs no I/O.
struct ResourcePlanner {
    struct Options: Sendable {
        var prune = PruneScope()
        /// True to set the declared password even for users that already have a password. Kafka does not return
        /// passwords, so the planner cannot compare them.
        var resetsPasswords = false
        /// The user that this client logs in as. The plan never deletes that user.
        var ownUser: Identifier?
    }

    private let cluster: ObservedCluster
    private let options: Options
    private var plan = ResourcePlan()

    static func plan(_ declared: Declarations, for cluster: ObservedCluster, options: Options)
        -> ResourcePlan
    {
        var planner = ResourcePlanner(cluster: cluster, options: options)
        if let other = declared.clusterIDs.first(where: { $0.value != cluster.clusterID }) {
            planner.plan.diagnostics.error(
                "The files are for the cluster \(other.value), but this is the cluster "
                    + "\(cluster.clusterID). Check --bootstrap-server.", at: other.location)
            return planner.plan
        }
        if declared.clusterLabels.count > 1 {
            planner.plan.risks.append(
                "the resources are for the clusters \(declared.clusterLabels.sorted().joined(separator: ", ")), "
                    + "and all are applied to this cluster unless --strimzi-cluster selects a cluster"
            )
        }
        for topic in declared.topics { planner.plan(topic) }
        planner.checkNameCollisions(declared.topics)
        planner.planReplicationFactors(declared.topics)
        for user in declared.users { planner.plan(user) }
        planner.pruneTopics(except: declared.unmanagedTopics.union(declared.topics.map(\.name)))
        planner.pruneUsers(except: declared.unmanagedUsers.union(declared.users.map(\.name)))
        planner.plan.steps.sort { $0.change.phase < $1.change.phase }
        return planner.plan
    }

    private mutating func add(_ change: ResourceChange, risks: [String] = []) {
        plan.steps.append(ResourcePlan.Step(change: change, risks: risks))
    }

    /// Returns true if the user has passed `--prune settings`, which lets the tool delete a setting that the resource
    /// files do not declare. Otherwise adds a warning that `setting` is kept, and returns false.
    private mutating func prunesSetting(_ setting: String, at location: FileLocation) -> Bool {
        if options.prune.includesSettings { return true }
        plan.diagnostics.warn(
            "The files do not declare \(setting). It stays unless you add --prune settings.",
            at: location)
        return false
    }
}

// MARK: - Topics

extension ResourcePlanner {
    private mutating func plan(_ topic: DeclaredTopic) {
        guard let observed = cluster.topics[topic.name] else { return add(.createTopic(topic)) }
        if let brokers = ThrottleMark.brokers(in: observed.overrides) {
            add(.removeThrottle(topic.name, brokers: brokers))
        }
        let count = observed.replicaCounts.count
        if let partitions = topic.partitions, partitions.value < count {
            plan.diagnostics.error(
                "Topic \(topic.name) has \(count) partitions, and Kafka cannot remove partitions. "
                    + "Declare at least \(count).", at: partitions.location)
        } else if let partitions = topic.partitions, partitions.value > count {
            add(
                .addPartitions(topic, from: count, to: partitions.value),
                risks: ["more partitions move keys to other partitions"])
        }
        planConfigs(of: topic, observed: observed)
    }

    private mutating func planConfigs(of topic: DeclaredTopic, observed: ObservedCluster.Topic) {
        var edits: [ResourceChange.Edit<String>] = []
        for key in Set(topic.configs.keys).union(observed.declarableOverrides.keys).sorted() {
            let new = topic.configs[key].map { Self.canonical($0.value, of: key) }
            guard new != observed.overrides[key].map({ Self.canonical($0, of: key) }) else {
                continue
            }
            if let declared = topic.configs[key], observed.fenceKeys.contains(key) {
                plan.diagnostics.warn(
                    "The config \(key) of topic \(topic.name) is not applied, because a mirror's "
                        + "switch has made the topic read-only with that config.",
                    at: declared.location)
                continue
            }
            if new == nil,
                !prunesSetting("the config \(key) of topic \(topic.name)", at: topic.location)
            {
                continue
            }
            edits.append(.init(key: key, old: observed.effectiveConfigs[key], new: new))
        }
        guard !edits.isEmpty else { return }
        add(
            .alterConfigs(topic, edits),
            risks: ConfigRisks.risks(of: edits, effective: observed.effectiveConfigs))
    }

    /// Returns the value of the topic config `key` in the form that brokers return, such as `0.1` for `0.10`.
    private static func canonical(_ value: String, of key: String) -> String {
        SettingTables.topic(key)?.kind.canonical(value) ?? value
    }

    /// Reports an error if the names of two new topics differ only in periods and underscores. The broker's validation
    /// would miss this collision, because it compares a new name only with the existing topics.
    private mutating func checkNameCollisions(_ topics: [DeclaredTopic]) {
        var names: [String: Identifier] = [:]
        for topic in topics where cluster.topics[topic.name] == nil {
            let unified = topic.name.text.replacing(".", with: "_")
            guard let other = names.updateValue(topic.name, forKey: unified) else { continue }
            plan.diagnostics.error(
                "Topic \(topic.name) collides with topic \(other), because metric names do not "
                    + "distinguish '.' from '_'. Rename one of the topics.", at: topic.location)
        }
    }

    /// Plans the reassignments for the topics whose replication factor changes. The replicas are placed with the same
    /// algorithm that the partition balancer uses, which considers racks and free disk space.
    private mutating func planReplicationFactors(_ topics: [DeclaredTopic]) {
        guard var layout = cluster.layout else { return }
        let indexes = Dictionary(grouping: layout.partitions.indices) {
            layout.partitions[$0].topicID
        }
        var goals = BalancingGoals()
        var changed: [(topic: DeclaredTopic, observed: ObservedCluster.Topic, factor: Int)] = []
        for topic in topics {
            guard let observed = cluster.topics[topic.name], let replicas = topic.replicas,
                observed.replicationFactor != replicas.value
            else { continue }
            let lists = ThrottleMark.listKeys.compactMap {
                topic.configs[$0]?.value ?? observed.overrides[$0]
            }
            if ThrottleMark.brokers(in: observed.overrides) == nil, !lists.allSatisfy(\.isEmpty) {
                plan.diagnostics.error(
                    "Topic \(topic.name) has the replication throttle of another reassignment. Let "
                        + "that reassignment finish, and remove its throttle.",
                    at: replicas.location)
            }
            goals.replicationFactors[observed.id] = replicas.value
            changed.append((topic, observed, replicas.value))
            guard let minimum = topic.configs["min.insync.replicas"].flatMap({ Int($0.value) })
            else { continue }
            for index in indexes[observed.id] ?? [] {
                layout.partitions[index].minInSyncReplicas = minimum
            }
        }
        let placement = ReplicaPlanner.plan(layout, goals: goals)
        for obstacle in placement.obstacles {
            let topic = topics.first { $0.name == obstacle.partition.topic }
            plan.diagnostics.error(obstacle.description, at: topic?.replicas?.location)
        }
        let moves = Dictionary(grouping: placement.moves, by: \.key.topicID)
        for (topic, observed, factor) in changed {
            let old = observed.replicaCounts.filter { $0 != factor }.max() ?? factor
            addReassignment(of: topic, from: old, to: factor, moves: moves[observed.id] ?? [])
        }
    }

    /// The maximum length in bytes of a topic's list of throttled replicas. The list is stored in a config value, which
    /// can hold 32,767 bytes. This limit is lower to leave space for the marker entries (`ThrottleMark`) that `martlet
    /// apply` adds to the list to recognize its own throttles.
    private static let throttleListBytesMax = 30_000

    private mutating func addReassignment(
        of topic: DeclaredTopic, from old: Int, to new: Int, moves: [PartitionMove]
    ) {
        let lists = ReassignmentThrottler.replicas(
            ReassignmentThrottler.copies(moves, of: topic.name))
        if lists.contains(where: {
            max($1.leaders.count, $1.followers.count) > Self.throttleListBytesMax
        }) {
            plan.diagnostics.error(
                "Topic \(topic.name) has too many partitions for one throttled reassignment. Use "
                    + "martlet topics --alter --replication-factor.", at: topic.replicas?.location)
        }
        add(
            .changeReplicationFactor(topic, from: old, to: new, moves: moves),
            risks: new < old ? ["fewer replicas discard copies of the records"] : [])
    }

    private mutating func pruneTopics(except kept: Set<Identifier>) {
        for (name, topic) in cluster.topics.sorted(by: { $0.key < $1.key })
        where !kept.contains(name) && options.prune.contains(topic: name) {
            if topic.effectiveConfigs["deletion.protection.enable"] == "true" {
                plan.diagnostics.error(
                    "Topic \(name) is protected from deletion. Declare the topic, or remove its "
                        + "config deletion.protection.enable.", at: nil)
            }
            // An interrupted run may have left a replication throttle on some brokers. Only the topic's configs list
            // these brokers, so remove the throttle before the topic is deleted.
            if let brokers = ThrottleMark.brokers(in: topic.overrides) {
                add(.removeThrottle(name, brokers: brokers))
            }
            add(.deleteTopic(name, id: topic.id), risks: ["all records of the topic are discarded"])
        }
    }
}

// MARK: - Users

extension ResourcePlanner {
    private mutating func plan(_ user: DeclaredUser) {
        let observed = cluster.users[user.name] ?? ObservedCluster.User()
        planPassword(of: user, exists: observed.mechanisms.contains(.sha512))
        if !user.acls.isEmpty, !cluster.hasAuthorizer {
            plan.diagnostics.error(
                "User \(user.name) has ACLs, but the cluster has no authorizer that would enforce "
                    + "them. Set authorizer.class.name on all nodes.", at: user.location)
        }
        var existing = Set(observed.acls)
        if !cluster.supportsCIDRAcls, !existing.isSuperset(of: user.cidrAcls) {
            plan.diagnostics.error(
                "User \(user.name) has an ACL for a CIDR range, which needs metadata.version "
                    + "4.4-IV1 or later. List the addresses, or upgrade the cluster.",
                at: user.location)
        }
        for acl in user.acls where existing.insert(acl).inserted { add(.createAcl(acl)) }
        let declared = Set(user.acls)
        for acl in observed.acls where !declared.contains(acl) {
            if prunesSetting("the ACL '\(ResourceChange.text(of: acl))'", at: user.location) {
                add(.deleteAcl(acl))
            }
        }
        var edits: [ResourceChange.Edit<Double>] = []
        for key in Set(user.quotas.keys).union(observed.quotas.keys).sorted()
        where user.quotas[key] != observed.quotas[key] {
            if user.quotas[key] != nil
                || prunesSetting("the quota \(key) of user \(user.name)", at: user.location)
            {
                edits.append(.init(key: key, old: observed.quotas[key], new: user.quotas[key]))
            }
        }
        if !edits.isEmpty { add(.alterQuotas(user: user.name, edits)) }
    }

    private mutating func planPassword(of user: DeclaredUser, exists: Bool) {
        guard let login = user.login else {
            if exists, user.name != options.ownUser,
                prunesSetting("the password of user \(user.name)", at: user.location)
            {
                add(.deleteCredentials(user: user.name, [.sha512]), risks: [Self.lockoutRisk])
            }
            return
        }
        let (secret, location) = (login.secret.value, login.secret.location)
        let isNeeded = !exists || options.resetsPasswords
        if let password = login.password {
            if isNeeded { return add(.setPassword(user: user.name, password)) }
            return plan.diagnostics.warn(
                "The user keeps its current password, because Kafka cannot compare passwords. To "
                    + "set the password again, add --reset-passwords.", at: location)
        }
        guard isNeeded else { return }
        let remedy =
            "Set \(secret.variable), or pass --secrets-dir with the file \(secret.name)/\(secret.key)."
        if login.isPasswordRequired {
            return plan.diagnostics.error(
                "The password of user \(user.name) was not found. \(remedy)", at: location)
        }
        let effect = exists ? "keeps its current password" : "cannot log in yet"
        plan.diagnostics.warn(
            "User \(user.name) \(effect), because no password was provided. \(remedy)", at: location
        )
    }

    private static let lockoutRisk = "the user can no longer log in, and its password is lost"

    private mutating func pruneUsers(except kept: Set<Identifier>) {
        for (name, user) in cluster.users.sorted(by: { $0.key < $1.key })
        where !kept.contains(name) && name != options.ownUser && options.prune.contains(user: name)
        {
            if !user.mechanisms.isEmpty {
                add(.deleteCredentials(user: name, user.mechanisms), risks: [Self.lockoutRisk])
            }
            let edits = user.quotas.sorted { $0.key < $1.key }.map {
                ResourceChange.Edit(key: $0.key, old: $0.value, new: nil)
            }
            if !edits.isEmpty { add(.alterQuotas(user: name, edits)) }
            for acl in user.acls {
                add(.deleteAcl(acl), risks: ["the rights of an undeclared user change"])
            }
        }
    }
}
