internal import LogStorage
internal import Metadata
internal import Model
internal import Ports
internal import Replication
internal import Telemetry

/// Logs of one replica in several directories.
///
/// A replica is taken from a broker while its disk has failed, and given back: it begins anew on another disk, and the
/// first still has the old log when it works again. Neither log tells which one the broker has made its promises of.
/// The metadata does (KIP-858), so both wait for it.
extension Shard {
    /// Of each replica one log goes on, and the others are kept as strays. False if only an operator can tell which:
    /// the node ends.
    func chooseAmongTwins() -> Bool {
        guard !twins.isEmpty else { return true }
        var undecided = Dictionary(grouping: twins, by: \.key)
        defer { twins.removeAll { undecided[$0.key] == nil } }
        for key in twins.map(\.key) {
            guard let logs = undecided[key] else { continue }
            guard let chosen = choice(among: logs, by: image.partition(key)) else {
                let fault = LogLoading.fault(
                    ofTwins: logs[0].name, at: logs.map { $0.directory.path(of: $0.name) })
                cluster?.run { $0.failed?(fault) }
                return false
            }
            undecided[key] = nil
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
        guard state?.counts(on: nodeID) != true else { return nil }
        return logs.max { $0.log.logEndOffset < $1.log.logEndOffset }
    }

    /// Whether a log that was found at the start takes no part yet: the metadata has the replica in another directory,
    /// which is offline, and counts on what lies there. This may be its old twin, and must not lead in its place.
    func waitsForTwin(_ partition: Partition, _ state: PartitionImage) -> Bool {
        guard partition.isUnconfirmed, state.counts(on: nodeID),
            let told = state.directory(on: nodeID), told != partition.directory.id,
            let offline = storage.directories.first(where: { $0.id == told && $0.isOffline })
        else { return false }
        node.log.write(
            .warn, "replicaWaitsForDirectory", peer: partition.name.description,
            [
                "directory": offline.path, "found": partition.directory.path(of: partition.name),
                "cause": "what was found may be an old log, and this replica might have to lead: "
                    + "mend that disk, or take it out of log.dirs if the log was moved by hand",
            ])
        return true
    }
}

extension Partition {
    /// The metadata has not named it yet, and a directory is offline that may hold another log of the replica.
    var isUnconfirmed: Bool { assigned.partitionEpoch < .zero && shard.storage.hasOffline }
}
