internal import InvariantChecking
internal import Model
internal import SimulatedIO

/// The general fault injection simulation for one seed. A cluster under load undergoes faults and admin operations, and
/// must recover completely after all faults are healed.
public final class FaultInjectionScenario {
    /// The cluster size and duration of a fault injection simulation.
    public struct Size: Equatable, Sendable {
        /// The number of combined nodes, or nil to let the seed choose the topology.
        public var nodeCount: Int?
        /// The duration of the fault injection phase.
        public var faultTime: Duration

        public init(nodeCount: Int? = nil, faultTime: Duration = .seconds(15)) {
            self.nodeCount = nodeCount
            self.faultTime = faultTime
        }
    }

    /// The time after the last fault within which all nodes must serve clients.
    static let recoveryTimeout = Duration.seconds(30)
    /// How long to wait before concluding that no replica can take over a leaderless partition.
    static let leaderlessWaitMax = Duration.seconds(3)
    /// The time allowed for in-flight requests to complete after recovery.
    static let convergenceTimeout = Duration.seconds(90)

    /// The maximum number of records that a producer sends at once. Bursts need a third as many requests as single
    /// records.
    static let burstMax = 5

    /// The maximum number of simulation events per virtual second. It is ten times the average of a busy simulation.
    static let eventsPerSecondMax = 50_000

    public let cluster: SimulatedCluster
    /// The workloads, each a topic with its producers and consumers. The first has the strongest delivery guarantees.
    public let workloads: [Workload]
    /// The workload whose topic has `retention.bytes=0`. Nil in most runs.
    private let zeroRetentionWorkload: Workload?
    private let size: Size
    private let features: FaultInjectionFeatures
    private let faultInjector: FaultInjector
    private let adminWorkload: AdminWorkload
    /// The admin workload that changes the voter set. Nil in most runs.
    private let voterChangeWorkload: VoterChangeWorkload?
    private let probe: LeaderEpochProbe
    private let latestOffsetProbe: LatestOffsetProbe
    private let staleLeaderProbe: StaleLeaderProbe

    /// Creates a simulation run that has not started yet.
    ///
    /// - Parameter recordsTimeline: Whether to record the timeline.
    public init(seed: UInt64, _ size: Size = Size(), recordsTimeline: Bool = true) {
        var random = PRNG(seed: ~seed)
        self.size = size
        var plan = Self.randomClusterSpec(&random)
        let features = FaultInjectionFeatures(of: seed)
        self.features = features
        plan.settings += features.settings
        plan.fetchesFromFollowers = features.fetchesFromFollowers
        if features.hasTwoDirectories {
            plan.directoryCount = 2
            // With dedicated controllers, the quorum can still fence brokers as they fail one after another.
            if plan.members.count == 3 {
                plan.members = ClusterSpec.separate(controllers: 3, brokers: 3).members
            }
        }
        if let count = size.nodeCount { plan.members = ClusterSpec.combined(count).members }
        let changesVoters = features.changesVoters && plan.controllers.count >= 3
        if changesVoters { plan.hasDynamicQuorum = true }
        plan.variesThreadCounts = true
        plan.diskBytes = ClusterSpec.diskBytes(for: seed)
        let cluster = SimulatedCluster(seed: seed, plan)
        self.cluster = cluster
        cluster.timeline.isRecording = recordsTimeline
        cluster.time.eventsMax =
            Self.eventsPerSecondMax * Int(size.faultTime.components.seconds + 60)
        var workloads = Self.baseWorkloads(on: cluster, features)
        if features.compacts { workloads.append(Self.compactedWorkload(on: cluster, features)) }
        let retentionWorkload = features.hasRetention ? Self.retentionWorkload(on: cluster) : nil
        if let retentionWorkload { workloads.append(retentionWorkload) }
        zeroRetentionWorkload =
            features.hasZeroRetention ? Self.zeroRetentionWorkload(on: cluster) : nil
        if let zeroRetentionWorkload { workloads.append(zeroRetentionWorkload) }
        self.workloads = workloads
        faultInjector = FaultInjector(
            of: cluster, durablePartitions: workloads[..<2].flatMap(\.partitions),
            corruptiblePartitions: features.flipsBits ? workloads[..<2].flatMap(\.partitions) : [],
            faults: features.faults)
        adminWorkload = AdminWorkload(
            on: cluster, tunable: "guesses", guarded: Array(workloads[..<2]),
            trimmed: retentionWorkload,
            moving: features.reassigns ? workloads.flatMap(\.partitions) : [],
            movingBetweenDirectories: features.hasTwoDirectories
                ? workloads.flatMap(\.partitions) : [])
        adminWorkload.lowersMinISRWhileLeaderPaused = features.targetsISRChanges
        // In half of the cases, a consumer reads the corrupt batch before the scrubber finds it.
        faultInjector.onBitFlip = { [cluster, workloads] topicPartition in
            guard cluster.randomInt(0...1) == 0 else { return }
            workloads.first { $0.topic == topicPartition.topic }?.readAgain()
        }
        voterChangeWorkload = changesVoters ? VoterChangeWorkload(on: cluster) : nil
        faultInjector.coordinate(with: voterChangeWorkload)
        probe = LeaderEpochProbe(on: cluster.makeClient()) { [checker = cluster.checker] in
            checker.report(.epochsAreFenced, $0)
        }
        latestOffsetProbe = LatestOffsetProbe(on: cluster)
        staleLeaderProbe = StaleLeaderProbe(on: cluster, history: workloads[0].history)
        cluster.checker.onViolation = { [time = cluster.time] in time.halt() }
    }

