internal import Broker
package import Model

/// The invariants of the batches that a log keeps in memory (decision 0509).
extension PartitionInvariants {
    /// Adds the replica's tail to the visible view of its log, and checks that the acknowledged batches of that tail
    /// and all durable batches would survive a power loss.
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

    /// Checks that live journal groups have the durable batches that follow the synced part of the segments.
    private func checkDurableEnd(
        _ status: LocalReplicaStatus, on node: BrokerID, visible: OnDiskLogView,
        durable: OnDiskLogView
    ) {
        durable.refresh()
        let start = max(durable.writtenEnd, status.logStartOffset)
        // A compaction removes batches from the visible log before it removes them from the durable log.
        guard start < status.durableEnd, !status.isCompacted else { return }
        let range = start..<status.durableEnd
        guard durable.fingerprints(in: range) != visible.fingerprints(in: range) else { return }
        violations.report(
            .durableIsSynced,
            "\(status.partition): node \(node.rawValue) counts the offsets from \(start.rawValue) to "
                + "\(status.durableEnd.rawValue) as durable, but a power loss could remove some of them"
        )
    }
}

extension InvariantChecker {
    /// The largest budget for the tails of a node, and the divisor that limits a directory's budget on a small disk.
    private static let tailBudget = (bytesMax: 64 << 20, diskDivisor: 64)
    /// The disk space with which each tail counts beside its bytes.
    private static let tailBlockSize = 4_096

    /// Checks the tails of one log directory against their budget. The checker must have observed all replicas that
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
        // A flush may have freed a part of a tail since its observation, so only the unwritten bytes prove a violation.
        guard cost(logs.map(\.tailBytes)) > budget,
            case let used = cost(logs.map { $0.unwrittenTailBytes() }), used > budget
        else { return }
        report(
            .tailsStayWithinBudget,
            "node \(node.rawValue): the tails of \(directory) use \(used) of \(budget) bytes")
    }
}
