internal import InvariantChecking
internal import Model
internal import SimulatedIO

/// Makes the fault injector take part in a randomized (swarm) simulation, in which it injects faults into nodes, disks
/// and network links.
extension FaultInjector: SwarmPart {
    func heal() { healAllFaults() }

    func inject(_ fault: Fault) -> Bool {
        if let hasEffect = injectIntoFile(fault) { return hasEffect }
        let node = cluster.pick(cluster.nodes)
        if let hasEffect = injectIntoDisk(fault, of: node) { return hasEffect }
        if injectIntoNetwork(fault, around: node) { return true }
        if fault == .longAbsence { return beginAbsence(of: cluster.pick(cluster.brokers)) }
        if fault == .rollingOutage { return beginRollingOutage() }
        guard node.isRunning, !node.isPaused else { return false }
        let actions: [Fault: () -> Void] = [
            .kill: node.kill, .pause: node.pause,
            .controllerKill: { [self] in cluster.controller?.kill() },
            .shutdown: { [self] in shutDown(node) },
            .powerLoss: { [self] in losePower(node) },
            .powerLossDuringWrite: { [self] in losePowerDuringWrite(node) },
            .clusterPowerLoss: { [self] in for node in cluster.nodes { losePower(node) } },
            .clockJump: { [self] in jumpClock(of: node) }, .electionStorm: beginElectionStorm,
            .lastReplicaFailure: shrinkISRToOneReplica, .slowBroker: slowDownBroker,
            .metadataLoopStall: { [self] in
                node.stallMetadataLoop(for: .milliseconds(cluster.randomInt(100...3_000)))
            },
        ]
        return actions[fault]?() != nil
    }

    /// Injects a disk fault into `node`. Returns whether the fault has taken effect, or nil if `fault` is not a disk
    /// fault.
    private func injectIntoDisk(_ fault: Fault, of node: SimulatedNode) -> Bool? {
        if Self.diskFaults.contains(fault) { return injectDiskFault(fault, of: node) }
        if fault == .diskReplacement {
            guard replaced == nil else { return false }
            replaceDisk(of: node)
            return replaced != nil
        }
        if fault == .segmentDamage || fault == .batchHeaderDamage {
            return damageSegments(inHeaders: fault == .batchHeaderDamage)
        }
        let actions: [Fault: (SimulatedNode) -> Void] = [
            .directoryFailure: failDirectory, .descriptorShortage: changeDescriptorSupply,
            .delayedDiskThreads: delayDiskThreads,
        ]
        return actions[fault].map { action in
            action(node)
            return true
        }
    }

    /// Flips bits in up to four batches of one broker. Returns false if the broker has no batch that may be damaged.
    ///
    /// All bit flips of a simulation run hit the same broker. If no broker has been chosen yet, this method chooses a
    /// partition leader, because consumers and followers read from the leader.
    private func damageSegments(inHeaders: Bool) -> Bool {
        let leader = cluster.checker.leadership(of: cluster.pick(durablePartitions))?.node
        guard let id = bitFlipNode ?? leader else { return false }
        return (0..<cluster.randomInt(1...4)).map { _ in
            flipBit(on: cluster[Int(id.rawValue)], inHeader: inHeaders)
        }.contains(true)
    }

    private func injectIntoNetwork(_ fault: Fault, around node: SimulatedNode) -> Bool {
        let actions: [Fault: (SimulatedNode) -> Void] = [
            .linkCut: cutOff, .isolation: cluster.isolate, .networkPartition: partitionNetwork,
            .slowLinks: slowLinks, .halfOpenConnections: breakConnections,
            .delayedConnection: delayOneConnection,
        ]
        return actions[fault]?(node) != nil
    }

    private func shutDown(_ node: SimulatedNode) {
        guard node.isServing, !nodesNeedingRestart.contains(node.id) else { return }
        // A controlled shutdown can hang while no controller is available. Mark the node, so that `healAllFaults` kills
        // and restarts the node even if its shutdown has not finished.
        markForRestart(node)
        node.shutDown()
    }

    /// Stops a broker, and keeps it down while the other replicas compact and apply retention several times.
    private func beginAbsence(of node: SimulatedNode) -> Bool {
        guard !isBrokerAbsent else { return false }
        node.kill()
        node.absentUntil = cluster.time.now + .milliseconds(cluster.randomInt(3_500...5_000))
        cluster.timeline.add("node \(node.id.rawValue) stays down for a long time")
        return true
    }

    /// Stops all brokers one after another in a random order, and starts them in another random order.
    ///
    /// This fault tests leader elections. The first broker to stop misses the records that the other brokers still
    /// acknowledge. That broker can be the first to restart, and can then be a candidate for leader although it lacks
    /// these records.
    private func beginRollingOutage() -> Bool {
        guard !isBrokerAbsent else { return false }
        cluster.timeline.add("all brokers stop one after another")
        var delay = Duration.zero
        for node in cluster.shuffled(cluster.brokers) {
            cluster.time.schedule(after: delay) { [weak self] in self?.stop(node) }
            delay += .milliseconds(cluster.randomInt(200...800))
        }
        for node in cluster.shuffled(cluster.brokers) {
            node.absentUntil = cluster.time.now + delay
            start(node, after: delay)
            delay += .milliseconds(cluster.randomInt(0...400))
        }
        return true
    }

    /// Stops a node by a controlled shutdown, by kill -9 or by a power loss.
    private func stop(_ node: SimulatedNode) {
        guard !isOver else { return }
        switch cluster.randomInt(0...3) {
        case 0: node.kill()
        case 1: losePower(node)
        default: shutDown(node)
        }
    }

    var isBrokerAbsent: Bool { cluster.nodes.contains { cluster.time.now < $0.absentUntil } }

    /// Slows down the disk or one link of a broker for 15 seconds, and then restarts that broker.
    private func slowDownBroker() {
        let node = cluster.pick(cluster.brokers)
        let delay = Duration.milliseconds(cluster.randomInt(300...600))
        cluster.timeline.add("node \(node.id.rawValue) becomes slower by \(delay)")
        if cluster.isChosen(oneIn: 2) {
            node.disk.extraSyncLatency = delay
        } else {
            let other = cluster.pick(cluster.brokers.filter { $0 !== node })
            cluster.network.degrade(from: other.host, to: node.host, .init(extraDelay: delay))
        }
        cluster.time.advance(.seconds(15))
        markForRestart(node)
        healAllFaults()
    }
}
