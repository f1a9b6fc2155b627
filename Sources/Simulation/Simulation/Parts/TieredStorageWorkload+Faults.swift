internal import Bytes
internal import InvariantChecking
internal import Model
internal import Ports
internal import SimulatedIO

/// The random client operations that the tiered storage workload performs, and the faults that the workload injects.
extension TieredStorageWorkload {
    func performRandomOperation() {
        if cluster.isChosen(oneIn: 6) { readFromStart(cluster.pick([orders, events])) }
        if selection.has(.deleteRecords), cluster.isChosen(oneIn: 16) {
            deleteRecords(of: cluster.pick(orders.partitions))
        }
    }

    func inject(_ fault: Fault) -> Bool {
        if fault == .bucketAttachment { return attachBucket() }
        let actions: [Fault: () -> Void] = [
            .remoteIndexLoss: { [self] in
                tiered.loseAndRepairIndex(of: workloads.flatMap(\.partitions), using: events.admin)
            },
            .storeErrors: degradeStore, .damagedObjects: damageObjects,
            .lostDerivedFiles: loseDerivedFiles, .uncleanElection: electUncleanly,
            .storeOutage: { [self] in
                store.outage = cluster.pick([.unavailable, .accessDenied, .noSuchBucket])
            },
        ]
        return actions[fault]?() != nil
    }

    /// Checks that a new cluster can recreate this workload's topics, with their records, from a copy of the tiered
    /// storage bucket.
    ///
    /// - Returns: False if the check was skipped. It is skipped if it has already run in this simulation, if the bucket
    ///   has damaged objects, or if the bucket has no records yet.
    private func attachBucket() -> Bool {
        guard attachedPayments == nil, damagedObjects.isEmpty,
            !invariants.remoteOffsets(of: orders.partitions[0]).isEmpty
        else { return false }
        let records = BucketAttachment(of: tiered).attachAndRead(workloads)
        attachedPayments = Set(records[payments.partitions[0], default: []].map(\.text))
        for workload in [orders, events] {
            for partition in workload.partitions where !cluster.time.isHalted {
                let (read, remote) = (
                    records[partition] ?? [], invariants.remoteOffsets(of: partition)
                )
                for (offset, text) in read {
                    workload.history.recordReread(text, at: offset, of: partition)
                }
                guard Int64(read.count) != remote.upperBound - remote.lowerBound else { continue }
                cluster.checker.report(
                    .attachedTopicsAreComplete,
                    "\(partition): the attached cluster has served \(read.count) records at the offsets \(remote)"
                )
            }
        }
        return true
    }

    /// Makes the store slow and unreliable. A failed upload can leave some of its objects in the bucket (Redpanda issue
    /// 8959).
    func degradeStore() {
        var faults = SimulatedObjectStore.Faults()
        faults.latency = 2_000...cluster.pick([30_000, 600_000])
        (faults.failurePercent, faults.lostResponsePercent) = (
            cluster.pick([0, 15]), cluster.pick([0, 15])
        )
        (faults.lateWritePercent, faults.lateWriteDelay) = (
            cluster.pick([0, 5]), 100_000...3_000_000
        )
        store.faults = faults
    }

    func heal() {
        if selection.has(.manifestDamage) { deleteExpiredRecords() }
        (store.outage, store.faults) = (nil, SimulatedObjectStore.Faults())
        for (key, content) in damagedObjects where store[key] != nil { store[key] = content }
        damagedObjects = []
    }

    /// Corrupts some segments by truncating them or flipping a bit, and starts a consumer that reads them. `heal`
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
    private func loseDerivedFiles() {
        let (partition, node) = (
            cluster.pick(workloads.flatMap(\.partitions)), cluster.pick(cluster.brokers)
        )
        node.kill()
        let suffix = cluster.pick(["/leader-epoch-checkpoint", ".snapshot"])
        for path in node.paths(of: partition, endingIn: suffix) {
            node.disk.remove(path)
        }
        node.start()
    }
}
