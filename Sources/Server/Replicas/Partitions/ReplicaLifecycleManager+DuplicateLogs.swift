internal import LogManager
internal import LogStorage
internal import Metadata
internal import Model
internal import Ports
internal import Replication
internal import ServerCore
internal import Telemetry

/// Resolves duplicate logs, where one replica has a log in more than one directory.
///
/// Duplicates arise when a replica is reassigned away while its disk is offline and is later assigned back. It starts
/// again on another disk, and the first disk still has the old log when it returns. The logs do not show which one
/// holds the acknowledged records. The metadata does (KIP-858), so both logs wait for it.
extension ReplicaLifecycleManager {
    /// Chooses one log for each replica and keeps the others as stray logs. Returns false and shuts the node down if
    /// only an operator can decide.
    package func resolveDuplicateLogs() -> Bool {
        guard !duplicateLogs.isEmpty else { return true }
        var undecided = Dictionary(grouping: duplicateLogs, by: \.key)
        defer { duplicateLogs.removeAll { undecided[$0.key] == nil } }
        for key in duplicateLogs.map(\.key) {
            guard let logs = undecided[key] else { continue }
            guard let chosen = chooseLog(among: logs, by: context.image.partition(key)) else {
                let fault = LoadedLog.errorMessage(
                    ofDuplicates: logs[0].name, at: logs.map { $0.directory.path(of: $0.name) })
                context.controlPlane?.run { $0.fail(fault) }
                return false
            }
            undecided[key] = nil
            replicaManager.add(chosen)
            for other in logs where other !== chosen { discard(other, isStray: true) }
        }
        return true
    }

    private func chooseLog(among logs: [Partition], by state: PartitionImage?) -> Partition? {
        // A single candidate means that the other log of this name belongs to a different topic ID.
        guard logs.count > 1 else { return logs.first }
        let assignedDirectory = state?.directory(on: context.nodeID)
        if let named = logs.first(where: { $0.directory.id == assignedDirectory }) { return named }
        // The process exited before the controller recorded the directory. If the partition does not depend on this
        // replica, any log is safe, because it will be truncated to match the leader.
        guard state?.reliesOnData(of: context.nodeID) != true else { return nil }
        return logs.max { $0.log.logEndOffset < $1.log.logEndOffset }
    }

    /// Returns true if a log found at startup must stay inactive because it may be a stale duplicate. That is the case
    /// if the metadata assigns the replica to another log directory, that directory is offline, and the partition
    /// depends on this replica's data.
    func waitsForOfflineDuplicate(_ partition: Partition, _ state: PartitionImage) -> Bool {
        guard partition.isUnconfirmed, state.reliesOnData(of: context.nodeID),
            let assignedDirectory = state.directory(on: context.nodeID),
            assignedDirectory != partition.directory.id,
            let offline = replicaManager.storage.directories.first(where: {
                $0.id == assignedDirectory && $0.isOffline
            })
        else { return false }
        context.node.log.write(
            .warn, "replicaWaitsForDirectory", peer: partition.name.description,
            [
                "directory": offline.path, "found": partition.directory.path(of: partition.name),
                "cause": "The log that was found may be stale, and this replica may have to lead. "
                    + "Repair the offline disk, or remove it from log.dirs if the log was moved manually.",
            ])
        return true
    }
}

extension Partition {
    /// True if no metadata has been applied to this replica yet and an offline directory may hold a duplicate of its
    /// log.
    package var isUnconfirmed: Bool {
        assigned.partitionEpoch < .zero && replicaManager.storage.hasOffline
    }
}
