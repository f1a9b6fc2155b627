internal import Balancing
internal import InvariantChecking
internal import Metadata
internal import Model
internal import SimulatedIO

/// The self-balancing simulation for one seed. Five brokers in two or three racks serve producers throughout.
///
/// A broker joins and must receive its share. Nodes then restart briefly, and nothing may move. A broker dies during a
/// manual reassignment, and its other replicas must be rebuilt. Finally a replication factor is lowered while a broker
/// is down, and a broker is drained. The active controller fails at random times while replicas move.
public final class BalancerScenario {
    private static let deadBrokerTimeout = Duration.seconds(8)
    private static let movesMax = 2
    /// The time within which the balancer must meet a goal, and for which it must then stay idle.
    private static let settleTimeout = Duration.seconds(90)
    private static let idlePeriod = Duration.seconds(3)

    public let cluster: SimulatedCluster
    private let invariants: BalancerInvariants
    private let workloads: [Workload]
    private let brokers: [SimulatedNode]

    public init(seed: UInt64, recordsTimeline: Bool = true) {
        var spec: ClusterSpec =
            seed % 2 == 0 ? .separate(controllers: 3, brokers: 5) : .combined(3, brokers: 2)
        spec.rackCount = seed % 3 == 0 ? 3 : 2
        spec.hasControllerListenerLoop = true
        spec.settings = [
            "balancer.enable=true", "balancer.interval.ms=1000",
            "balancer.max.moves=\(Self.movesMax)",
            "balancer.dead.broker.timeout.ms=\(Self.deadBrokerTimeout.inMilliseconds)",
            "balancer.throttle.bytes.per.second=4096",
        ]
        let cluster = SimulatedCluster(seed: seed, spec)
        self.cluster = cluster
        brokers = cluster.nodes.filter(\.role.isBroker)
        workloads = [
            Workload(on: cluster, topic: "orders", partitionCount: 6),
            Workload(on: cluster, topic: "events", partitionCount: 4),
        ]
        let invariants = BalancerInvariants(minInSync: 2, movesMax: Self.movesMax) {
            [weak checker = cluster.checker] in checker?.report($0, $1)
        }
        self.invariants = invariants
        cluster.checker.onMetadataCommitted(invariants.committed)
        cluster.beginRun(recordsTimeline: recordsTimeline)
    }

    deinit { cluster.end() }

    /// A one-line summary of the simulation run.
    public var summary: String {
        "\(cluster.verdict), \(cluster.plan.description), \(invariants.copiedCount) replicas copied, "
            + "\(cluster.time.eventCount) events in \(cluster.timeline.elapsed) s, "
            + "\(cluster.checker.leaderCount) terms, trace "
            + String(cluster.time.trace.hash, radix: 16)
    }

    /// Runs the simulation until it completes or an invariant is violated.
    public func execute() {
        let founders = cluster.nodes.dropLast()
        for node in founders { node.start() }
        let hasStarted = cluster.time.advance(atMost: .seconds(10)) {
            founders.allSatisfy(\.isServing)
        }
        guard
            expect(
                hasStarted && workloads.allSatisfy { $0.createTopic() }, "the cluster did not start"
            )
        else {
            return
        }
        for workload in workloads { workload.start(1, every: .milliseconds(150)) }
        guard settle("the first topics were not balanced", failovers: 0, until: { true }),
            addBroker(),
            restartBriefly(), loseBroker(), lowerReplicationFactor(), drainBroker()
        else { return }
        for workload in workloads where expect(workload.stop(), "the producers did not finish") {
            workload.check()
        }
    }

    // MARK: Phases

    private func addBroker() -> Bool {
        invariants.goalsChanged()
        brokers.last?.start()
        return settle("the new broker did not receive its share", failovers: 2) {
            isEvenWithinRacks
        }
    }

    private func restartBriefly() -> Bool {
        invariants.expectsNoMoves = true
        defer { invariants.expectsNoMoves = false }
        for _ in 0..<2 {
            restart(pick(brokers), after: .milliseconds(cluster.randomInt(1_500...4_000)))
            cluster.time.advance(.seconds(2))
        }
        return settle("the cluster did not recover from short restarts", failovers: 0) { true }
    }

    private func loseBroker() -> Bool {
        let victim = pick(brokers.filter { !$0.role.isController })
        invariants.goalsChanged()
        victim.kill()
        // The manual reassignment cannot complete, because its new replica is on the dead broker.
        let manual = partitions.first { !$0.state.replicas.contains(victim.id) }
        if let manual {
            let target = manual.state.replicas.dropLast() + [victim.id]
            invariants.expectManualReassignment(of: manual.key, to: Array(target))
            workloads[0].admin.assign(Array(target), to: manual.name)
        }
        let isRebuilt = advance(failovers: 1, window: Self.deadBrokerTimeout + .seconds(3)) {
            partitions.allSatisfy {
                $0.key == manual?.key || !$0.state.replicas.contains(victim.id)
            }
        }
        guard
            expect(isRebuilt, "the replicas of dead broker \(victim.id.rawValue) were not rebuilt")
        else {
            return false
        }
        invariants.goalsChanged()
        victim.start()
        return settle("the returning broker did not receive its share", failovers: 1) {
            isEvenWithinRacks
        }
    }