    /// Returns the workloads that every fault injection simulation includes.
    private static func baseWorkloads(
        on cluster: SimulatedCluster, _ features: FaultInjectionFeatures
    ) -> [Workload] {
        // Use small segments, so that logs roll, truncations cross segment boundaries and recovery is partial.
        [
            Workload(
                on: cluster, topic: "orders", partitionCount: 3,
                settings: [
                    ("internal.segment.bytes", features.segmentBytes),
                    ("index.interval.bytes", "512"),
                ], paddingBytes: features.paddingBytes),
            Workload(
                on: cluster, topic: "events", partitionCount: 2,
                settings: features.flipsBits
                    ? [("internal.segment.bytes", features.segmentBytes)] : [],
                paddingBytes: features.paddingBytes),
            Workload(on: cluster, topic: "guesses", partitionCount: 1, isVolatile: true),
        ]
    }

    /// Returns a workload whose topic is compacted continuously.
    private static func compactedWorkload(
        on cluster: SimulatedCluster, _ features: FaultInjectionFeatures
    ) -> Workload {
        Workload(
            on: cluster, topic: "ledger", partitionCount: 2,
            settings: [
                ("cleanup.policy", "compact"),
                ("internal.segment.bytes", features.compactedSegmentBytes),
                ("min.cleanable.dirty.ratio", "0.01"), ("index.interval.bytes", "512"),
            ], keyCount: 7)
    }

    /// Returns a workload whose topic has a small `retention.bytes`, so old segments are deleted continuously.
    private static func retentionWorkload(on cluster: SimulatedCluster) -> Workload {
        let kept = 8_192
        cluster.checker.setRetentionBytes(kept, of: "journal")
        return Workload(
            on: cluster, topic: "journal", partitionCount: 2,
            settings: [
                ("retention.bytes", "\(kept)"), ("internal.segment.bytes", "2048"),
                ("index.interval.bytes", "512"),
            ], allowsRetention: true)
    }

    /// Returns a workload whose topic has `retention.bytes=0`.
    private static func zeroRetentionWorkload(on cluster: SimulatedCluster) -> Workload {
        cluster.checker.setRetentionBytes(0, of: "leaflets")
        return Workload(
            on: cluster, topic: "leaflets", partitionCount: 2,
            settings: [("retention.bytes", "0")], allowsRetention: true)
    }

