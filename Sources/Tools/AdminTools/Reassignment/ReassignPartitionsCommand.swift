internal import ClientRuntime
internal import Model
internal import TextFormats
package import ToolKit

/// The `kafka-reassign-partitions` tool, which moves replicas between brokers or between a broker's log directories.
package enum ReassignPartitionsCommand: Tool {
    package static let name = "reassign-partitions"
    package static let summary = "Move partition replicas between brokers or log directories."
    package static let flags = [
        Flag.bootstrapServerFlag(),
        Flag.bootstrapController, Flag.commandConfig, Flag.zookeeper,
        Flag("generate", "Propose a reassignment of topics to the given brokers."),
        Flag("execute", "Start the reassignment in --reassignment-json-file."),
        Flag(
            "verify",
            "Check the progress of a reassignment, and remove throttles if it is complete."),
        Flag("cancel", "Cancel a reassignment and restore the original replicas."),
        Flag("list", "List active reassignments."),
        Flag.json(with: "--list"),
        Flag("reassignment-json-file", .value("file"), "The reassignment plan."),
        Flag(
            "topics-to-move-json-file", .value("file"), "With --generate: the topics to reassign."),
        Flag(
            "broker-list", .value("ids"), "With --generate: the target broker ids, such as 0,1,2."),
        Flag("disable-rack-aware", "With --generate: ignore racks."),
        Flag("throttle", .value("bytes/s"), "The rate limit for moving replicas between brokers."),
        Flag(
            "replica-alter-log-dirs-throttle", .value("bytes/s"),
            "The rate limit for moving replicas between log directories."),
        Flag("additional", "Start even if other reassignments are active."),
        Flag(
            "timeout", .value("ms"),
            "How long to wait for log directory moves to start. Default: 10000."),
        Flag("preserve-throttles", "Do not change throttles."),
        Flag(
            "disallow-replication-factor-change", "Reject a plan that changes a replication factor."
        ),
    ]

    package static func run(
        _ arguments: Arguments, on host: ToolContext
    ) async throws(ToolFailure) -> Int32 {
        let action = try arguments.exactlyOne(
            of: ["generate", "execute", "verify", "cancel", "list"])
        try check(arguments, of: action)
        if action == "generate" { return try await generate(arguments, host) }
        if action == "list" {
            let admin = try await host.admin(arguments)
            let ongoing = try await requireSuccess(await admin.listReassignments())
            await admin.close()
            if arguments.isJSON {
                host.output.json(["reassignments": ongoing])
            } else {
                for line in lines(ongoing) { host.output.line(line) }
            }
            return ExitCode.success
        }
        let path = try arguments.required("reassignment-json-file")
        let plan = try ReassignmentPlan(parsing: try host.text(ofFile: path), of: path)
        let throttle = try Throttle(arguments)
        let admin = try await host.admin(arguments)
        let run = ReassignmentExecutor(admin: admin, output: host.output, plan: plan)
        let code: Int32 =
            switch action {
            case "execute": try await run.execute(arguments, throttle)
            case "verify":
                try await run.verify(keepsThrottles: arguments.has("preserve-throttles"))
            default: try await run.cancel(keepsThrottles: arguments.has("preserve-throttles"))
            }
        await admin.close()
        return code
    }

    /// The flags that each action accepts in addition to the connection flags.
    private static let flagsByAction: [String: [String]] = [
        "generate": ["topics-to-move-json-file", "broker-list", "disable-rack-aware"],
        "execute": [
            "reassignment-json-file", "throttle", "replica-alter-log-dirs-throttle", "additional",
            "timeout", "disallow-replication-factor-change",
        ],
        "verify": ["reassignment-json-file", "preserve-throttles"],
        "cancel": ["reassignment-json-file", "preserve-throttles", "timeout"],
        "list": [],
    ]

    private static func check(_ arguments: Arguments, of action: String) throws(ToolFailure) {
        let allowed = flagsByAction[action] ?? []
        let all = Set(flagsByAction.values.flatMap(\.self)).sorted()
        for flag in all where arguments.has(flag) && !allowed.contains(flag) {
            throw .usage("Option \"[\(flag)]\" can't be used with action \"[\(action)]\"")
        }
    }

    // MARK: Listing

    static func lines(_ ongoing: [OngoingReassignment]) -> [String] {
        guard !ongoing.isEmpty else { return ["No partition reassignments found."] }
        return ["Current partition reassignments:"]
            + ongoing.map { one in
                var line = "\(one.partition): replicas: \(list(one.replicas))."
                if !one.adding.isEmpty { line += " adding: \(list(one.adding))." }
                if !one.removing.isEmpty { line += " removing: \(list(one.removing))." }
                return line
            }
    }

    static func list(_ brokers: [BrokerID]) -> String {
        brokers.map { "\($0.rawValue)" }.joined(separator: ",")
    }

    // MARK: Proposing

    private static func generate(
        _ arguments: Arguments, _ host: ToolContext
    ) async throws(ToolFailure) -> Int32 {
        let path = try arguments.required("topics-to-move-json-file")
        let topics = try ReassignmentPlan.topics(parsing: try host.text(ofFile: path), of: path)
        let wanted = try LogDirsCommand.brokers(
            try arguments.required("broker-list"), of: "broker-list")
        let admin = try await host.admin(arguments)
        let nodes = try await requireSuccess(await admin.describeCluster().nodes)
        let described = try await describe(topics, admin)
        var brokers: [(id: BrokerID, rack: Identifier?)] = []
        for id in wanted {
            guard let node = nodes.first(where: { $0.id == id }) else {
                throw .failed("Unknown broker id \(id.rawValue)")
            }
            brokers.append((id, arguments.has("disable-rack-aware") ? nil : node.rack))
        }
        guard brokers.allSatisfy({ $0.rack == nil }) || brokers.allSatisfy({ $0.rack != nil })
        else {
            throw .failed(
                "Not all brokers have rack information. Add --disable-rack-aware in command line "
                    + "to make replica assignment without rack information.")
        }
        let (current, proposed) = try proposal(described, on: brokers)
        host.output.line("Current partition replica assignment")
        host.output.line(try await withLogDirectories(current, admin).json)
        host.output.line("")
        host.output.line("Proposed partition reassignment configuration")
        host.output.line(proposed.json)
        await admin.close()
        return ExitCode.success
    }

    /// Returns the reassignment plan with the current log directory of each replica on a running broker.
    static func withLogDirectories(
        _ plan: ReassignmentPlan, _ admin: Admin
    ) async throws(ToolFailure) -> ReassignmentPlan {
        let topics = plan.topics.map { topic in
            let own = plan.entries.map(\.partition).filter { $0.topic == topic }
            return (name: topic, partitions: own.map(\.partition))
        }
        var paths: [BrokerID: [TopicPartition: String]] = [:]
        try await mapClientError { () async throws(ClientError) in
            for broker in try await admin.describeCluster().nodes.map(\.id)
            where plan.entries.contains(where: { $0.replicas.contains(broker) }) {
                let found = try await admin.describeLogDirectories(of: broker, topics: topics)
                for directory in found {
                    for replica in directory.replicas where !replica.isFuture {
                        paths[broker, default: [:]][replica.partition] = directory.path
                    }
                }
            }
        }
        return ReassignmentPlan(
            plan.entries.map { entry in
                let directories = entry.replicas.map { paths[$0]?[entry.partition] }
                return .init(
                    entry.partition, entry.replicas,
                    directories.map { $0 ?? ReassignmentPlan.Entry.any })
            })
    }

    /// Returns the current replica assignment and a proposed assignment on `brokers`.
    static func proposal(
        _ topics: [TopicDescription], on brokers: [(id: BrokerID, rack: Identifier?)]
    ) throws(ToolFailure) -> (current: ReassignmentPlan, proposed: ReassignmentPlan) {
        var current: [ReassignmentPlan.Entry] = []
        var proposed: [ReassignmentPlan.Entry] = []
        for topic in topics {
            let factor = topic.partitions.first?.replicas.count ?? 0
            // Continue the round-robin leader placement where the previous topic ended.
            let spread = try ReplicaAssignmentGenerator.replicas(
                of: topic.partitions.count, factor: factor, on: brokers, start: proposed.count)
            for (partition, replicas) in zip(topic.partitions, spread) {
                let name = TopicPartition(topic.name, partition.partition)
                current.append(.init(name, partition.replicas))
                proposed.append(.init(name, replicas))
            }
        }
        return (ReassignmentPlan(current), ReassignmentPlan(proposed))
    }

    /// Describes the topics. An unknown topic is an error unless `skipsMissingTopics` is set.
    static func describe(
        _ topics: [Identifier], _ admin: Admin, skipsMissingTopics: Bool = false
    ) async throws(ToolFailure) -> [TopicDescription] {
        let results = try await requireSuccess(await admin.describeTopics(topics))
        var found: [TopicDescription] = []
        for (name, result) in results {
            switch result {
            case .success(let topic): found.append(topic)
            case .failure(.rejected(.unknownTopicOrPartition, _)):
                if skipsMissingTopics { continue }
                throw .failed("Topic \(name) not found.")
            case .failure(let error): throw .failed(error.description)
            }
        }
        return found
    }

    /// The replication throttles in bytes per second. A throttle is nil if its flag is absent or negative.
    struct Throttle {
        let betweenBrokers: Int64?
        let betweenDirectories: Int64?

        init(_ arguments: Arguments) throws(ToolFailure) {
            betweenBrokers = try arguments.limit("throttle")
            betweenDirectories = try arguments.limit("replica-alter-log-dirs-throttle")
        }
    }
}
