internal import LogStorage
internal import Metadata
internal import Model
internal import Ports

/// Logs of one replica in several directories.
///
/// A replica is taken from a broker while its disk has failed, and given back: it begins anew on another disk, and the
/// first still has the old log when it works again. Neither log tells which one the broker has made its promises of.
/// The metadata does (KIP-858), so both wait for it.
extension Shard {
    /// Of each replica one log goes on, and the others are kept as strays. False if only an operator can tell which:
    /// the node ends.
    func chooseAmongTwins() -> Bool {
        while let key = twins.first?.key {
            let logs = twins.filter { $0.key == key }
            guard let chosen = choice(among: logs, by: image.partition(key)) else {
                let fault = LogLoading.fault(
                    ofTwins: logs[0].name, at: logs.map { $0.directory.path(of: $0.name) })
                cluster?.run { $0.failed?(fault) }
                return false
            }
            twins.removeAll { $0.key == key }
            partitions[key] = chosen
            for other in logs where other !== chosen { discard(other, isStray: true) }
        }
        return true
    }

    private func choice(among logs: [Partition], by state: PartitionImage?) -> Partition? {
        // Its namesake is of another topic.
        guard logs.count > 1 else { return logs.first }
        let told = state?.directory(on: nodeID)
        if let named = logs.first(where: { $0.directory.id == told }) { return named }
        // The process ended before the controller had heard where. Any log will do for a replica that nobody counts
        // on: it is cut to what the leader has.
        let counted = state.map { $0.isr + $0.eligibleLeaderReplicas + $0.lastKnownELR } ?? []
        guard !counted.contains(nodeID) else { return nil }
        return logs.max { $0.log.logEndOffset < $1.log.logEndOffset }
    }
}
