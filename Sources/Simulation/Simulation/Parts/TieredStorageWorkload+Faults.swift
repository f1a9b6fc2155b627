internal import Bytes
internal import Model
internal import Ports
internal import SimulatedIO

/// The faults of the tiered storage simulation.
extension TieredStorageScenario {
    func pick<Element>(_ elements: [Element]) -> Element {
        elements[cluster.randomInt(0...elements.count - 1)]
    }

    func injectFault() {
        faultCount += 1
        let node = pick(cluster.nodes)
        guard node.isRunning else { return node.start() }
        if node.isPaused { return node.resume() }
        let partition = pick(pick(workloads).partitions)
        switch cluster.randomInt(0...21) {
        case 0: node.kill()
        case 1: node.losePower()
        case 2: node.losePower(afterOperations: cluster.randomInt(1...60))
        case 3: node.pause()
        case 4: cluster.isolate(node)
        case 5: loseDerivedFiles(of: partition, on: node)
        case 6, 7, 8: reassign(partition)
        case 9 where node.role.isBroker:
            orders.admin.move(partition, of: node.id, to: pick(node.directories))
        case 10: deleteRecords(of: pick(orders.partitions))
        case 11: store.outage = pick([.unavailable, .accessDenied, .noSuchBucket])
        case 12, 13: degradeStore()
        case 14: damageObjects()
        case 15, 16, 17: readFromStart(pick([orders, events]))
        case 18, 19: healStore()
        default: cluster.healAllFaults()
        }
    }

    /// Makes the store slow and unreliable. A failed upload can leave some of its objects in the bucket (Redpanda issue
    /// 8959).
    func degradeStore() {
        var faults = SimulatedObjectStore.Faults()
        faults.latency = 2_000...pick([30_000, 600_000])
        (faults.failurePercent, faults.lostResponsePercent) = (pick([0, 15]), pick([0, 15]))
        (faults.lateWritePercent, faults.lateWriteDelay) = (pick([0, 5]), 100_000...3_000_000)
        store.faults = faults
    }

    /// Heals the store, the links and the nodes, and cancels the power losses that have not happened yet.
    func healEverything() {
        healStore()
        cluster.healAllFaults()
        for node in cluster.nodes { node.disk.cancelPowerFailure() }
    }

    private func healStore() {
        (store.outage, store.faults) = (nil, SimulatedObjectStore.Faults())
        for (key, content) in damagedObjects where store[key] != nil { store[key] = content }
        damagedObjects = []
    }

    /// Corrupts some segments by truncating them or flipping a bit, and starts a consumer that reads them. `healStore`
    /// repairs the segments.
    private func damageObjects() {
        guard damagedObjects.isEmpty else { return }
        for key in store.keys where key.hasPrefix("orders") && key.hasSuffix(".log") {
            guard cluster.randomInt(0...2) == 0, let content = store[key] else { continue }
            damagedObjects.append((key, content))
            var bytes = content.array
            switch cluster.randomInt(0...2) {
            case 0: bytes.removeLast(cluster.randomInt(1...bytes.count))
            // Byte 7 is the lowest byte of the base offset, which the batch's checksum does not cover.
            case 1: bytes[7] ^= 1 << UInt8(cluster.randomInt(0...2))
            default: bytes[bytes.count - 1] ^= 1
            }
            store[key] = SharedBytes(bytes)
        }
        readFromStart(orders)
    }

    /// Moves a partition to three random brokers. A new replica starts from the bucket, and may become the leader.
    private func reassign(_ partition: TopicPartition) {
        var brokers = tiered.brokers.map(\.id)
        let replicas = (0..<3).map { _ in
            brokers.remove(at: cluster.randomInt(0...brokers.count - 1))
        }
        orders.admin.assign(replicas, to: partition) { [admin = orders.admin] in
            admin.electPreferredLeaders()
        }
    }

    /// Deletes records up to an offset that is usually in the middle of a segment (Redpanda issue 26052).
    private func deleteRecords(of partition: TopicPartition) {
        guard let leader = cluster.checker.leadership(of: partition) else { return }
        let end = Int(cluster.checker.committedEnd(of: partition).rawValue)
        let offset = Offset(Int64(cluster.randomInt(0...end)))
        invariants.allowDeletion(partition, upTo: offset)
        orders.admin.deleteRecords(of: partition, upTo: offset, on: leader.node)
    }

    /// Removes a replica's leader epoch checkpoint or its producer snapshots, which the replica must then restore from
    /// the remote segments.
    private func loseDerivedFiles(of partition: TopicPartition, on node: SimulatedNode) {
        node.kill()
        let suffix = faultCount % 2 == 0 ? "/leader-epoch-checkpoint" : ".snapshot"
        for path in tiered.paths(of: partition, on: node, endingIn: suffix) {
            node.disk.remove(path)
        }
        node.start()
    }
}
