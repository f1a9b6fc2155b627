internal import ClientRuntime
internal import Diagnostics
internal import Health
internal import Model
internal import TieredBucket
package import ToolKit

/// The `martlet verify` tool, which checks that the replicas of each partition hold the same records. It replaces
/// `kafka-replica-verification`, but makes a single pass and reports the result in its exit code. With
/// `--config`, the tool also checks the remote segments of tiered topics.
package enum ReplicaVerificationTool: Tool {
    package static let name = "verify"
    package static let summary = "Check that the replicas of each partition hold the same records."
    package static let aliases = ["replica-verification"]
    package static let scripts = ["kafka-replica-verification.sh"]
    package static let helpExitCode = ExitCode.success
    package static let handlesInterrupts = true
    package static let flags = [
        Flag.bootstrapServer, Flag.commandConfig,
        Flag("topic", .values("name"), "A topic to verify. Repeatable."),
        Flag(
            "topics-include", .value("regex"), "The topics to verify. Default: all.",
            aliases: ["topic-white-list"]),
        Flag(
            "config", .value("file"),
            "A broker's server.properties. Also checks the remote segments of tiered topics.",
            letter: "c"),
        Flag("max-wait-ms", .value("ms"), "Ignored. Accepted for compatibility."),
        Flag("fetch-size", .value("bytes"), "The maximum bytes per fetch from a replica."),
        Flag("report-interval-ms", .value("ms"), "The interval between progress reports."),
        Flag.timeout,
    ]

    package static func run(
        _ arguments: Arguments, on host: ToolContext
    ) async throws(ToolFailure) -> Int32 {
        try arguments.checkMutuallyExclusive("topic", "topics-include")
        let pattern = try arguments.value("topics-include").map { text throws(ToolFailure) in
            try TopicPattern(text)
        }
        let fetchSize = try arguments.number("fetch-size", in: 1...1 << 30) ?? 1 << 20
        let interval = try arguments.number("report-interval-ms", in: 1...1 << 31)
            .map { (milliseconds: Int64) in Duration.milliseconds(milliseconds) }
        let admin = try await host.admin(arguments)
        let topics = try await selectTopics(arguments.identifiers("topic"), pattern, admin)
        let configs = try await requireSuccess(
            await admin.describeConfigs(topics.map { ConfigResource(.topic, $0.name) })
        ).map(\.1)
        let (statuses, failedQueries) = try await queryRemoteRecords(
            of: zip(topics, configs).filter { !$0.1.enablesTieredStorage }.map(\.0),
            checksBucket: arguments.value("config") != nil, admin)
        let targets = partitions(of: topics, configs: configs, statuses: statuses)
        let verification = ReplicaVerification(
            admin: admin, output: host.output, fetchBytes: Int(fetchSize), interval: interval)
        let outcomes = try await verification.run(targets)
        var isIntact = outcomes.allSatisfy(\.findings.isEmpty)
        for (broker, error) in failedQueries {
            host.output.error(
                "The verification is incomplete, because broker \(broker.rawValue) did not report which "
                    + "partitions have remote records: \(error.description)")
            isIntact = false
        }
        let tiered = zip(targets, outcomes).filter { $0.0.isTiered }.map { target, outcome in
            RemoteLogVerification.Target(
                partition: target.partition,
                key: PartitionKey(target.topicID, target.partition.partition),
                localStart: outcome.range.lowerBound)
        }
        if !tiered.isEmpty, let path = arguments.value("config") {
            let remote = RemoteLogVerification(
                bucket: try Bucket(configFile: path, on: host), admin: admin,
                client: try host.clientConfiguration(arguments), host: host, interval: interval)
            isIntact = try await remote.run(tiered) && isIntact
        } else if !tiered.isEmpty {
            host.output.line(
                "The remote segments of \(counted(tiered.count, "tiered partition")) were not checked. "
                    + "To check them, pass a broker's server.properties with --config.")
        }
        await admin.close()
        return isIntact ? ExitCode.success : ExitCode.failure
    }

    /// Returns the topics to verify, sorted by name.
    private static func selectTopics(
        _ names: [Identifier], _ pattern: TopicPattern?, _ admin: Admin
    ) async throws(ToolFailure) -> [TopicDescription] {
        let wanted: [Identifier]
        if names.isEmpty {
            let all = try await requireSuccess(await admin.listTopics())
            wanted = all.map(\.name).filter { pattern?.matches($0.text) ?? true }
        } else {
            wanted = Set(names).sorted()
        }
        guard !wanted.isEmpty else { throw .failed("There are no topics to verify.") }
        let described = try await requireSuccess(await admin.describeTopics(wanted))
        var topics: [TopicDescription] = []
        for (name, result) in described {
            switch result {
            case .success(let topic): topics.append(topic)
            case .failure(.rejected(.unknownTopicOrPartition, _)):
                throw .failed("Topic '\(name)' does not exist")
            case .failure(let error): throw .failed("\(name): \(error.description)")
            }
        }
        return topics
    }

    /// Returns the partitions to verify. A partition with remote records counts as tiered even if its topic does not
    /// enable tiered storage.
    private static func partitions(
        of topics: [TopicDescription], configs: [[ConfigEntry]],
        statuses: [TopicPartition: TieredPartitionStatus]
    ) -> [ReplicaVerification.PartitionTarget] {
        var targets: [ReplicaVerification.PartitionTarget] = []
        for (topic, entries) in zip(topics, configs) {
            let policy = entries.first { $0.name == "cleanup.policy" }?.value ?? ""
            targets += topic.partitions.map { partition in
                let name = TopicPartition(topic.name, partition.partition)
                return ReplicaVerification.PartitionTarget(
                    partition: name, topicID: topic.id, replicas: partition.replicas,
                    mode: policy.contains("compact") ? .compacted : .uncompacted,
                    isTiered: entries.enablesTieredStorage
                        || statuses[name]?.lacksTopicConfig == true,
                    retainedMilliseconds: policy.contains("delete")
                        ? retainedMilliseconds(entries) : .max)
            }
        }
        return targets
    }

    /// Returns the minimum time in milliseconds for which a topic retains every record (`retention.ms`). Returns nil if
    /// the topic has a `retention.bytes` limit, which can delete records of any age.
    private static func retainedMilliseconds(_ entries: [ConfigEntry]) -> Int64? {
        func limit(_ name: String) -> Int64? {
            let value = entries.first { $0.name == name }?.value.flatMap { Int64($0) }
            return value.flatMap { $0 >= 0 ? $0 : nil }
        }
        return limit("retention.bytes") == nil ? limit("retention.ms") ?? .max : nil
    }

    /// Queries the leaders for remote records in the partitions of topics that do not enable tiered storage.
    ///
    /// - Parameter checksBucket: If true, a query that a broker denies counts as failed, because the tool would
    ///   otherwise skip the remote segments of a topic that has lost its configs. If false, a denial is ignored,
    ///   and a cluster that has never used tiered storage is not queried.
    private static func queryRemoteRecords(
        of topics: [TopicDescription], checksBucket: Bool, _ admin: Admin
    ) async throws(ToolFailure) -> (
        statuses: [TopicPartition: TieredPartitionStatus],
        failedQueries: [(broker: BrokerID, error: ClientError)]
    ) {
        if !checksBucket, try await !requireSuccess(await admin.hasRemoteLogMetadataTopic()) {
            return ([:], [])
        }
        let reports = await BrokerTieredPartitions.fetch(
            topics.map(\.name), from: topics.flatMap(\.partitions).map(\.leader), using: admin)
        guard checksBucket else { return (reports.byPartition, reports.failedQueries) }
        let failedOrDenied = reports.compactMap { report -> (BrokerID, ClientError)? in
            guard case .failure(let error) = report.result else { return nil }
            return (report.broker, error)
        }
        return (reports.byPartition, failedOrDenied)
    }
}
