internal import InvariantChecking
internal import LogStorage
internal import Model
internal import SimulatedIO

/// The default simulation, which combines the features and faults that its seed has chosen
/// (docs/design/build-and-tests.md).
///
/// The run starts one `SwarmPart` for each feature, and alternates between injecting and healing faults. It then heals
/// all faults, and lets each part verify its results. Finally, it makes each replica the leader in turn, and compares
/// the records that these leaders serve.
final class SwarmScenario {
    private static let stepCount = 18
    /// The number of extra simulation steps that an episode uses up. An episode is a scripted sequence of faults
    /// (`Fault.Timing.episode`). These steps count toward the run's limit of `stepCount` steps.
    private static let stepsPerEpisode = 4

    let cluster: SimulatedCluster
    let selection: SwarmSelection
    let parts: [any SwarmPart]
    private let injector: FaultInjector
    private let oracle: HealthOracle
    private var triedFaults: Set<Fault> = []

    init(seed: UInt64, _ preset: SwarmSelection.Preset = .all, recordsTimeline: Bool) {
        let selection = SwarmSelection(seed: seed, preset)
        let cluster = SimulatedCluster(seed: seed, ClusterSpec(for: selection, seed: seed))
        (self.selection, self.cluster) = (selection, cluster)
        cluster.beginRun(recordsTimeline: recordsTimeline)
        let records = RecordWorkloads(on: cluster, selection)
        let messages = records.messages
        injector = FaultInjector(
            of: cluster, durablePartitions: messages.partitions,
            corruptiblePartitions: messages.partitions, faults: Set(selection.faults))
        oracle = HealthOracle(watching: [messages], on: cluster)
        cluster.needsOperator = { [weak injector] in injector?.needsUncleanElection ?? false }
        injector.onBitFlip = { _ in if !cluster.isChosen(oneIn: 4) { messages.readAgain() } }
        // The consumer group is the first part, so that it learns of an episode before the episode runs.
        var parts: [any SwarmPart] =
            selection.has(.consumerGroups) ? [ConsumerGroupWorkload(on: cluster)] : []
        parts += [injector, records]
        if selection.has(.shareGroups) { parts.append(ShareGroupWorkload(on: cluster)) }
        if selection.has(.transactions) {
            parts.append(TransactionWorkload(on: cluster, selection))
        }
        if selection.has(.undelete) { parts.append(UndeleteWorkload(on: cluster, selection)) }
        if selection.has(.tiering) { parts.append(TieredStorageWorkload(on: cluster, selection)) }
        if selection.has(.mirrorSource) || selection.has(.mirrorDestination) {
            parts.append(
                MirrorWorkload(on: cluster, selection, workloads: parts.flatMap(\.workloads)))
        }
        let mirrored = parts.flatMap(\.mirroredTopics).flatMap(\.partitions)
        if selection.has(.uncleanElection),
            let elections = UncleanElections(on: cluster, selection, mirrored: mirrored)
        {
            parts.append(elections)
        }
        let partitions = parts.flatMap(\.workloads).flatMap(\.partitions) + mirrored
        let changes = ClusterChanges(
            on: cluster, selection, guarded: messages, partitions: partitions)
        injector.coordinate(with: changes.voters)
        injector.allPartitions = partitions
        parts += [changes, OperatorMistakes(on: cluster), oracle]
        if selection.has(.quorumRecovery) || selection.has(.outdatedQuorumRecovery) {
            let watched = records.workloads.filter { !$0.isCompacted }
            parts.append(QuorumRecoveries(on: cluster, watching: watched, voters: changes.voters))
        }
        if selection.has(.backup) { parts.append(BackupWorkload(on: cluster, selection)) }
        self.parts = parts
    }

    deinit { cluster.end() }

    var summary: String {
        let names = [selection.features.map(\.rawValue), selection.faults.map(\.rawValue)]
        return "\(cluster.verdict), \(cluster.plan.description), "
            + names.map { "[\($0.joined(separator: " "))], " }.joined()
            + "\(cluster.time.eventCount) events in \(cluster.timeline.elapsed) s, trace "
            + String(cluster.time.trace.hash, radix: 16)
    }

    var coverage: SwarmCoverage {
        SwarmCoverage(
            features: parts.flatMap(\.usedFeatures), faults: injector.injectedFaults,
            branches: Set(cluster.nodes.flatMap(\.recoveryBranches)))
    }

