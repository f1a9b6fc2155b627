internal import InternalRecords
internal import Metadata
public import Model

/// The log directory of one replica, as reported by its broker (KIP-858).
public struct DirectoryAssignment: Hashable, Sendable {
    public let directory: DirectoryID
    public let key: PartitionKey

    public init(directory: DirectoryID, key: PartitionKey) {
        self.directory = directory
        self.key = key
    }
}

extension Controller {
    /// Handles AssignReplicasToDirs, with which a broker reports the log directory of each replica.
    ///
    /// - Returns: an error code for each assignment, in order.
    public func assignReplicas(
        _ assignments: [DirectoryAssignment], by broker: BrokerID, epoch: BrokerEpoch
    ) throws(ControllerError) -> ControllerResult<[ErrorCode]> {
        guard image.metadataVersion.hasDirectories else {
            throw ControllerError(
                .unsupportedVersion, "metadata.version does not support directory assignment")
        }
        let registration = try validatedRegistration(broker, epoch)
        var draft = draft
        var codes: [ErrorCode] = []
        var offline: [PartitionKey] = []
        for assignment in assignments {
            let code = assign(assignment, broker, in: &draft)
            codes.append(code)
            if code == .none, !registration.hasOnline(assignment.directory) {
                offline.append(assignment.key)
            }
        }
        removeOfflineReplicasFromISR(offline, broker, in: &draft)
        return ControllerResult(draft.records, codes)
    }

    private func assign(
        _ assignment: DirectoryAssignment, _ broker: BrokerID, in draft: inout MetadataDraft
    ) -> ErrorCode {
        guard let topic = draft.image.topic(assignment.key.topicID) else { return .unknownTopicId }
        guard let partition = topic.partition(assignment.key.partition) else {
            return .unknownTopicOrPartition
        }
        guard let index = partition.replicas.firstIndex(of: broker) else {
            return .notLeaderOrFollower
        }
        guard partition.directories[index] != assignment.directory else { return .none }
        var directories = partition.directories
        directories[index] = assignment.directory
        let record = PartitionChangeRecord(
            partitionID: assignment.key.partition, topicID: assignment.key.topicID.uuid,
            directories: directories.map(\.uuid))
        draft.append(.partitionChange(record))
        // The replica may have become electable, and its broker may already be unfenced.
        if let assigned = draft.image.partition(assignment.key), assigned.leader == nil {
            draft.append(draft.change(of: assigned, assignment.key, in: topic.name))
        }
        return .none
    }

    /// Removes the broker from the ISR of partitions whose replicas were assigned to an offline directory.
    private func removeOfflineReplicasFromISR(
        _ keys: [PartitionKey], _ broker: BrokerID, in draft: inout MetadataDraft
    ) {
        for key in keys {
            guard let topic = draft.image.topic(key.topicID) else { continue }
            guard let partition = topic.partition(key.partition) else { continue }
            guard partition.isr.contains(broker) else { continue }
            // The directory is offline, so the change already excludes this replica from leadership.
            var change = draft.change(of: partition, key, in: topic.name)
            change.isr = partition.isr.filter { $0 != broker }
            draft.append(change)
        }
    }
}
