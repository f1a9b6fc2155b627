internal import InvariantChecking
internal import Model
internal import SimulatedIO

/// Faults that are timed to coincide with leader elections.
extension FaultInjector {
    /// Starts an election storm. The quorum leader is killed while links are slow enough that several candidates
    /// campaign in one term, and voters crash right after voting. A voter that fails to persist its vote then votes
    /// twice.
    func beginElectionStorm() {
        cluster.timeline.add("an election storm begins")
        stormUntil = cluster.time.now + .seconds(cluster.randomInt(1...5))
        let controllers = cluster.nodes.filter(\.role.isController)
        for from in controllers {
            for to in controllers where from !== to {
                cluster.network.degrade(
                    from: from.host, to: to.host,
                    .init(extraDelay: .milliseconds(cluster.randomInt(10...150))))
            }
        }
        cluster.controller?.kill()
    }

    func voteGranted(by voter: BrokerID) {
        guard cluster.time.now < stormUntil, cluster.randomInt(0...1) == 0 else { return }
        let losesPower = cluster.randomInt(0...1) == 0
        let delay = cluster.time.microseconds(100...60_000)
        // Defer the crash, because this callback runs in the middle of another node's event loop iteration.
        cluster.time.schedule(after: .microseconds(1)) { [weak self] in
            guard let self, let node = cluster.nodes.first(where: { $0.id == voter }) else {
                return
            }
            guard node.isRunning, cluster.time.now < stormUntil else { return }
            faultCount += 1
            if losesPower { losePower(node) } else { node.kill() }
            start(node, after: delay)
        }
    }

    /// With 50% probability, temporarily isolates a quorum leader that has appended a new voter set but not yet
    /// replicated it.
    func votersWritten(by id: BrokerID) {
        guard !isOver, cluster.randomInt(0...1) == 0,
            let leader = cluster.nodes.first(where: { $0.id == id })
        else { return }
        faultCount += 1
        cluster.isolate(leader)
        onLeaderIsolated(leader)
        cluster.time.schedule(after: .milliseconds(cluster.randomInt(500...4_000))) { [cluster] in
            cluster.timeline.add("node \(id.rawValue) is reconnected")
            for other in cluster.nodes where other !== leader {
                cluster.network.heal(leader.host, other.host)
            }
        }
    }

    /// Kills a partition's ISR members one by one until one remains, and then fails that one too. The others restart
    /// before it does. This is the last-replica-standing scenario of KIP-966.
    func shrinkISRToOneReplica() {
        let topicPartition = durablePartitions[cluster.randomInt(0...durablePartitions.count - 1)]
        var inSync = cluster.checker.inSync(topicPartition).compactMap { id in
            cluster.nodes.first { $0.id == id }
        }
        guard let last = inSync.popLast() else { return }
        cluster.timeline.add(
            "node \(last.id.rawValue) will be the last ISR member of \(topicPartition)")
        var delay = Duration.zero
        for node in inSync {
            delay += .milliseconds(cluster.randomInt(50...600))
            cluster.time.schedule(after: delay) { [weak self] in self?.killIfPossible(node) }
        }
        delay += .milliseconds(cluster.randomInt(100...1_000))
        cluster.time.schedule(after: delay) { [weak self] in self?.failLastReplica(last) }
        for node in inSync {
            delay += .milliseconds(cluster.randomInt(50...1_000))
            start(node, after: delay)
        }
    }

    /// Kills `node` only if a majority of the controllers keeps running, because the quorum must be able to fence it.
    private func killIfPossible(_ node: SimulatedNode) {
        let controllers = cluster.nodes.filter(\.role.isController)
        let others = controllers.filter { $0.isRunning && !$0.isPaused && $0 !== node }
        guard !isOver, others.count > controllers.count / 2 else { return }
        node.kill()
    }

    private func failLastReplica(_ node: SimulatedNode) {
        guard !isOver, node.isRunning else { return }
        switch cluster.randomInt(0...3) {
        case 0: losePower(node)
        case 1: node.pause()
        default: if node.directories.count > 1 { failDirectory(of: node) } else { node.kill() }
        }
    }
}
