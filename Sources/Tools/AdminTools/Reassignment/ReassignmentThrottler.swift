internal import ClientRuntime
internal import Model
internal import ToolKit

/// The replication throttles of a reassignment (KIP-73). This type sets and clears the brokers' rate limits and each
/// topic's lists of throttled replicas.
struct ReassignmentThrottler {
    static let leaderRate = "leader.replication.throttled.rate"
    static let followerRate = "follower.replication.throttled.rate"
    static let directoryRate = "replica.alter.log.dirs.io.max.bytes.per.second"
    static let leaders = "leader.replication.throttled.replicas"
    static let followers = "follower.replication.throttled.replicas"

    let admin: Admin
    let output: ToolOutput

    func begin(
        _ throttle: ReassignPartitionsCommand.Throttle, plan: ReassignmentPlan,
        before: [TopicPartition: [BrokerID]], ongoing: [TopicPartition: OngoingReassignment]
    ) async throws(ToolFailure) {
        let moves = Self.moves(plan, before, ongoing)
        if let rate = throttle.betweenBrokers {
            let changes: [(Identifier, [ConfigChange])] = Self.replicas(moves).map {
                ($0, [.set(Self.leaders, $1.leaders), .set(Self.followers, $1.followers)])
            }
            try await requireSuccess(await admin.alterTopicConfigs(changes))
            for broker in Set(moves.flatMap { $0.sources + $0.targets }).sorted() {
                try await alter(
                    ConfigResource(.broker, "\(broker.rawValue)"),
                    [.set(Self.leaderRate, "\(rate)"), .set(Self.followerRate, "\(rate)")])
            }
            output.line("The inter-broker throttle limit was set to \(rate) B/s")
        }
        if let rate = throttle.betweenDirectories {
            let brokers = plan.entries.flatMap { entry in
                zip(entry.replicas, entry.directories).filter {
                    $0.1 != ReassignmentPlan.Entry.any
                }.map(\.0)
            }
            for broker in Set(brokers).sorted() {
                try await alter(
                    ConfigResource(.broker, "\(broker.rawValue)"),
                    [.set(Self.directoryRate, "\(rate)")])
            }
            output.line("The replica-alter-dir throttle limit was set to \(rate) B/s")
        }
    }

    /// Clears the throttles of the plan's topics and of all brokers, because the source brokers of a finished
    /// reassignment are no longer known.
    func end(_ plan: ReassignmentPlan) async throws(ToolFailure) {
        let running = try await requireSuccess(await admin.describeCluster().nodes.map(\.id))
        let brokers = Set(running + plan.entries.flatMap(\.replicas)).sorted()
        let topics = plan.topics
        output.line(
            "Clearing broker-level throttles on broker\(brokers.count == 1 ? "" : "s") "
                + ReassignPartitionsCommand.list(brokers))
        for broker in brokers {
            try await clear(
                ConfigResource(.broker, "\(broker.rawValue)"),
                [Self.leaderRate, Self.followerRate, Self.directoryRate])
        }
        output.line(
            "Clearing topic-level throttles on topic\(topics.count == 1 ? "" : "s") "
                + topics.joined(separator: ","))
        let keys = [Self.leaders, Self.followers]
        let remaining = try await requireSuccess(
            await admin.attemptConfigChanges(topics.map { ($0, keys.map(ConfigChange.delete)) }))
        for (topic, _) in remaining { try await clear(ConfigResource(.topic, topic), keys) }
    }

    /// Deletes throttle configs. Ignores a topic or broker that no longer exists.
    private func clear(
        _ resource: ConfigResource, _ keys: [String]
    ) async throws(ToolFailure) {
        do {
            try await admin.alterConfigs(of: resource, keys.map { .delete($0) })
        } catch .rejected(.unknownTopicOrPartition, _), .rejected(.brokerIdNotRegistered, _) {
            return
        } catch { throw ToolFailure(error) }
    }

    private func alter(
        _ resource: ConfigResource, _ changes: [ConfigChange]
    ) async throws(ToolFailure) {
        try await requireSuccess(await admin.alterConfigs(of: resource, changes))
    }

    // MARK: Throttled replicas

    struct Move: Equatable {
        let partition: TopicPartition
        /// The brokers that currently hold the partition's data.
        let sources: [BrokerID]
        /// The brokers that receive a new replica.
        let targets: [BrokerID]
    }

    /// Returns the replica moves of the reassignment plan and of ongoing reassignments, because both share a topic's
    /// throttled replica lists.
    static func moves(
        _ plan: ReassignmentPlan, _ before: [TopicPartition: [BrokerID]],
        _ ongoing: [TopicPartition: OngoingReassignment]
    ) -> [Move] {
        let planned = Set(plan.entries.map(\.partition))
        let others = ongoing.values.filter { !planned.contains($0.partition) }
        let targetAssignments =
            plan.entries.map { ($0.partition, $0.replicas) }
            + others.map { ($0.partition, $0.target) }
        return targetAssignments.sorted { $0.0 < $1.0 }.compactMap { partition, replicas in
            let adding = ongoing[partition]?.adding ?? []
            let present = ongoing[partition]?.replicas ?? before[partition] ?? []
            let sources = present.filter { !adding.contains($0) }
            let targets = replicas.filter { !sources.contains($0) }
            guard !targets.isEmpty else { return nil }
            return Move(partition: partition, sources: sources, targets: targets)
        }
    }

    /// Returns each topic's throttled leader and follower replicas, as `partition:broker` lists.
    static func replicas(
        _ moves: [Move]
    ) -> [(topic: Identifier, (leaders: String, followers: String))] {
        Dictionary(grouping: moves, by: \.partition.topic).sorted { $0.key < $1.key }.map {
            topic, moves in
            func list(_ brokers: (Move) -> [BrokerID]) -> String {
                moves.flatMap { move in
                    brokers(move).map { "\(move.partition.partition):\($0.rawValue)" }
                }.joined(separator: ",")
            }
            return (topic, (list(\.sources), list(\.targets)))
        }
    }
}
