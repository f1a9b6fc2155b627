internal import Metadata
internal import Model
internal import SimulatedIO

/// The simulation of operator mistakes for one seed: a node's disk returns to an earlier state, a disk is cloned, a
/// second broker starts with the ID of a running broker, and a topic is deleted (decisions 0138, 0139 and 0155).
///
/// Only one broker is restored at a time, and `min.insync.replicas` is 2, so an intact copy of every acknowledged
/// record always exists. The intact brokers return before `election.log.comparison.timeout.ms` has passed.
final class RestoredDiskScenario {
    /// How long the cluster may take to become fully replicated after all brokers have started. This is shorter than
    /// the timeout of a log comparison, so an election that waits needlessly is a violation.
    private static let recoveryTimeout = Duration.seconds(15)

    let cluster: SimulatedCluster
    private let workload: Workload
    private var episodes: [String] = []
    /// The workloads of the deleted topics, which must outlive their clients' pending requests.
    private var archives: [Workload] = []
    private var committedImage = MetadataImage()

    private var brokers: [SimulatedNode] { cluster.nodes.filter(\.role.isBroker) }
    private var controllers: [SimulatedNode] { cluster.nodes.filter(\.role.isController) }

    init(seed: UInt64, recordsTimeline: Bool) {
        var plan = ClusterSpec.separate(controllers: seed % 2 == 0 ? 3 : 1, brokers: 3)
        plan.hasDynamicQuorum = seed % 5 < 2
        plan.hasControllerListenerLoop = true
        plan.directoryCount = seed % 7 == 0 ? 2 : 1
        // An idle producer would otherwise create a deleted topic again, and the undeletion would find its name taken.
        plan.settings.append("auto.create.topics.enable=false")
        cluster = SimulatedCluster(seed: seed, plan)
        workload = Workload(on: cluster)
        cluster.beginRun(recordsTimeline: recordsTimeline)
        cluster.checker.onMetadataCommitted { [unowned self] image in
            committedImage = image
            checkRegistrations(in: image)
        }
    }

    deinit { cluster.end() }

    var summary: String {
        "\(cluster.verdict), \(cluster.plan.description), \(episodes.joined(separator: " + ")), "
            + "\(cluster.time.eventCount) events in \(cluster.timeline.elapsed) s, trace "
            + String(cluster.time.trace.hash, radix: 16)
    }

    func execute() {
        cluster.runScenario(
            workload, faultTime: .seconds(12), faultIntervals: 100...500,
            begin: {
                workload.start(2, every: .milliseconds(40))
                workload.startReading()
            },
            injectFault: {
                guard !cluster.time.isHalted else { return }
                switch cluster.randomInt(0...7) {
                case 0, 1: startDuplicate()
                case 2: undeleteTopic()
                case 3 where controllers.count > 1: restoreController()
                default: restoreBroker()
                }
                awaitRecovery()
            },
            recover: {
                guard !cluster.time.isHalted else { return }
                expect(workload.stop(), "the producers did not finish")
                if !cluster.time.isHalted { workload.check() }
            })
    }

    // MARK: A restored disk

    /// Restores a broker from a snapshot while some or all other brokers are down, and starts that broker first.
    private func restoreBroker() {
        let restored = randomBroker()
        let snapshot = takeSnapshot(of: restored)
        wait(200...1_500)
        if isChosen(oneIn: 3) {
            // A restart changes leader epochs. If this is the restored broker, the snapshot's broker epoch is outdated.
            restart(randomBroker())
            awaitRecovery()
            wait(200...600)
        }
        let others = brokers.filter { $0 !== restored && !isChosen(oneIn: 5) }
        episodes.append("restore with \(others.count) down")
        for broker in shuffled(others + [restored]) {
            stop(broker)
            wait(isChosen(oneIn: 2) ? 0...5 : 0...800)
        }
        restored.restoreDisk(from: snapshot)
        restored.start()
        wait(0...4_000)
        if isChosen(oneIn: 4) { restartController() }
        if isChosen(oneIn: 4) { restart(restored) }
        for broker in shuffled(others) {
            wait(0...1_500)
            broker.start()
        }
    }

