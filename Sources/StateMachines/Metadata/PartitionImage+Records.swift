public import InternalRecords
public import Model

/// Conversion between partition state and metadata records.
extension PartitionImage {
    /// Creates the partition state from a `PartitionRecord`.
    init(_ record: PartitionRecord, key: PartitionKey) throws(MetadataReplayError) {
        let replicas = [BrokerID](numbers: record.replicas)
        var directories = record.directories.map { DirectoryID($0) }
        if directories.isEmpty {
            // The record predates directory ids (KIP-858).
            directories = replicas.map { _ in DirectoryID.migrating }
        }
        guard directories.count == replicas.count else {
            throw .directoriesDoNotMatch(
                key, replicas: replicas.count, directories: directories.count)
        }
        guard let recovery = LeaderRecoveryState(rawValue: record.leaderRecoveryState) else {
            throw .invalidRecoveryState(key, record.leaderRecoveryState)
        }
        // Most partitions have all replicas in sync: then both lists share one block of memory.
        let isr = record.isr == record.replicas ? replicas : [BrokerID](numbers: record.isr)
        self.init(
            replicas: replicas, directories: directories, isr: isr,
            leader: record.leader < 0 ? nil : BrokerID(record.leader))
        eligibleLeaderReplicas = [BrokerID](numbers: record.eligibleLeaderReplicas ?? [])
        lastKnownELR = [BrokerID](numbers: record.lastKnownElr ?? [])
        addingReplicas = [BrokerID](numbers: record.addingReplicas)
        removingReplicas = [BrokerID](numbers: record.removingReplicas)
        leaderEpoch = LeaderEpoch(record.leaderEpoch)
        partitionEpoch = PartitionEpoch(record.partitionEpoch)
        recoveryState = recovery
    }

    /// The value of `leader` in a change record that leaves the leader unchanged.
    public static let leaderUnchanged: Int32 = -2

    /// Applies the fields present in a change record. Setting the leader, even to the same broker, increments the
    /// leader epoch.
    mutating func merge(
        _ record: PartitionChangeRecord, key: PartitionKey
    ) throws(MetadataReplayError) {
        var changed = self
        if let replicas = record.replicas { changed.replicas = [BrokerID](numbers: replicas) }
        if let directories = record.directories {
            changed.directories = directories.map(DirectoryID.init)
        } else if record.replicas != nil {
            changed.directories = changed.replicas.map { directory(on: $0) ?? .migrating }
        }
        guard changed.directories.count == changed.replicas.count else {
            throw .directoriesDoNotMatch(
                key, replicas: changed.replicas.count, directories: changed.directories.count)
        }
        if let isr = record.isr { changed.isr = [BrokerID](numbers: isr) }
        if let ids = record.eligibleLeaderReplicas {
            changed.eligibleLeaderReplicas = [BrokerID](numbers: ids)
        }
        if let ids = record.lastKnownElr { changed.lastKnownELR = [BrokerID](numbers: ids) }
        if let ids = record.addingReplicas { changed.addingReplicas = [BrokerID](numbers: ids) }
        if let ids = record.removingReplicas { changed.removingReplicas = [BrokerID](numbers: ids) }
        if record.leaderRecoveryState >= 0 {
            guard let state = LeaderRecoveryState(rawValue: record.leaderRecoveryState) else {
                throw .invalidRecoveryState(key, record.leaderRecoveryState)
            }
            changed.recoveryState = state
        }
        if record.leader != Self.leaderUnchanged {
            changed.leader = record.leader < 0 ? nil : BrokerID(record.leader)
            changed.leaderEpoch = leaderEpoch.next
        }
        changed.partitionEpoch = partitionEpoch.next
        self = changed
    }

    /// Returns a `PartitionRecord` with this partition's complete state.
    public func record(for key: PartitionKey) -> PartitionRecord {
        var record = PartitionRecord(
            partitionID: key.partition, topicID: key.topicID.uuid, replicas: replicas.numbers,
            isr: isr.numbers, removingReplicas: removingReplicas.numbers,
            addingReplicas: addingReplicas.numbers, leader: leader?.rawValue ?? -1,
            leaderRecoveryState: recoveryState.rawValue, leaderEpoch: leaderEpoch.rawValue,
            partitionEpoch: partitionEpoch.rawValue, directories: directories.map(\.uuid))
        // These are tagged fields, which are omitted when empty.
        if !eligibleLeaderReplicas.isEmpty {
            record.eligibleLeaderReplicas = eligibleLeaderReplicas.numbers
        }
        if !lastKnownELR.isEmpty { record.lastKnownElr = lastKnownELR.numbers }
        return record
    }
}
