internal import Model

/// The general fault injection run for one seed. A cluster under load undergoes faults and admin operations, and must
/// recover completely after all faults are healed.
public final class FaultRun {
    /// The cluster size and duration of a run.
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
    static let recoveryMax = Duration.seconds(30)
    /// How long to wait before concluding that no replica can take over a leaderless partition.
    static let decisionMax = Duration.seconds(3)
    /// The time allowed for in-flight requests to complete after recovery.
    static let settlingMax = Duration.seconds(90)

    /// The maximum number of records that a producer sends at once. Bursts need a third as many requests as single
    /// records.
    static let burstMax = 5

    /// The event budget per virtual second, ten times the average of a busy run.
    static let eventsPerSecondMax = 50_000

    public let cluster: SimulatedCluster
    /// The topics with their clients. The first one has the strongest guarantees.
    public let workloads: [Workload]
    /// The workload whose topic has `retention.bytes=0`. Nil in most runs.
    private let leaflets: Workload?
    private let size: Size
    private let traits: WorldTraits
    private let nemesis: Nemesis
    private let chores: Chores
    /// The admin workload that changes the voter set. Nil in most runs.
    private let voterChores: VoterChores?
    private let probe: EpochProbe
    private let endProbe: EndProbe
    private let leaseProbe: LeaseProbe

    /// - Parameter records: Whether to record the timeline.
    public init(seed: UInt64, _ size: Size = Size(), records: Bool = true) {
        var random = PRNG(seed: ~seed)
        self.size = size
        var plan = Self.drawPlan(&random)
        let traits = WorldTraits(of: seed)
        self.traits = traits
        plan.settings += traits.settings
        plan.readsNearby = traits.readsNearby
        if traits.hasTwoDirectories {
            plan.directoryCount = 2
            // With dedicated controllers, the quorum can still fence brokers as they fail one after another.
            if plan.members.count == 3 {
                plan.members = ClusterPlan.separate(controllers: 3, brokers: 3).members
            }
        }
        if let count = size.nodeCount { plan.members = ClusterPlan.combined(count).members }
        let changesVoters = traits.changesVoters && plan.controllers.count >= 3
        if changesVoters { plan.keepsVotersInLog = true }
        let cluster = SimulatedCluster(seed: seed, plan)
        self.cluster = cluster
        cluster.timeline.isRecording = records
        cluster.time.eventsMax =
            Self.eventsPerSecondMax * Int(size.faultTime.components.seconds + 60)
        // Use small segments, so that logs roll, truncations cross segment boundaries and recovery is partial.
        var workloads = [
            Workload(
                on: cluster, topic: "orders", partitionCount: 3,
                settings: [
                    ("internal.segment.bytes", traits.segmentBytes),
                    ("index.interval.bytes", "512"),
                ], paddingBytes: traits.paddingBytes),
            Workload(
                on: cluster, topic: "events", partitionCount: 2,
                settings: traits.forgets ? [("internal.segment.bytes", traits.segmentBytes)] : [],
                paddingBytes: traits.paddingBytes),
            Workload(on: cluster, topic: "guesses", partitionCount: 1, isVolatile: true),
        ]
        if traits.compacts { workloads.append(Self.ledger(on: cluster, traits)) }
        let journal = traits.retains ? Self.journal(on: cluster) : nil
        if let journal { workloads.append(journal) }
        leaflets = traits.empties ? Self.leaflets(on: cluster) : nil
        if let leaflets { workloads.append(leaflets) }
        self.workloads = workloads
        nemesis = Nemesis(
            of: cluster, precious: workloads[..<2].flatMap(\.partitions),
            fragile: traits.forgets ? workloads[..<2].flatMap(\.partitions) : [], traits)
        chores = Chores(
            on: cluster, tunable: "guesses", guarded: Array(workloads[..<2]), trimmed: journal,
            moving: traits.reassigns ? workloads.flatMap(\.partitions) : [],
            movingWithin: traits.hasTwoDirectories ? workloads.flatMap(\.partitions) : [])
        chores.changesMinimumsUnheard = traits.troublesISRs
        // In half of the cases, a consumer reads the corrupt batch before the scrubber finds it.
        nemesis.whenBitFlips = { [cluster, workloads] place in
            guard cluster.draw(0...1) == 0 else { return }
            workloads.first { $0.topic == place.topic }?.readAgain()
        }
        voterChores = changesVoters ? VoterChores(on: cluster) : nil
        if let voterChores {
            // One voter may be removed, and a delayed request may remove a second one.
            cluster.checker.voters(plan.controllers.count - 2)
            nemesis.mayExchangeVoter = { voterChores.allVote }
            nemesis.whenLeaderIsCutOff = { voterChores.leaderCutOff($0) }
        }
        probe = EpochProbe(on: cluster.makeClient()) { [checker = cluster.checker] in
            checker.report(.epochsAreFenced, $0)
        }
        endProbe = EndProbe(on: cluster)
        leaseProbe = LeaseProbe(on: cluster, history: workloads[0].history)
        cluster.checker.whenBroken = { [time = cluster.time] in time.halt() }
    }

