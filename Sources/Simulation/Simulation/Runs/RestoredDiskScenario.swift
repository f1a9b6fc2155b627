internal import Metadata
internal import Model
internal import SimulatedIO

/// The simulation of operator mistakes for one seed: a broker's disk returns to an earlier state, a disk is cloned, and
/// a second broker starts with the ID of a running broker (decisions 0138 and 0139).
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

    private var brokers: [SimulatedNode] { cluster.nodes.filter(\.role.isBroker) }

    init(seed: UInt64, recordsTimeline: Bool) {
        var plan = ClusterSpec.separate(controllers: seed % 2 == 0 ? 3 : 1, brokers: 3)
        plan.hasDynamicQuorum = seed % 5 < 2
        plan.hasControllerListenerLoop = true
        plan.directoryCount = seed % 7 == 0 ? 2 : 1
        cluster = SimulatedCluster(seed: seed, plan)
        workload = Workload(on: cluster)
        cluster.beginRun(recordsTimeline: recordsTimeline)
        cluster.checker.onMetadataCommitted { [unowned self] in checkRegistrations(in: $0) }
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
                if isChosen(oneIn: 3) { startDuplicate() } else { restoreBroker() }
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