    /// Takes a snapshot of a running broker, or of a broker that is stopped cleanly for that purpose.
    private func takeSnapshot(of broker: SimulatedNode) -> SimulatedDisk {
        guard isChosen(oneIn: 5) else { return broker.disk.snapshot() }
        shutDown(broker)
        let snapshot = broker.disk.snapshot()
        broker.start()
        awaitRecovery()
        return snapshot
    }

    /// Restores one of three controllers from a snapshot. The intact controllers have a leader before it starts,
    /// because Raft cannot tolerate a voter that forgets records while only one other voter has them.
    private func restoreController() {
        episodes.append("controller restore")
        let restored = controllers[cluster.randomInt(0...controllers.count - 1)]
        let snapshot = restored.disk.snapshot()
        wait(200...1_500)
        if isChosen(oneIn: 2) { restartController() }
        if isChosen(oneIn: 2) { restart(randomBroker()) }
        awaitRecovery()
        restored.restoreDisk(from: snapshot)
        wait(3_000...4_000)
        restored.start()
        wait(1_000...2_000)
        // The quorum now depends on the restored controller, which may also become its leader.
        restartController()
    }

    // MARK: A deleted topic

    /// Deletes the first records of a new topic and then the whole topic, and undeletes the topic while nodes restart.
    /// Exactly the acknowledged records that DeleteRecords did not remove must return.
    private func undeleteTopic() {
        episodes.append("undelete")
        let archive = Workload(
            on: cluster, topic: "archive-\(archives.count)", partitionCount: 2,
            allowsRetention: true)
        archives.append(archive)
        expect(archive.createTopic(), "\(archive.topic) was not created")
        archive.start(1, every: .milliseconds(20))
        wait(500...1_000)
        expect(archive.stop(), "the producer of \(archive.topic) did not finish")
        guard let id = committedImage.topicID(named: archive.topic) else { return }
        let start = deleteFirstRecords(of: archive)
        if isChosen(oneIn: 2) { restartAllBrokers() }
        archive.admin.deleteTopic(archive.topic)
        expect(
            cluster.time.advance(atMost: Self.recoveryTimeout) { archive.admin.isIdle },
            "the deletion did not finish")
        wait(0...1_500)
        if isChosen(oneIn: 2) { restartAllBrokers() }
        // The first attempt meets faults, so it may fail.
        for attempt in 0..<4 where committedImage.topic(id) == nil && !cluster.time.isHalted {
            archive.admin.undeleteTopic(id)
            wait(0...300)
            if attempt == 0 {
                if isChosen(oneIn: 3) { restartController() } else { restart(randomBroker()) }
            }
            awaitRecovery()
            _ = cluster.time.advance(atMost: .seconds(3)) { committedImage.topic(id) != nil }
        }
        expect(committedImage.topic(id) != nil, "\(archive.topic) was not undeleted")
        awaitRecovery()
        guard !cluster.time.isHalted else { return }
        let records = archive.check()
        for (partition, expected) in zip(archive.partitions, [start, .zero]) {
            guard let expected, archive.history.end(of: partition) > expected else { continue }
            let first = records[partition]?.first?.offset ?? .none
            guard first != expected, !cluster.time.isHalted else { continue }
            cluster.checker.report(
                first < expected && first != .none ? .onlyWhatWasSent : .acknowledgedIsKept,
                "\(partition) starts at offset \(first.rawValue) instead of \(expected.rawValue)")
        }
    }

    /// Deletes half of the first partition's records. Returns the new log start offset, or nil if it is uncertain.
    private func deleteFirstRecords(of archive: Workload) -> Offset? {
        let partition = archive.partitions[0]
        guard let leader = cluster.checker.leadership(of: partition)?.node else { return .zero }
        let offset = Offset(cluster.checker.committedEnd(of: partition).rawValue / 2)
        var isDeleted = false
        cluster.checker.allowDeletion(partition, upTo: offset)
        archive.admin.deleteRecords(of: partition, upTo: offset, on: leader) { isDeleted = true }
        _ = cluster.time.advance(atMost: Self.recoveryTimeout) { archive.admin.isIdle }
        return isDeleted ? offset : nil
    }

