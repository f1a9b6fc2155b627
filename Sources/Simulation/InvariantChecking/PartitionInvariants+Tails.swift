internal import Broker
internal import Model

/// The invariant of the batches that a log keeps in memory (decision 0509).
extension PartitionInvariants {
    /// Adds the replica's tail to the visible view of its log, and checks that the acknowledged batches of that tail
    /// would survive a power loss.
    func observeTail(_ status: LocalReplicaStatus, on node: BrokerID) {
        let path = "\(status.directory)/\(status.partition)"
        let acknowledged = (disks.log(of: node, in: path, .visible)?.setTail(status.tail) ?? [])
            .filter { $0.nextOffset <= status.acknowledgedEnd }
            .filter { $0.nextOffset > status.logStartOffset }
        guard let first = acknowledged.first, let last = acknowledged.last,
            !exempted.contains(node), !disks.wasCorrupted(node),
            let durable = disks.log(of: node, in: path, .durable),
            durable.fingerprints(in: first.baseOffset..<last.nextOffset) != acknowledged
        else { return }
        violations.report(
            .acknowledgedIsInAFile,
            "\(status.partition): node \(node.rawValue) has acknowledged the offsets from "
                + "\(first.baseOffset.rawValue) to \(last.nextOffset.rawValue), but has some of them only in memory"
        )
    }
}