    /// Runs the simulation until it completes or an invariant is violated.
    func execute() {
        if begin(), injectFaults(), recover() { verify() }
        if cluster.time.hasExceededEventLimit {
            cluster.checker.report(
                .noBusyLoop, "the event limit was exceeded, which indicates a busy loop")
        }
    }

    private var isRunning: Bool { !cluster.time.isHalted }

    private func begin() -> Bool {
        cluster.start()
        guard cluster.waitUntilAllServing(within: .seconds(10)),
            parts.flatMap(\.workloads).allSatisfy({ $0.createTopic() })
        else {
            cluster.checker.report(.clusterRecovers, "the topics were not created in time")
            return false
        }
        for part in parts { part.start() }
        cluster.wait(300...1_200)
        return isRunning
    }

    // MARK: Faults

    /// Alternates randomly between injecting and healing faults for a fixed number of steps. Returns false if the run
    /// cannot continue.
    private func injectFaults() -> Bool {
        for fault in selection.faults where fault.timing == .first { inject(fault) }
        var faults = selection.faults.filter { $0.timing == .random || $0.timing == .episode }
        var steps = Self.stepCount
        while steps > 0, isRunning {
            steps -= 1
            if !injector.injectCheckpointFault() {
                if faults.isEmpty || cluster.isChosen(oneIn: 3) {
                    repair()
                } else if case let fault = cluster.pick(faults), fault.timing == .episode {
                    guard runEpisode(fault) else { return false }
                    steps -= Self.stepsPerEpisode
                    if cluster.isChosen(oneIn: 2) || fault != .restoredBroker {
                        faults.removeAll { $0 == fault }
                    }
                } else {
                    injectRandomFault(among: faults.filter { $0.timing == .random })
                }
            }
            for part in parts { part.performRandomOperation() }
            cluster.wait(100...900)
        }
        // If a broker is being kept down for a long time, end all other faults. The running replicas need time without
        // faults, so that compaction and retention can remove records while that broker is away.
        if injector.isBrokerAbsent { for part in parts { part.heal() } }
        cluster.waitUntil("the absence has ended") { !injector.isBrokerAbsent }
        return isRunning
    }

    /// Injects a random fault, and prefers the faults that the run has not tried yet. A run has few steps. Without that
    /// preference, a run would never inject about a third of the faults that its seed has selected.
    private func injectRandomFault(among faults: [Fault]) {
        let untried = faults.filter { !triedFaults.contains($0) }
        let fault = cluster.pick(untried.isEmpty || cluster.isChosen(oneIn: 4) ? faults : untried)
        triedFaults.insert(fault)
        inject(fault)
    }

    private func inject(_ fault: Fault) {
        // Offer the fault to every `SwarmPart`, because a fault can apply to several simulated features. For example,
        // tiered storage and the backup each have an object store that can fail.
        for part in parts where part.inject(fault) { injector.injectedFaults.insert(fault) }
    }

    private func repair() {
        if cluster.isChosen(oneIn: 2) {
            for part in parts { part.heal() }
        } else {
            for node in cluster.nodes {
                node.resume()
                node.start()
            }
        }
    }

    private func runEpisode(_ fault: Fault) -> Bool {
        guard healAndWait() else { return false }
        inject(fault)
        injector.resume()
        return isRunning
    }

    /// Ends all faults, and waits until the cluster is healthy. Returns false if the cluster does not recover.
    ///
    /// A cluster that does not recover fails the simulation run, with one exception. If a disk replacement has
    /// destroyed a partition's last in-sync replica, the cluster is expected to wait for an operator to choose a
    /// leader.
    private func healAndWait() -> Bool {
        injector.end()
        for part in parts { part.heal() }
        // A killed broker stays in the ISR until the controller fences it, so the cluster looks healthy at first.
        cluster.time.advance(.milliseconds(500))
        return cluster.waitUntilHealthy()
    }

    // MARK: Verification

    private func recover() -> Bool {
        for node in cluster.nodes { node.clock.set(aheadBy: .zero) }
        guard healAndWait() else { return false }
        for part in parts { part.stop() }
        let isDone = cluster.waitUntil("the clients have finished") {
            // Start any stopped nodes each time this condition is checked. An operation that was scheduled earlier may
            // stop a node during the wait.
            for node in cluster.nodes { node.start() }
            return parts.allSatisfy { $0.isDone() }
        }
        return isDone && cluster.waitUntilHealthy()
    }

