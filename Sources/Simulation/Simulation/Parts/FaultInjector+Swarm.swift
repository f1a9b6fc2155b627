internal import Model
internal import SimulatedIO

/// The faults of nodes, disks and links as a part of a swarm run.
extension FaultInjector: SwarmPart {
    func heal() { healAllFaults() }

    func inject(_ fault: Fault) -> Bool {
        let node = cluster.pick(cluster.nodes)
        if let hasEffect = injectIntoDisk(fault, of: node) { return hasEffect }
        if injectIntoNetwork(fault, around: node) { return true }
        if fault == .longAbsence { return beginAbsence(of: cluster.pick(cluster.brokers)) }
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
        ]
        return actions[fault]?() != nil
    }

    /// Returns whether the fault has taken effect, or nil if it is not a fault of a disk.
    private func injectIntoDisk(_ fault: Fault, of node: SimulatedNode) -> Bool? {
        if Self.diskFaults.contains(fault) { return injectDiskFault(fault, of: node) }
        if fault == .diskReplacement {
            guard replaced == nil else { return false }
            replaceDisk(of: node)
            return replaced != nil
        }
        // The repair of a segment cannot yet identify two adjacent batches that both have a wrong base offset.
        if fault == .baseOffsetDamage, injectedFaults.contains(fault) { return false }
        if fault == .segmentDamage || fault == .baseOffsetDamage {
            let damaged = bitFlipNode.map { cluster[Int($0.rawValue)] }
            return flipBit(
                on: damaged ?? cluster.pick(cluster.brokers),
                inBaseOffset: fault == .baseOffsetDamage)
        }
        let actions: [Fault: (SimulatedNode) -> Void] = [
            .directoryFailure: failDirectory, .descriptorShortage: changeDescriptorSupply,
        ]
        return actions[fault].map { action in
            action(node)
            return true
        }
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
        // A controlled shutdown may still be waiting for a controller when the faults end.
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