    /// Returns a workload whose topic is compacted continuously.
    private static func ledger(on cluster: SimulatedCluster, _ traits: WorldTraits) -> Workload {
        Workload(
            on: cluster, topic: "ledger", partitionCount: 2,
            settings: [
                ("cleanup.policy", "compact"),
                ("internal.segment.bytes", traits.compactedSegmentBytes),
                ("min.cleanable.dirty.ratio", "0.01"), ("index.interval.bytes", "512"),
            ], keyCount: 7)
    }

    /// Returns a workload whose topic has a small `retention.bytes`, so old segments are deleted continuously.
    private static func journal(on cluster: SimulatedCluster) -> Workload {
        let kept = 8_192
        cluster.checker.keeps(kept, of: "journal")
        return Workload(
            on: cluster, topic: "journal", partitionCount: 2,
            settings: [
                ("retention.bytes", "\(kept)"), ("internal.segment.bytes", "2048"),
                ("index.interval.bytes", "512"),
            ], losesOld: true)
    }

    /// Returns a workload whose topic has `retention.bytes=0`.
    private static func leaflets(on cluster: SimulatedCluster) -> Workload {
        cluster.checker.keeps(0, of: "leaflets")
        return Workload(
            on: cluster, topic: "leaflets", partitionCount: 2,
            settings: [("retention.bytes", "0")], losesOld: true)
    }

    /// Chooses a topology. Half of the seeds get three combined nodes, and the rest get more nodes or dedicated
    /// controllers.
    private static func drawPlan(_ random: inout PRNG) -> ClusterPlan {
        var plan: ClusterPlan =
            switch random.below(8) {
            case 0...3: .combined(3)
            case 4: .combined(4)
            case 5, 6: .combined(5)
            default: .separate(controllers: 3, brokers: 3)
            }
        plan.keepsVotersInLog = random.below(2) == 0
        // Create metadata snapshots and roll metadata segments within seconds instead of hours.
        plan.settings = [
            "metadata.log.max.record.bytes.between.snapshots=\(4_096 << random.below(4))",
            "internal.metadata.log.segment.bytes=16384", "metadata.max.retention.bytes=65536",
            // Make ISRs shrink and recovery points advance within the duration of a run.
            "replica.lag.time.max.ms=1500", "log.flush.offset.checkpoint.interval.ms=1000",
        ]
        return plan
    }

    deinit { cluster.end() }

    /// A one-line summary of the run.
    public var summary: String {
        let first = cluster.checker.violations.first.map { "FAILED \($0.rule)" }
        let acknowledged = workloads.reduce(0) { $0 + $1.history.acknowledgedCount }
        let sent = workloads.reduce(0) { $0 + $1.history.sentCount }
        return "\(first ?? "ok"), \(cluster.plan.description)\(traits.description), "
            + "\(cluster.time.eventCount) events in \(cluster.timeline.elapsed) s, "
            + "\(nemesis.faultCount) faults, \(cluster.checker.leaderCount) terms, "
            + "\(acknowledged)/\(sent) acknowledged, trace "
            + String(cluster.time.trace.hash, radix: 16)
    }

    // MARK: Running

    /// Runs the seed to completion or to the first violation.
    public func play() {
        if begin() {
            if traits.cutsOffLeader {
                CutOffLeaderCheck(of: workloads[0], on: cluster).run(
                    checksReads: !traits.readsNearby)
            }
            disturb()
            recover()
        }
        if cluster.time.hasSpun {
            cluster.checker.report(.ends, "the event limit was exceeded, which indicates a busy loop")
        }
    }

