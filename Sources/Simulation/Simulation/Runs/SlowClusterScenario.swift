internal import InvariantChecking
internal import Model
internal import SimulatedIO

/// The slow cluster simulation for one seed. All disks or all links become slow, and then the active controller is
/// killed.
///
/// The liveness check runs while the slowdown lasts. Every partition must accept writes with `acks=all` and with
/// `acks=1`, the quorum must keep its leader, and the killed node must rejoin. Afterwards failover must be fast again.
public final class SlowClusterScenario {
    /// How long the quorum leader must stay the same, with no broker fenced, for the cluster to count as stable.
    static let stablePeriod = Duration.seconds(15)
    /// The time after the slowdown ends within which the timeouts must return to normal.
    static let timeoutRecoveryPeriod = Duration.seconds(10)
    /// How long the election of a controller may take with normal timeouts.
    static let fastElectionMax = Duration.seconds(3)

    public let cluster: SimulatedCluster
    private let slowness: SlowdownCondition
    private let workloads: [Workload]

    /// - Parameters:
    ///   - slowness: The slowdown to apply, or nil to derive it from the seed.
    ///   - recordsTimeline: Whether the timeline is kept.
    public init(seed: UInt64, _ slowness: SlowdownCondition? = nil, recordsTimeline: Bool = true) {
        self.slowness = slowness ?? .random(seed: seed)
        var plan: ClusterSpec =
            seed % 3 == 0 ? .separate(controllers: 3, brokers: 3) : .combined(3)
        plan.hasDynamicQuorum = seed % 5 < 2
        plan.hasControllerListenerLoop = true
        let cluster = SimulatedCluster(seed: seed, plan)
        self.cluster = cluster
        cluster.timeline.isRecording = recordsTimeline
        workloads = [
            Workload(on: cluster, topic: "orders", partitionCount: 3),
            Workload(on: cluster, topic: "events", partitionCount: 1),
        ]
        cluster.checker.onViolation = { [time = cluster.time] in time.halt() }
    }

    deinit { cluster.end() }

    /// A one-line summary of the simulation run.
    public var summary: String {
        let first = cluster.checker.violations.first.map { "FAILED \($0.rule)" }
        return "\(first ?? "ok"), \(cluster.plan.description), \(slowness.description), "
            + "\(cluster.time.eventCount) events in \(cluster.timeline.elapsed) s, "
            + "\(cluster.checker.leaderCount) terms, trace "
            + String(cluster.time.trace.hash, radix: 16)
    }

    /// Runs the simulation until it completes or an invariant is violated.
    public func execute() {
        cluster.start()
        guard expect(cluster.waitUntilAllServing(within: .seconds(10)), "the nodes did not start"),
            expect(workloads.allSatisfy { $0.createTopic() }, "the topics were not created")
        else { return }
        workloads[0].start(1, every: .milliseconds(300), kind: .idempotent)
        workloads[1].start(1, every: .milliseconds(600), kind: .acksOne)
        cluster.time.advance(.seconds(1))
        cluster.slowDown(slowness)
        cluster.time.advance(.seconds(3))
        guard isAvailable("at first"), let controller = cluster.controller else { return }
        controller.kill()
        guard isAvailable("after the controller was killed") else { return }
        controller.start()
        let hasRejoined = cluster.time.advance(atMost: slowness.recoveryTimeout * 2) {
            controller.isServing && cluster.checker.unhealthyReason == nil
        }
        guard expect(hasRejoined, "the killed node did not rejoin"), recovers() else { return }
        for workload in workloads {
            guard expect(workload.stop(), "the producers did not finish") else { return }
        }
        for workload in workloads { workload.check() }
    }

    /// Waits for a period in which the leadership does not change and all partitions accept writes.
    private func isAvailable(_ phase: String) -> Bool {
        let deadline = cluster.time.now + slowness.recoveryTimeout
        while cluster.time.now < deadline, !cluster.time.isHalted {
            let (terms, epochs, ends) = (cluster.checker.leaderCount, leaderEpochs, progress)
            let controller = cluster.controller
            let isDisturbed = cluster.time.advance(atMost: Self.stablePeriod) {
                cluster.checker.leaderCount != terms || cluster.controller !== controller
            }
            guard !isDisturbed, controller != nil, epochs == leaderEpochs else { continue }
            if zip(ends, progress).allSatisfy({ $0 < $1 }) { return true }
        }
        return expect(false, "no stable period with writes to all partitions \(phase)")
    }

    private var leaderEpochs: [LeaderEpoch?] {
        workloads.flatMap(\.partitions).map { cluster.checker.leadership(of: $0)?.epoch }
    }

    /// Per-partition counters that increase whenever records are acknowledged.
    private var progress: [Int64] {
        workloads[0].partitions.map { workloads[0].history.end(of: $0).rawValue }
            + [Int64(workloads[1].history.acknowledgedCount)]
    }

    /// Ends the slowdown and checks that a paused controller is replaced as quickly as in a healthy cluster.
    private func recovers() -> Bool {
        cluster.heal()
        for node in cluster.nodes { node.disk.recover() }
        cluster.time.advance(Self.timeoutRecoveryPeriod)
        guard let controller = cluster.controller else {
            return expect(false, "no controller was elected after the slowdown ended")
        }
        let terms = cluster.checker.leaderCount
        controller.pause()
        let isReplaced = cluster.time.advance(atMost: Self.fastElectionMax) {
            cluster.checker.leaderCount > terms
        }
        controller.resume()
        return expect(isReplaced, "failover was still slow after the slowdown ended")
    }

    private func expect(_ holds: Bool, _ otherwise: String) -> Bool {
        guard !cluster.time.isHalted else { return false }
        if !holds { cluster.checker.report(.slowClusterIsAvailable, otherwise) }
        return holds
    }
}
