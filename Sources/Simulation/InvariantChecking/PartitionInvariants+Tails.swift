internal import Broker
package import Model

/// The invariants of the batches that a log keeps in memory (decision 0509).
extension PartitionInvariants {
    /// Adds the replica's in-memory batches to the checker's view of the log. Then checks that the following batches
    /// would survive a power loss:
    ///
    /// - Each in-memory batch that the replica has acknowledged.
    /// - Each batch that the replica considers durable.
    func observeTail(_ status: LocalReplicaStatus, on node: BrokerID) {
        let path = "\(status.directory)/\(status.partition)"
        guard let visible = disks.log(of: node, in: path, .visible) else { return }
        let acknowledged = visible.setTail(status.tail).filter {
            $0.nextOffset <= status.acknowledgedEnd && $0.nextOffset > status.logStartOffset
        }
        guard !exempted.contains(node), !disks.wasCorrupted(node),
            let durable = disks.log(of: node, in: path, .durable)
        else { return }
        if let first = acknowledged.first, let last = acknowledged.last,
            durable.fingerprints(in: first.baseOffset..<last.nextOffset) != acknowledged
        {
            violations.report(
                .acknowledgedIsInAFile,
                "\(status.partition): node \(node.rawValue) has acknowledged the offsets from "
                    + "\(first.baseOffset.rawValue) to \(last.nextOffset.rawValue), but has some of them only in memory"
            )
        }
        checkDurableEnd(status, on: node, visible: visible, durable: durable)
    }

    /// Checks that the journal still holds every batch that the replica counts as durable but has not synced in its
    /// segment files.
    private func checkDurableEnd(
        _ status: LocalReplicaStatus, on node: BrokerID, visible: OnDiskLogView,
        durable: OnDiskLogView
    ) {
        durable.refresh()
        let start = max(durable.writtenEnd, status.logStartOffset)
        // Skip a compacted log, because its `visible` and `durable` batches may legitimately differ. When compaction
        // removes a batch, readers stop seeing the batch before the removal is durable.
        guard start < status.durableEnd, !status.isCompacted else { return }
        let range = start..<status.durableEnd
        let (synced, readable) = (durable.fingerprints(in: range), visible.fingerprints(in: range))
        // `durable` may have more batches than `visible`. If the power failed in this event loop iteration, the segment
        // files have already lost their unsynced batches, but the journal still holds these batches.
        guard synced != readable, !readable.allSatisfy(synced.contains) else { return }
        violations.report(
            .durableIsSynced,
            "\(status.partition): node \(node.rawValue) counts the offsets from \(start.rawValue) to "
                + "\(status.durableEnd.rawValue) as durable, but a power loss could remove some of them"
        )
    }
}

extension InvariantChecker {
    /// The limits for the batches that logs keep in memory (their tails). All tails of a node may use at most
    /// `bytesMax` bytes. The tails of one log directory may use at most the disk size divided by `diskDivisor`.
    private static let tailBudget = (bytesMax: 64 << 20, diskDivisor: 64)
    /// The fixed overhead in bytes for each log that keeps batches in memory. Both this overhead and the size of the
    /// batches count toward the memory limit `tailBudget`.
    private static let tailBlockSize = 4_096

    /// Checks the memory budget of one log directory. The batches that the directory's logs keep in memory (their
    /// tails) must together fit into that budget. Before this call, the checker must have observed all replicas that
    /// have changed.
    package func checkTailBudget(of directory: String, on node: BrokerID) {
        let disks = partitions.disks
        let budget = min(
            Self.tailBudget.bytesMax / disks.directories.count,
            disks.totalBytes(of: node) / Self.tailBudget.diskDivisor)
        func cost(_ sizes: [Int]) -> Int {
            sizes.reduce(0) { $1 > 0 ? $0 + $1 + Self.tailBlockSize : $0 }
        }
        let logs = disks.logsWithTails(of: node, in: directory)
        // A flush may have written and freed some in-memory batches since the checker observed them. Report a violation
        // only if the batches that are still unwritten also exceed the budget.
        guard cost(logs.map(\.tailBytes)) > budget,
            case let used = cost(logs.map { $0.unwrittenTailBytes() }), used > budget
        else { return }
        report(
            .tailsStayWithinBudget,
            "node \(node.rawValue): the tails of \(directory) use \(used) of \(budget) bytes")
    }
}
