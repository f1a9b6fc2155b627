internal import ClientRuntime
internal import InvariantChecking
internal import Model
internal import SimulatedIO

/// The consumer group of a swarm run. Members of both group protocols join, leave and crash. After the faults, the
/// members must own all partitions and consume all records.
final class ConsumerGroupWorkload: SwarmPart {
    private static let sessionTimeout = Duration.seconds(6)
    private static let partitionCount = 3

    /// Returns the broker settings that the workload needs.
    ///
    /// - Parameter offloadsAssignments: Whether the coordinator computes every target assignment off the event loop.
    static func brokerSettings(offloadsAssignments: Bool) -> [String] {
        [
            "group.initial.rebalance.delay.ms=100", "group.consumer.min.heartbeat.interval.ms=200",
            "group.consumer.heartbeat.interval.ms=500",
            "group.consumer.min.session.timeout.ms=\(sessionTimeout.inMilliseconds)",
            "group.consumer.session.timeout.ms=\(sessionTimeout.inMilliseconds)",
            "group.consumer.assignor.offload.min.size=\(offloadsAssignments ? 0 : 10_000)",
        ]
    }

    private let cluster: SimulatedCluster
    private let workload: Workload
    private let history: GroupHistory
    /// The protocols from which each new member chooses.
    private let protocols: [GroupConfiguration.GroupProtocol]
    private var members: [SimulatedGroupConsumer] = []
    private var memberCount = 0
    /// True from the injection of a fault until the run heals the faults.
    private var hasFaults = false
    /// The last time at which the cluster was healthy and had no faults.
    private var lastHealthy = Instant.zero

    init(on cluster: SimulatedCluster) {
        self.cluster = cluster
        workload = Workload(
            on: cluster, topic: "tickets", partitionCount: Int32(Self.partitionCount))
        history = GroupHistory(cluster.timeline) { [checker = cluster.checker] in
            checker.report($0, $1)
        }
        protocols = cluster.pick([[.classic], [.consumer], [.classic, .consumer]])
    }

    var workloads: [Workload] { [workload] }

    func start() {
        workload.start(1, every: .milliseconds(110), burstMax: 3)
        join()
        watchForOutages()
    }

    private func join() {
        var group = GroupConfiguration(id: "ticket-readers")
        group.groupProtocol = cluster.pick(protocols)
        group.sessionTimeout = Self.sessionTimeout
        group.heartbeatInterval = .milliseconds(500)
        let member = SimulatedGroupConsumer(
            on: cluster.makeClient(), number: memberCount, group, topic: workload.topic,
            history: history)
        memberCount += 1
        members.append(member)
        member.start()
    }

    /// Exempts the members from exclusive ownership once an outage has lasted for half of the session timeout. The
    /// other half allows for the time that a member needs to find its coordinator again.
    private func watchForOutages() {
        if !hasFaults, cluster.isHealthy { lastHealthy = cluster.time.now }
        if cluster.time.now - lastHealthy >= Self.sessionTimeout / 2 {
            history.sessionsMayHaveExpired()
        }
        cluster.time.schedule(after: .milliseconds(100)) { [weak self] in self?.watchForOutages() }
    }

    func performRandomOperation() {
        guard cluster.isChosen(oneIn: 3) else { return }
        guard members.count > cluster.randomInt(1...Self.partitionCount - 1) else { return join() }
        let member = members.remove(at: cluster.randomInt(0...members.count - 1))
        if cluster.isChosen(oneIn: 2) { member.leave() } else { member.crash() }
    }

    func inject(_ fault: Fault) -> Bool {
        hasFaults = true
        return false
    }

    func heal() { hasFaults = false }

    func stop() { workload.stopSending() }

    func isDone() -> Bool { workload.isIdle }

    func verify() {
        cluster.expect(
            .groupSettles,
            "\(members.count) members own \(history.partitionCountsByOwner) partitions, or have unread records"
        ) {
            history.ownedCount == Self.partitionCount
                && history.partitionCountsByOwner.count == members.count
                && workload.partitions.allSatisfy {
                    history.position(of: $0) >= workload.history.end(of: $0)
                }
        }
        for member in members { member.crash() }
    }

    var usedFeatures: [Feature] { history.commitCount > 0 ? [.consumerGroups] : [] }
}
