internal import Broker
package import Model

/// The invariants of the logs' tails (decision 0509).
extension PartitionInvariants {
    /// Adds the replica's tail to the checker's view of the log. Then checks that the following batches would survive a
    /// power loss:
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

    /// Checks that the batches below the replica's `durableEnd` would really survive a power loss. If such a batch has
    /// not been synced in a segment file yet, the batch must still be in the journal.
    private func checkDurableEnd(
        _ status: LocalReplicaStatus, on node: BrokerID, visible: OnDiskLogView,
        durable: OnDiskLogView
    ) {
        durable.refresh()
        let start = max(durable.writtenEnd, status.logStartOffset)
        // The check below compares the batches that readers see (`visible`) with the batches that would survive a power
        // loss (`durable`). Skip a compacted log, where the two can legitimately differ: readers see the result of a
        // compaction before that result is durable.
        guard start < status.durableEnd, !status.isCompacted else { return }
        let range = start..<status.durableEnd
        let (synced, readable) = (durable.fingerprints(in: range), visible.fingerprints(in: range))
        // Check that every readable batch in the range is durable. The reverse is not required. Directly after a
        // simulated power loss, a batch may exist only in the journal, where it is durable but not readable.
        guard synced != readable, !readable.allSatisfy(synced.contains) else { return }
        violations.report(
            .durableIsSynced,
            "\(status.partition): node \(node.rawValue) counts the offsets from \(start.rawValue) to "
                + "\(status.durableEnd.rawValue) as durable, but a power loss could remove some of them"
        )
    }
}

extension InvariantChecker {
    /// The upper bounds of the `TailBudget`. `bytesMax` bounds the memory of a whole node's tails. The bound for one
    /// log directory is at most the disk size divided by `diskDivisor`.
    private static let tailBudget = (bytesMax: 256 << 20, diskDivisor: 16)
    /// The disk space in bytes that a tail needs beyond its batches. That space uses no memory.
    private static let tailBlockSize = 4_096

    /// Checks that the tails of one log directory fit into that directory's memory budget.
    ///
    /// The check uses the last observed state of each replica. The caller must therefore pass all changed replicas to
    /// the checker first.
    package func checkTailBudget(of directory: String, on node: BrokerID) {
        let disks = partitions.disks
        let logs = disks.logsWithTails(of: node, in: directory)
        let budget = min(
            Self.tailBudget.bytesMax / disks.directories.count + logs.count * Self.tailBlockSize,
            disks.totalBytes(of: node) / Self.tailBudget.diskDivisor)
        func cost(_ sizes: [Int]) -> Int {
            sizes.reduce(0) { $1 > 0 ? $0 + $1 + Self.tailBlockSize : $0 }
        }
        // Check that the tails fit into the memory budget. `tailBytes` is their size when the checker last observed
        // them, but a flush may have freed some batches since then. So before reporting a violation, count again, and
        // include only the batches that are not yet written to disk.
        guard cost(logs.map(\.tailBytes)) > budget,
            case let used = cost(logs.map { $0.unwrittenTailBytes() }), used > budget
        else { return }
        report(
            .tailsStayWithinBudget,
            "node \(node.rawValue): the tails of \(directory) use \(used) of \(budget) bytes")
    }
}