    /// Chooses a topology. Half of the seeds get three combined nodes, and the rest get more nodes or dedicated
    /// controllers.
    private static func randomClusterSpec(_ random: inout PRNG) -> ClusterSpec {
        var plan: ClusterSpec =
            switch random.nextInt(8) {
            case 0...3: .combined(3)
            case 4: .combined(4)
            case 5, 6: .combined(5)
            default: .separate(controllers: 3, brokers: 3)
            }
        plan.hasDynamicQuorum = random.nextInt(2) == 0
        // Create metadata snapshots and roll metadata segments within seconds instead of hours.
        plan.settings = [
            "metadata.log.max.record.bytes.between.snapshots=\(4_096 << random.nextInt(4))",
            "internal.metadata.log.segment.bytes=16384", "metadata.max.retention.bytes=65536",
            // Make ISRs shrink and recovery points advance within the duration of a run.
            "replica.lag.time.max.ms=1500", "log.flush.offset.checkpoint.interval.ms=1000",
        ]
        return plan
    }

    deinit { cluster.end() }

    /// A one-line summary of the simulation run.
    public var summary: String {
        let first = cluster.checker.violations.first.map { "FAILED \($0.rule)" }
        let acknowledged = workloads.reduce(0) { $0 + $1.history.acknowledgedCount }
        let sent = workloads.reduce(0) { $0 + $1.history.sentCount }
        return "\(first ?? "ok"), \(cluster.plan.description)\(features.description), "
            + "\(cluster.time.eventCount) events in \(cluster.timeline.elapsed) s, "
            + "\(faultInjector.faultCount) faults, \(cluster.checker.leaderCount) terms, "
            + "\(acknowledged)/\(sent) acknowledged, trace "
            + String(cluster.time.trace.hash, radix: 16)
    }

    // MARK: Running

    /// Runs the simulation until it completes or an invariant is violated.
    public func execute() {
        if begin() {
            if features.isolatesLeader {
                IsolatedLeaderCheck(of: workloads[0], on: cluster).run(
                    checksReads: !features.fetchesFromFollowers)
            }
            let oracle = HealthOracle(watching: Array(workloads[..<2]), on: cluster)
            injectFaults()
            recover(oracle)
        }
        if cluster.time.hasExceededEventLimit {
            cluster.checker.report(
                .noBusyLoop, "the event limit was exceeded, which indicates a busy loop")
        }
    }

    private func begin() -> Bool {
        cluster.start()
        guard cluster.waitUntilAllServing(within: .seconds(10)) else {
            cluster.checker.report(.clusterRecovers, "the nodes did not start serving in time")
            return false
        }
        for workload in workloads {
            guard workload.createTopic() else {
                cluster.checker.report(
                    .clusterRecovers, "topic \(workload.topic) could not be created")
                return false
            }
            let near = cluster.nodes.filter(\.role.isBroker)
            workload.startReading(
                in: features.fetchesFromFollowers
                    ? ClusterSpec.rack(of: near[cluster.randomInt(0...near.count - 1)].id) : "")
        }
        // A higher load would take longer without finding bugs sooner. See docs/testing.md.
        workloads[0].start(2, every: .milliseconds(90), burstMax: Self.burstMax, kind: .idempotent)
        workloads[1].start(
            1, every: .milliseconds(135), burstMax: Self.burstMax, kind: .atLeastOnce)
        workloads[1].start(1, every: .milliseconds(135), burstMax: Self.burstMax, kind: .acksOne)
        workloads[2].start(1, every: .milliseconds(180), burstMax: Self.burstMax, kind: .idempotent)
        workloads[2].start(1, every: .milliseconds(180), burstMax: Self.burstMax, kind: .acksZero)
        zeroRetentionWorkload?.start(1, every: .milliseconds(900), kind: .idempotent)
        for workload in workloads[3...] where workload !== zeroRetentionWorkload {
            workload.start(1, every: .milliseconds(90), burstMax: Self.burstMax, kind: .idempotent)
            workload.start(
                1, every: .milliseconds(180), burstMax: Self.burstMax, kind: .atLeastOnce)
            // These `acks=1` producers keep appending while the ISR is too small to commit.
            if workload.history.allowsRetention {
                workload.start(2, every: .milliseconds(90), burstMax: Self.burstMax, kind: .acksOne)
            }
        }
        return true
    }

