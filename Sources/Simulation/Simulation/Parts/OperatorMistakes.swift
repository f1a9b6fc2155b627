internal import InvariantChecking
internal import Metadata
internal import Model
internal import SimulatedIO

/// Injects operator mistakes into a randomized (swarm) simulation: a node's disk is rolled back to an earlier state, a
/// disk is cloned, or a second broker starts with the ID of a running broker (docs/design/replication.md and decision
/// 0138). The cluster must have dedicated controllers.
///
/// A rollback must not lose any acknowledged record. The simulation makes this possible in two ways:
///
/// - It rolls back only one broker at a time. Because `min.insync.replicas` is 2, another broker still has each
///   acknowledged record.
/// - It restarts the other brokers within `election.log.comparison.timeout.ms`. The controller waits that long to
///   compare the replicas' logs, so it can elect a replica that has all records.
final class OperatorMistakes: SwarmPart {
    /// The time within which the cluster must become fully replicated after all brokers have started.
    ///
    /// This limit is deliberately shorter than `election.log.comparison.timeout.ms`, which is how long the controller
    /// waits for unavailable replicas before an election. The simulation thus fails if the controller keeps waiting
    /// although all brokers are running.
    private static let recoveryTimeout = Duration.seconds(15)

    private let cluster: SimulatedCluster

    private var brokers: [SimulatedNode] { cluster.brokers }
    private var controllers: [SimulatedNode] { cluster.nodes.filter(\.role.isController) }

    init(on cluster: SimulatedCluster) {
        self.cluster = cluster
        cluster.checker.onMetadataCommitted { [weak self] in self?.checkRegistrations(in: $0) }
    }

    func inject(_ fault: Fault) -> Bool {
        let episodes: [Fault: () -> Void] = [
            .restoredBroker: restoreBroker, .restoredController: restoreController,
            .duplicateBroker: startDuplicate,
        ]
        guard let episode = episodes[fault] else { return false }
        episode()
        awaitRecovery()
        return true
    }

    // MARK: A restored disk

    /// Restores a broker from a snapshot while some or all other brokers are down, and starts that broker first.
    private func restoreBroker() {
        let restored = cluster.pick(brokers)
        let snapshot = takeSnapshot(of: restored)
        cluster.wait(200...1_500)
        if cluster.isChosen(oneIn: 3) {
            // Restart a random broker, so that the leader epochs in the disk snapshot become outdated. If the snapshot
            // was taken from this same broker, the broker epoch in the snapshot becomes outdated too.
            restart(cluster.pick(brokers))
            awaitRecovery()
            cluster.wait(200...600)
        }
        let others = brokers.filter { $0 !== restored && !cluster.isChosen(oneIn: 5) }
        for broker in cluster.shuffled(others + [restored]) {
            stop(broker)
            cluster.wait(cluster.isChosen(oneIn: 2) ? 0...5 : 0...800)
        }
        restored.restoreDisk(from: snapshot)
        restored.start()
        cluster.wait(0...4_000)
        if cluster.isChosen(oneIn: 4) { restartController() }
        if cluster.isChosen(oneIn: 4) { restart(restored) }
        for broker in cluster.shuffled(others) {
            cluster.wait(0...1_500)
            broker.start()
        }
    }

    /// Takes a snapshot of a running broker, or of a broker that is stopped cleanly for that purpose.
    private func takeSnapshot(of broker: SimulatedNode) -> SimulatedDisk {
        guard cluster.isChosen(oneIn: 5) else { return broker.disk.snapshot() }
        shutDown(broker)
        let snapshot = broker.disk.snapshot()
        broker.start()
        awaitRecovery()
        return snapshot
    }

    /// Restores one of three controllers from an old disk snapshot, so that the controller loses its newest records.
    ///
    /// The restored controller stays down until the two intact controllers have had time to elect a leader. Otherwise,
    /// the restored controller could vote for a candidate that also lacks these records, and committed records would be
    /// lost.
    private func restoreController() {
        let restored = controllers[cluster.randomInt(0...controllers.count - 1)]
        let snapshot = restored.disk.snapshot()
        cluster.wait(200...1_500)
        if cluster.isChosen(oneIn: 2) { restartController() }
        if cluster.isChosen(oneIn: 2) { restart(cluster.pick(brokers)) }
        awaitRecovery()
        restored.restoreDisk(from: snapshot)
        cluster.wait(3_000...4_000)
        restored.start()
        cluster.wait(1_000...2_000)
        // The quorum now depends on the restored controller, which may also become its leader.
        restartController()
    }

    // MARK: A duplicate broker ID

    /// Starts a second broker with the ID of a running broker, and gives it opportunities to take the ID over.
    private func startDuplicate() {
        let original = cluster.pick(brokers)
        let isClone = cluster.isChosen(oneIn: 2)
        let duplicate = cluster.addDuplicate(of: original, isClone: isClone)
        // The duplicate may start while the original is paused, or while a new controller knows neither process.
        let isPaused = cluster.isChosen(oneIn: 3)
        if isPaused { original.pause() }
        if cluster.isChosen(oneIn: 3) { restartController() }
        duplicate.start()
        if isPaused { cluster.wait(2_500...5_000) }
        original.resume()
        awaitRecovery()
        cluster.wait(1_500...2_500)
        switch cluster.randomInt(0...2) {
        case 0:
            original.pause()
            cluster.wait(2_500...10_000)
            original.resume()
        case 1: restartController()
        default: restart(original)
        }
        // Allow extra time for the recovery, because this method may have paused the broker `original` twice. After
        // such pauses, a partition leader can classify the broker as slow, and keep it out of the ISR for 20 seconds or
        // more.
        awaitRecovery(within: .seconds(90))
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
        cluster.wait(0...1_000)
        broker.start()
    }

    private func restartController() {
        guard let controller = cluster.controller else { return }
        controller.kill()
        cluster.wait(0...500)
        controller.start()
    }

    /// Waits until all brokers serve and all replicas are in sync.
    private func awaitRecovery(within timeout: Duration = recoveryTimeout) {
        cluster.time.advance(.milliseconds(500))
        let hasRecovered = cluster.time.advance(atMost: timeout) { cluster.isHealthy }
        expect(hasRecovered, cluster.checker.unhealthyReason ?? "a node does not serve")
    }

    private func expect(_ holds: Bool, _ otherwise: String) {
        if !holds, !cluster.time.isHalted { cluster.checker.report(.clusterRecovers, otherwise) }
    }
}