    private func begin() -> Bool {
        cluster.start()
        guard cluster.allServe(within: .seconds(10)) else {
            cluster.checker.report(.comesBack, "the nodes did not start serving in time")
            return false
        }
        for workload in workloads {
            guard workload.createTopic() else {
                cluster.checker.report(.comesBack, "topic \(workload.topic) could not be created")
                return false
            }
            let near = cluster.nodes.filter(\.role.isBroker)
            workload.startReading(
                in: traits.readsNearby
                    ? ClusterPlan.rack(of: near[cluster.draw(0...near.count - 1)].id) : "")
        }
        // A higher load would take longer without finding bugs sooner. See docs/testing.md.
        workloads[0].start(2, every: .milliseconds(90), burstMax: Self.burstMax, kind: .exact)
        workloads[1].start(1, every: .milliseconds(135), burstMax: Self.burstMax, kind: .repeating)
        workloads[1].start(1, every: .milliseconds(135), burstMax: Self.burstMax, kind: .quick)
        workloads[2].start(1, every: .milliseconds(180), burstMax: Self.burstMax, kind: .exact)
        workloads[2].start(1, every: .milliseconds(180), burstMax: Self.burstMax, kind: .blind)
        leaflets?.start(1, every: .milliseconds(900), kind: .exact)
        for workload in workloads[3...] where workload !== leaflets {
            workload.start(1, every: .milliseconds(90), burstMax: Self.burstMax, kind: .exact)
            workload.start(1, every: .milliseconds(180), burstMax: Self.burstMax, kind: .repeating)
            // These `acks=1` producers keep appending while the ISR is too small to commit.
            if workload.history.losesOld {
                workload.start(2, every: .milliseconds(90), burstMax: Self.burstMax, kind: .quick)
            }
        }
        return true
    }

    private func disturb() {
        let end = cluster.time.now + size.faultTime
        while cluster.time.now < end, !cluster.time.isHalted {
            cluster.time.pass(.milliseconds(cluster.draw(50...1_200)))
            if !chores.isPlaying, !nemesis.strikeBooks() { nemesis.strike() }
            chores.doOne()
            voterChores?.doOne()
            askLeader()
            for place in workloads[0].partitions { leaseProbe.ask(place) }
        }
        nemesis.end()
    }

    /// Probes the leader of a random partition with wrong leader epochs and requests its latest offset.
    private func askLeader() {
        let workload = workloads[cluster.draw(0...workloads.count - 1)]
        let number = Int32(cluster.draw(0...Int(workload.partitionCount) - 1))
        let place = TopicPartition(workload.topic, number)
        guard let leadership = cluster.checker.leadership(of: place) else { return }
        probe.ask(leadership)
        guard !workload.history.isVolatile else { return }
        endProbe.ask(leadership, acknowledged: workload.history.end(of: place))
    }

    private func recover() {
        var lastStart = Instant.zero
        let serves = cluster.time.pass(atMost: Self.recoveryMax) {
            // Restart nodes that a delayed fault has stopped. A node that cannot start logs its error on each attempt.
            if cluster.time.now >= lastStart + .milliseconds(500) {
                lastStart = cluster.time.now
                for node in cluster.nodes where !node.isRunning { node.start() }
            }
            return cluster.nodes.allSatisfy { $0.isServing }
        }
        guard expect(serves, "some nodes did not resume serving") else { return }
        let decisionTime = cluster.time.now + Self.decisionMax
        _ = cluster.time.pass(atMost: Self.recoveryMax) {
            cluster.checker.want == nil || cluster.time.now > decisionTime && isUndecided
        }
        let isWhole = cluster.checker.want == nil
        guard isWhole || !isUndecided else { return }
        guard expect(isWhole, cluster.checker.want ?? "") else { return }
        guard isRepaired() else { return }
        for workload in workloads { workload.stopSending() }
        let settles = cluster.time.pass(atMost: Self.settlingMax) {
            (voterChores?.finish() ?? true) && chores.isIdle && workloads.allSatisfy(\.isIdle)
        }
        guard expect(settles, "the producers or admin clients did not finish") else { return }
        for workload in workloads { workload.check() }
    }

    /// Advances time until all corrupt replicas are repaired. Returns false if that does not happen in time.
    private func isRepaired() -> Bool {
        guard traits.forgets else { return true }
        let places = workloads.flatMap(\.partitions)
        let end = cluster.time.now + Self.recoveryMax
        while let damage = cluster.checker.damage(of: places) {
            guard cluster.time.now < end, !cluster.time.isHalted else {
                if !cluster.time.isHalted { cluster.checker.report(.damageIsRepaired, damage) }
                return false
            }
            cluster.time.pass(.milliseconds(500))
        }
        return !cluster.time.isHalted
    }

    /// True if the node whose disk was replaced was the last ISR member of partitions with no other eligible replica.
    /// The controller then waits for an operator to choose a leader.
    private var isUndecided: Bool {
        nemesis.replaced.map { cluster.checker.lacksLeader(since: $0) } ?? false
    }

    private func expect(_ holds: Bool, _ otherwise: String) -> Bool {
        guard !cluster.time.isHalted else { return false }
        if !holds { cluster.checker.report(.comesBack, otherwise) }
        return holds
    }
}