    private func restartAllBrokers() {
        for broker in brokers {
            if isChosen(oneIn: 2) { broker.kill() } else { broker.losePower() }
        }
        wait(0...500)
        for broker in brokers { broker.start() }
        awaitRecovery()
    }

    // MARK: A duplicate broker ID

    /// Starts a second broker with the ID of a running broker, and gives it opportunities to take the ID over.
    private func startDuplicate() {
        let original = randomBroker()
        let isClone = isChosen(oneIn: 2)
        episodes.append(isClone ? "clone" : "duplicate")
        let duplicate = cluster.addDuplicate(of: original, isClone: isClone)
        // The duplicate may start while the original is paused, or while a new controller knows neither process.
        let isPaused = isChosen(oneIn: 3)
        if isPaused { original.pause() }
        if isChosen(oneIn: 3) { restartController() }
        duplicate.start()
        if isPaused { wait(2_500...5_000) }
        original.resume()
        awaitRecovery()
        wait(1_500...2_500)
        switch cluster.randomInt(0...2) {
        case 0:
            original.pause()
            wait(2_500...10_000)
            original.resume()
        case 1: restartController()
        default: restart(original)
        }
        awaitRecovery()
        duplicate.kill()
    }

    private func checkRegistrations(in image: MetadataImage) {
        for broker in image.allBrokers {
            guard let host = broker.endpoints.first?.host, host != NodeLayout.host(of: broker.id)
            else { continue }
            cluster.checker.report(
                .brokersKeepTheirIDs,
                "the duplicate on \(host) registered as broker \(broker.id.rawValue)")
        }
    }

    // MARK: Steps

    /// Stops a broker by kill -9, by a power loss or by a controlled shutdown.
    private func stop(_ broker: SimulatedNode) {
        switch cluster.randomInt(0...2) {
        case 0: broker.kill()
        case 1: broker.losePower()
        default: shutDown(broker)
        }
    }

    private func shutDown(_ broker: SimulatedNode) {
        broker.shutDown()
        let hasExited = cluster.time.advance(atMost: Self.recoveryTimeout) { !broker.isRunning }
        expect(hasExited, "node \(broker.id.rawValue) did not complete its controlled shutdown")
    }

    private func restart(_ broker: SimulatedNode) {
        stop(broker)
        wait(0...1_000)
        broker.start()
    }

    private func restartController() {
        guard let controller = cluster.controller else { return }
        controller.kill()
        wait(0...500)
        controller.start()
    }

    /// Waits until all brokers serve and all replicas are in sync.
    private func awaitRecovery() {
        let isHealthy = { [cluster] in
            cluster.nodes.allSatisfy(\.isServing) && cluster.checker.unhealthyReason == nil
        }
        cluster.time.advance(.milliseconds(500))
        let hasRecovered = cluster.time.advance(atMost: Self.recoveryTimeout) { isHealthy() }
        expect(hasRecovered, cluster.checker.unhealthyReason ?? "a node does not serve")
    }

    private func expect(_ holds: Bool, _ otherwise: String) {
        if !holds, !cluster.time.isHalted { cluster.checker.report(.clusterRecovers, otherwise) }
    }

    private func wait(_ milliseconds: ClosedRange<Int>) {
        cluster.time.advance(.milliseconds(cluster.randomInt(milliseconds)))
    }

    private func isChosen(oneIn count: Int) -> Bool { cluster.randomInt(1...count) == 1 }

    private func randomBroker() -> SimulatedNode {
        brokers[cluster.randomInt(0...brokers.count - 1)]
    }

    private func shuffled(_ nodes: [SimulatedNode]) -> [SimulatedNode] {
        var left = nodes
        return nodes.map { _ in left.remove(at: cluster.randomInt(0...left.count - 1)) }
    }
}
