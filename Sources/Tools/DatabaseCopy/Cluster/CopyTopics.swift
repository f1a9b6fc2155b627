internal import ClientRuntime
internal import ConnectAPI
internal import ConnectWorker
internal import Model
internal import TextFormats

/// The topics of a copy, each of which has one partition, and the offsets of the sink's group in them.
struct CopyTopics {
    private static let requestTimeout = Duration.seconds(10)

    private let plan: CopyPlan
    private let admin: BlockingAdmin
    /// The offsets before which `trim` has deleted the records.
    private var trimmed: [String: Int64] = [:]

    /// - Parameter client: The address and the security settings of the cluster.
    init(_ context: CopyContext, client: [String: String], runtime: ClientRuntime) throws {
        plan = context.plan
        var configuration = try ClientSettings.client(Properties(client))
        configuration.operationTimeout = Self.requestTimeout
        admin = BlockingAdmin(
            client: configuration, runtime: runtime, interruption: context.interruption)
    }

    func clusterID() throws -> String {
        try admin.perform("connect to the cluster") { try await $0.describeCluster().clusterID }
    }

    /// Creates the missing topics at once. The sink would otherwise load all its tables again for each new topic.
    func create(_ names: [String]) throws {
        try admin.perform("create the copy's topics") { [settings = plan.topicSettings] admin in
            let existing = Set(try await admin.listTopics().map(\.name.text))
            let missing = Set(names).subtracting(existing).sorted().map { name in
                var topic = NewTopic(name: Identifier(name))
                topic.partitionCount = 1
                topic.configs = settings.sorted(by: <).map { ConfigSetting($0.key, $0.value) }
                return topic
            }
            if !missing.isEmpty { try await admin.createTopics(missing) }
        }
    }

    /// Removes the consumer of a killed run from the sink's group. The sink would otherwise wait until it expires.
    func removeFormerMembers() throws {
        try admin.perform("remove the former members of the sink's group") {
            [group = Identifier(plan.sinkGroup)] admin in
            let members: [MemberToRemove]
            do throws(ClientError) {
                members = try await admin.describeGroup(group).members.map { .memberID($0.id) }
            } catch {
                guard case .rejected(let code, _) = error, code == .groupIdNotFound else {
                    throw error
                }
                return
            }
            guard !members.isEmpty else { return }
            // A member that cannot be removed has expired meanwhile, or will expire.
            _ = try await admin.removeMembers(
                members, from: group, reason: "the copy has restarted")
        }
    }

    /// Returns the end offset of each table's topic.
    func endOffsets() throws -> [String: Int64] {
        try admin.perform("read the end offsets") { [prefix = plan.name + "."] admin in
            let partitions = try await admin.listTopics().map(\.name)
                .filter { $0.text.hasPrefix(prefix) }.map { TopicPartition($0, 0) }
            let ends = try await admin.listOffsets(partitions.map { ($0, .latest) })
            return Dictionary(
                try ends.map { ($0.partition.topic.text, try $0.result.get().offset.rawValue) }
            ) { $1 }
        }
    }

    /// Deletes the records that the tables have, and returns the group's offsets, before which that is true.
    mutating func trim() throws -> [String: Int64] {
        let (group, prefix) = (Identifier(plan.sinkGroup), plan.name + ".")
        trimmed = try admin.perform("trim the topics") { [trimmed] admin in
            let committed = try await admin.listGroupOffsets(group)
                .filter { $0.key.topic.text.hasPrefix(prefix) }
            let due = committed.filter {
                $0.value.offset.rawValue > trimmed[$0.key.topic.text] ?? 0
            }
            for (_, result) in try await admin.deleteRecords(due.map { ($0.key, $0.value.offset) })
            {
                _ = try result.get()
            }
            return Dictionary(committed.map { ($0.key.topic.text, $0.value.offset.rawValue) }) {
                $1
            }
        }
        return trimmed
    }

    /// Returns the names of the copy's topics that exist.
    func existing() throws -> [Identifier] {
        try admin.perform("list the copy's topics") { [plan] admin in
            try await admin.listTopics().map(\.name).filter {
                $0.text.hasPrefix(plan.name + ".") || $0.text == plan.historyTopic
            }
        }
    }

    /// Deletes the copy's topics, and with them the group's offsets. Returns the number of topics.
    @discardableResult
    func deleteAll() throws -> Int {
        let names = try existing()
        guard !names.isEmpty else { return 0 }
        try admin.perform("delete the copy's topics") { try await $0.deleteTopics(names) }
        return names.count
    }
}