    private func lowerReplicationFactor() -> Bool {
        guard let topic = invariants.image.topicID(named: workloads[1].topic) else { return false }
        let victim = pick(brokers.filter { !$0.isController })
        invariants.goalsChanged()
        victim.kill()
        workloads[0].admin.configureCluster(
            BalancerRequests.Key.replicationFactors,
            BalancerRequests.text(ofReplicationFactors: [topic: 2]))
        cluster.time.advance(.seconds(4))
        victim.start()
        func isLowered() -> Bool {
            partitions.allSatisfy { $0.key.topicID != topic || $0.state.replicas.count == 2 }
        }
        guard
            expect(
                advance(failovers: 0, until: isLowered), "the replication factor was not lowered")
        else {
            return false
        }
        // The balancer may now refill a broker that has just lost its replicas.
        invariants.goalsChanged()
        return settle("the request was not deleted", failovers: 0) {
            invariants.requests.replicationFactors.isEmpty
        }
    }

    private func drainBroker() -> Bool {
        let drained = pick(brokers).id
        invariants.goalsChanged()
        workloads[0].admin.configureCluster(BalancerRequests.Key.drain, "\(drained.rawValue)")
        return settle("broker \(drained.rawValue) was not drained", failovers: 2) {
            partitions.allSatisfy { !$0.state.replicas.contains(drained) }
        }
    }
}

// MARK: - Waiting and observing

extension BalancerScenario {
    private var partitions: [(name: TopicPartition, key: PartitionKey, state: PartitionImage)] {
        var all: [(TopicPartition, PartitionKey, PartitionImage)] = []
        invariants.image.forEachPartition {
            all.append((TopicPartition($0.name, $1.partition), $1, $2))
        }
        return all
    }

    /// True if all brokers are registered, and the replica counts of the brokers in each rack differ by at most one.
    private var isEvenWithinRacks: Bool {
        let (replicas, registered) = (
            partitions.flatMap(\.state.replicas), invariants.image.allBrokers
        )
        return registered.count == brokers.count
            && registered.allSatisfy { a in
                registered.allSatisfy { b in
                    a.rack != b.rack
                        || replicas.count { $0 == a.id } <= replicas.count { $0 == b.id } + 1
                }
            }
    }

    /// Waits until `goal` holds and the cluster has been healthy and idle for `idlePeriod`.
    private func settle(_ otherwise: String, failovers: Int, until goal: () -> Bool) -> Bool {
        var idleSince: Instant?
        let isSettled = advance(failovers: failovers) {
            let isIdle = invariants.state.phase == .idle && cluster.checker.unhealthyReason == nil
            idleSince = isIdle ? idleSince ?? cluster.time.now : nil
            return idleSince.map { cluster.time.now - $0 >= Self.idlePeriod } == true && goal()
        }
        return expect(
            isSettled,
            "\(otherwise): \(invariants.state.phase), \(invariants.state.detail ?? "no detail")")
    }

    /// Deposes the active controller `failovers` times, each at a random time within `window`. Then advances time
    /// until `goal` holds. Returns false if it does not hold within `settleTimeout`.
    private func advance(failovers: Int, window: Duration = .seconds(4), until goal: () -> Bool)
        -> Bool
    {
        for _ in 0..<failovers {
            cluster.time.advance(
                .milliseconds(cluster.randomInt(1_000...Int(window.inMilliseconds))))
            guard let controller = cluster.controller else { continue }
            depose(controller)
        }
        let start = cluster.time.now
        while cluster.time.now - start < Self.settleTimeout, !cluster.time.isHalted {
            if goal() { return true }
            cluster.time.advance(.milliseconds(100))
        }
        return false
    }

    /// Kills, pauses or isolates the active controller. The last two leave it with moves that it cannot commit.
    private func depose(_ controller: SimulatedNode) {
        switch cluster.randomInt(0...2) {
        case 0: return restart(controller, after: .milliseconds(cluster.randomInt(100...1_000)))
        case 1: controller.pause()
        default: cluster.isolate(controller)
        }
        cluster.time.advance(.milliseconds(cluster.randomInt(1_500...3_000)))
        cluster.heal()
        if controller.isPaused { controller.resume() }
    }

    private func restart(_ node: SimulatedNode, after downtime: Duration) {
        node.kill()
        cluster.time.advance(downtime)
        node.start()
    }

    private func pick(_ nodes: [SimulatedNode]) -> SimulatedNode {
        nodes[cluster.randomInt(0...nodes.count - 1)]
    }

    private func expect(_ holds: Bool, _ otherwise: @autoclosure () -> String) -> Bool {
        guard !cluster.time.isHalted else {
            if cluster.time.hasExceededEventLimit {
                cluster.checker.report(.noBusyLoop, "the event limit was exceeded")
            }
            return false
        }
        if !holds { cluster.checker.report(.balancerMeetsItsGoals, otherwise()) }
        return holds
    }
}