    private func injectFaults() {
        let end = cluster.time.now + size.faultTime
        while cluster.time.now < end, !cluster.time.isHalted {
            cluster.time.advance(.milliseconds(cluster.randomInt(50...1_200)))
            if !adminWorkload.isScenarioRunning, !faultInjector.injectCheckpointFault() {
                faultInjector.injectFault()
            }
            adminWorkload.performRandomOperation()
            voterChangeWorkload?.performRandomOperation()
            probeLeader()
            for topicPartition in workloads[0].partitions {
                staleLeaderProbe.sendProbe(topicPartition)
            }
        }
        faultInjector.end()
    }

    /// Probes the leader of a random partition with wrong leader epochs and requests its latest offset.
    private func probeLeader() {
        let workload = workloads[cluster.randomInt(0...workloads.count - 1)]
        let number = Int32(cluster.randomInt(0...Int(workload.partitionCount) - 1))
        let topicPartition = TopicPartition(workload.topic, number)
        guard let leadership = cluster.checker.leadership(of: topicPartition) else { return }
        probe.sendProbe(leadership)
        guard !workload.history.isVolatile else { return }
        latestOffsetProbe.sendProbe(
            leadership, acknowledged: workload.history.end(of: topicPartition))
    }

    private func recover(_ oracle: HealthOracle) {
        var lastStart = Instant.zero
        let serves = cluster.time.advance(atMost: Self.recoveryTimeout) {
            // Restart nodes that a delayed fault has stopped. A node that cannot start logs its error on each attempt.
            if cluster.time.now >= lastStart + .milliseconds(500) {
                lastStart = cluster.time.now
                for node in cluster.nodes where !node.isRunning { node.start() }
            }
            return cluster.nodes.allSatisfy { $0.isServing }
        }
        guard expect(serves, "some nodes did not resume serving") else { return }
        let decisionTime = cluster.time.now + Self.leaderlessWaitMax
        _ = cluster.time.advance(atMost: Self.recoveryTimeout) {
            cluster.checker.unhealthyReason == nil
                || cluster.time.now > decisionTime && faultInjector.needsUncleanElection
        }
        let isHealthy = cluster.checker.unhealthyReason == nil
        guard isHealthy || !faultInjector.needsUncleanElection else { return }
        guard expect(isHealthy, cluster.checker.unhealthyReason ?? "") else { return }
        guard isRepaired() else { return }
        for workload in workloads { workload.stopSending() }
        let settles = cluster.time.advance(atMost: Self.convergenceTimeout) {
            (voterChangeWorkload?.finish() ?? true) && adminWorkload.isIdle
                && workloads.allSatisfy(\.isIdle)
        }
        guard expect(settles, "the producers or admin clients did not finish") else { return }
        for workload in workloads { workload.check() }
        let durable = workloads.filter { !$0.history.isVolatile }.map(\.topic)
        oracle.checkRecovery { !durable.contains($0.topic) }
    }

    /// Advances time until all corrupt replicas are repaired. Returns false if that does not happen in time.
    private func isRepaired() -> Bool {
        guard features.flipsBits else { return true }
        let topicPartitions = workloads.flatMap(\.partitions)
        let end = cluster.time.now + Self.recoveryTimeout
        while let unrepairedCorruption = cluster.checker.unrepairedCorruption(of: topicPartitions) {
            guard cluster.time.now < end, !cluster.time.isHalted else {
                if !cluster.time.isHalted {
                    cluster.checker.report(.damageIsRepaired, unrepairedCorruption)
                }
                return false
            }
            cluster.time.advance(.milliseconds(500))
        }
        return !cluster.time.isHalted
    }

    private func expect(_ holds: Bool, _ otherwise: String) -> Bool {
        guard !cluster.time.isHalted else { return false }
        if !holds { cluster.checker.report(.clusterRecovers, otherwise) }
        return holds
    }
}