    private func verify() {
        for part in parts where isRunning { part.verify() }
        guard cluster.waitUntilHealthy() else { return }
        let topics = parts.flatMap { $0.workloads + $0.mirroredTopics }
        LeaderRotation(cluster: cluster, workloads: topics.filter { !$0.hadOutdatedLeader }).check()
        let durable = topics.filter { !$0.history.isVolatile }
        // After these faults, brokers may remove committed records from their logs and keep them on disk (set them
        // aside). The health checks report such records until an operator intervenes.
        let setsRecordsAside = [Fault.uncleanElection, .quorumRecovery].contains(
            where: selection.has)
        oracle.checkRecovery { partition in
            setsRecordsAside || !durable.contains { $0.topic == partition.topic }
        }
        for part in parts where isRunning { part.finish() }
        for fault in selection.faults where fault.timing == .last {
            if cluster.waitUntilHealthy() { inject(fault) }
        }
    }
}

extension ClusterSpec {
    /// Creates the specification of the smallest cluster that supports the selected features and tolerates the selected
    /// faults.
    init(for selection: SwarmSelection, seed: UInt64) {
        var random = PRNG(seed: ~seed)
        let recoversQuorum =
            selection.has(.quorumRecovery) || selection.has(.outdatedQuorumRecovery)
        let changesVoters = recoversQuorum || selection.has(.voterChanges)
        let brokerCount =
            selection.has(.reassignment) || selection.has(.outdatedQuorumRecovery) ? 4 : 3
        // Some scripted fault sequences stop all brokers or roll back a broker's disk. If the brokers were also voters,
        // these faults would affect the metadata quorum too. Use dedicated controllers in a run with such a sequence.
        let isScripted = selection.faults.contains {
            $0.timing == .episode && $0 != .slowBroker
        }
        if isScripted || recoversQuorum || random.nextInt(2) == 0 {
            let hasThree =
                changesVoters || selection.has(.restoredController) || random.nextInt(3) == 0
            self = .separate(controllers: hasThree ? 3 : 1, brokers: brokerCount)
        } else {
            self = .combined(3, brokers: brokerCount - 3)
        }
        hasDynamicQuorum = changesVoters || controllers.count > 1 && random.nextInt(2) == 0
        hasControllerListenerLoop = true
        variesThreadCounts = true
        diskBytes = Self.diskBytes(for: seed)
        fetchesFromFollowers = selection.has(.followerFetching)
        if selection.has(.directoryMoves) || selection.has(.directoryFailure) { directoryCount = 2 }
        if selection.has(.tiering) {
            settings += TieredCluster.brokerSettings
            settings.append("follower.fetch.last.tiered.offset.enable=\(random.nextInt(4) == 0)")
        }
        let journalSizes = SimulatedCluster.journalSizes.filter {
            ($0 > 0) == selection.has(.journal)
        }
        settings.append("log.journal.bytes=\(journalSizes[random.nextInt(journalSizes.count)])")
        // These settings make everything that normally takes hours happen within seconds.
        settings += [
            "metadata.log.max.record.bytes.between.snapshots=\(4_096 << random.nextInt(4))",
            "internal.metadata.log.segment.bytes=16384", "metadata.max.retention.bytes=65536",
            "replica.lag.time.max.ms=1500", "log.flush.offset.checkpoint.interval.ms=550",
            "log.cleaner.backoff.ms=300", "log.cleaner.dedupe.buffer.size=4194304",
            "log.retention.check.interval.ms=300", "offsets.topic.num.partitions=2",
            "transaction.state.log.num.partitions=2",
            "transaction.abort.timed.out.transaction.cleanup.interval.ms=1000",
            // An idle producer would otherwise create a deleted topic again, which prevents its undeletion.
            "auto.create.topics.enable=false",
            "min.insync.replicas=\(selection.has(.minISROne) ? 1 : 2)",
        ]
        if selection.has(.segmentDamage) || selection.has(.batchHeaderDamage) {
            settings.append("log.scrub.interval.ms=2000")
        }
        if selection.has(.consumerGroups) {
            settings += ConsumerGroupWorkload.brokerSettings(
                offloadsAssignments: random.nextInt(2) == 0)
        }
        if selection.has(.shareGroups) { settings += ShareGroupWorkload.brokerSettings }
    }
}
