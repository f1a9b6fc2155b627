internal import Balancing
internal import ClientRuntime
internal import Model
internal import ToolKit

/// Changes replication factors with a throttled partition reassignment (KIP-73), and then removes the throttle.
///
/// An interrupted run must not leave a throttle that the next run cannot find. The tool therefore records the IDs of
/// the affected brokers in the topics' configs (`ThrottleMark`) before it throttles these brokers. The tool removes the
/// IDs only after it has removed the brokers' throttle rates.
struct ThrottledReassignment {
    private static let rateKeys = [
        ReassignmentThrottler.leaderRate, ReassignmentThrottler.followerRate,
    ]
    private static let pollInterval = Duration.milliseconds(250)
    /// The maximum number of partitions in one reassignment request. A Kafka controller accepts 10,000.
    private static let partitionsPerRequest = 1_000

    let admin: Admin
    /// The throttle rate that limits the replication traffic of each broker, in bytes per second.
    let rate: Int64
    let timeout: Duration
    let report: @Sendable (String) -> Void

    /// Changes the replication factors that `changes` specify. Sets the throttle, starts the reassignments, waits for
    /// them and removes the throttle.
    func run(_ changes: [ResourceChange]) async throws(ClientError) {
        var targets: [(partition: TopicPartition, replicas: [BrokerID]?)] = []
        var copies: [ReassignmentThrottler.Move] = []
        for case .changeReplicationFactor(let topic, _, _, let moves) in changes {
            targets += moves.map { (TopicPartition(topic.name, $0.key.partition), $0.to) }
            copies += ReassignmentThrottler.copies(moves, of: topic.name)
        }
        let brokers = try await setThrottle(for: copies)
        var rejection: ClientError?
        for start in stride(from: 0, to: targets.count, by: Self.partitionsPerRequest)
        where rejection == nil {
            let part = Array(targets[start...].prefix(Self.partitionsPerRequest))
            rejection = try await admin.alterReassignments(part).compactMap(\.failure).first
        }
        try await wait(for: Set(targets.map(\.partition.topic)))
        try await removeThrottle(from: Set(copies.map(\.partition.topic)), Set(brokers))
        if let rejection { throw rejection }
    }

    /// Finishes the reassignments of an earlier run of `martlet apply` that was interrupted. The method sets the
    /// replication throttle to the rate of the current run, waits until the reassignments are complete, and then
    /// removes the throttle.
    ///
    /// - Parameter changes: The planned changes. Their `removeThrottle` entries name the topics and brokers that are
    ///   still throttled.
    func resume(_ changes: [ResourceChange]) async throws(ClientError) {
        var (topics, brokers) = (Set<Identifier>(), Set<BrokerID>())
        for case .removeThrottle(let topic, let marked) in changes {
            topics.insert(topic)
            brokers.formUnion(marked)
        }
        try await alterRates(of: brokers) { .set($0, String(rate)) }
        try await wait(for: topics)
        try await removeThrottle(from: topics, brokers)
    }

    /// Sets the replication throttle for the moves, and returns the brokers whose throttle rate was set. A broker that
    /// already has a dynamic throttle rate keeps that rate.
    private func setThrottle(for moves: [ReassignmentThrottler.Move]) async throws(ClientError)
        -> [BrokerID]
    {
        let running = Set(try await admin.describeCluster().nodes.map(\.id))
        var brokers: [BrokerID] = []
        for broker in running.intersection(moves.flatMap { $0.sources + $0.targets }).sorted() {
            let entries = try await admin.describeConfigs([Self.resource(broker)]).flatMap(
                \.entries)
            let sources = entries.filter { Self.rateKeys.contains($0.name) }.map(\.source)
            if sources.contains(.dynamicBroker) || sources.contains(.dynamicDefaultBroker) {
                report(
                    "Broker \(broker.rawValue) keeps the replication throttle that it already has.")
            } else {
                brokers.append(broker)
            }
        }
        let mark = ThrottleMark.entries(for: brokers)
        try await admin.alterTopicConfigs(
            ReassignmentThrottler.replicas(moves).map { topic, lists in
                let changes: [ConfigChange] = [
                    .set(ReassignmentThrottler.leaders, "\(lists.leaders),\(mark)"),
                    .set(ReassignmentThrottler.followers, lists.followers),
                ]
                return (topic, changes)
            })
        try await alterRates(of: Set(brokers)) { .set($0, String(rate)) }
        return brokers
    }

    /// Changes the leader and follower throttle rates of each broker. Skips a broker that was removed from the cluster.
    private func alterRates(of brokers: Set<BrokerID>, _ change: (String) -> ConfigChange)
        async throws(ClientError)
    {
        for broker in brokers.sorted() {
            do {
                try await admin.alterConfigs(of: Self.resource(broker), Self.rateKeys.map(change))
            } catch {
                guard case .rejected(.brokerIdNotRegistered, _) = error else { throw error }
            }
        }
    }

    private func wait(for topics: Set<Identifier>) async throws(ClientError) {
        var waited = Duration.zero
        while true {
            let count = try await admin.listReassignments().count {
                topics.contains($0.partition.topic)
            }
            guard count > 0 else { return }
            guard waited < timeout else {
                throw .timedOut(
                    operation: "waiting for the reassignment", limit: timeout,
                    cause: "\(count) partitions continue to move under the throttle")
            }
            if waited == .zero {
                report(
                    "Waiting for the reassignment of \(count) partitions. If this command is "
                        + "interrupted, run it again to remove the throttle.")
            }
            await admin.sleep(for: Self.pollInterval)
            waited += Self.pollInterval
        }
    }

    private func removeThrottle(from topics: Set<Identifier>, _ brokers: Set<BrokerID>)
        async throws(ClientError)
    {
        try await alterRates(of: brokers) { .delete($0) }
        let deletions = ThrottleMark.listKeys.map(ConfigChange.delete)
        try await admin.alterTopicConfigs(topics.sorted().map { ($0, deletions) })
    }

    private static func resource(_ broker: BrokerID) -> ConfigResource {
        ConfigResource(.broker, Identifier(node: broker))
    }
}
