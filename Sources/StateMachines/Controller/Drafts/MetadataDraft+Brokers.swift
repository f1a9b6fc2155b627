internal import InternalRecords
internal import Metadata
internal import Model

/// The partition changes that follow when a broker joins, leaves or loses a log directory.
extension MetadataDraft {
    /// Removes a broker from all ISRs and leaderships, then marks it as fenced.
    mutating func fence(_ broker: BrokerRegistration) {
        removeFromISR(broker.id) { $0.isr.contains(broker.id) }
        guard !broker.isFenced else { return }
        let record = BrokerRegistrationChangeRecord(
            brokerID: broker.id.rawValue, brokerEpoch: broker.epoch.rawValue, fenced: 1)
        append(.brokerRegistrationChange(record))
    }

    /// Unfences a broker and runs elections for its leaderless partitions.
    mutating func unfence(_ broker: BrokerRegistration) {
        let record = BrokerRegistrationChangeRecord(
            brokerID: broker.id.rawValue, brokerEpoch: broker.epoch.rawValue, fenced: -1)
        append(.brokerRegistrationChange(record))
        electLeaderless { $0.replicas.contains(broker.id) }
    }

    /// Starts a controlled shutdown. The broker stays unfenced, but gives up all leaderships and leaves every ISR that
    /// has another member.
    mutating func beginShutdown(of broker: BrokerRegistration) {
        if !broker.isInControlledShutdown {
            let record = BrokerRegistrationChangeRecord(
                brokerID: broker.id.rawValue, brokerEpoch: broker.epoch.rawValue,
                inControlledShutdown: 1)
            append(.brokerRegistrationChange(record))
        }
        removeFromISR(broker.id) { $0.isr.contains(broker.id) }
    }

    /// Handles an unclean shutdown. The broker may have lost acknowledged records, so it is removed from every ISR and
    /// ELR (KIP-966).
    mutating func handleUncleanShutdown(_ broker: BrokerID) {
        removeFromISR(broker, isUnclean: true) {
            $0.isr.contains(broker) || $0.eligibleLeaderReplicas.contains(broker)
        }
    }

    /// Handles the registration of a broker that has no current registration.
    ///
    /// The broker may have been unregistered, which leaves no epoch to verify a clean shutdown against. Its replicas
    /// therefore leave the ISR and ELR. The exception is a partition that the broker leads. Only a restore
    /// creates such a partition, and the partition has acknowledged no write since, so its leader stays eligible.
    mutating func handleUnknownBroker(_ broker: BrokerID) {
        removeFromISR(broker, isUnclean: true) {
            $0.leader != broker
                && ($0.isr.contains(broker) || $0.eligibleLeaderReplicas.contains(broker))
        }
        removeFromISR(broker) { $0.leader == broker }
    }

    /// Reassigns the replicas of log directories that a restarted broker no longer has, because a disk was replaced or
    /// removed. These replicas lost their data, so they first leave the ISR and ELR. The last in-sync replica is
    /// reassigned only once the partition no longer relies on it (see `PartitionChangeBuilder`), because an empty log
    /// must not become leader.
    mutating func reassignMissingDirectories(_ broker: BrokerRegistration) {
        guard image.metadataVersion.hasDirectories else { return }
        removeFromISR(broker.id, isUnclean: true) { partition in
            broker.lacksDirectory(of: partition)
                && (partition.isr.contains(broker.id)
                    || partition.eligibleLeaderReplicas.contains(broker.id))
        }
        let before = image
        before.forEachPartition { topic, key, partition in
            guard broker.lacksDirectory(of: partition), !partition.isr.contains(broker.id),
                !partition.lastKnownELR.contains(broker.id),
                let index = partition.replicas.firstIndex(of: broker.id)
            else { return }
            var change = change(of: partition, key, in: topic.name)
            change.directories[index] = defaultDirectory(on: broker.id)
            append(change)
        }
    }

    /// Handles a broker that was killed but restarted with intact directories. For topics that fsync before
    /// acknowledging, no data was lost and the broker is only fenced. For topics with `flush.before.ack=false`, the
    /// shutdown counts as unclean.
    mutating func handleKilledBroker(_ broker: BrokerRegistration) {
        let id = broker.id
        let before = image
        before.forEachPartition { topic, key, partition in
            guard !flushesBeforeAck(topic.name, on: broker) else { return }
            guard partition.isr.contains(id) || partition.eligibleLeaderReplicas.contains(id) else {
                return
            }
            var change = change(of: partition, key, in: topic.name, without: id)
            change.isr = partition.isr.filter { $0 != id }
            change.uncleanlyStopped = [id]
            append(change)
        }
        fence(broker)
    }

    /// Handles failed log directories. The broker leaves the ISR and leadership of the partitions stored in `lost`.
    mutating func handleFailedDirectories(_ lost: [DirectoryID], of broker: BrokerRegistration) {
        removeFromISR(broker.id) { partition in
            guard partition.isr.contains(broker.id) else { return false }
            guard let directory = partition.directory(on: broker.id) else { return false }
            return lost.contains(directory)
        }
        let record = BrokerRegistrationChangeRecord(
            brokerID: broker.id.rawValue, brokerEpoch: broker.epoch.rawValue,
            logDirs: broker.directories.filter { !lost.contains($0) }.map(\.uuid))
        append(.brokerRegistrationChange(record))
    }

    /// Permanently removes a broker's registration, after removing it from the ISRs.
    mutating func unregister(_ broker: BrokerRegistration) {
        removeFromISR(broker.id) { $0.isr.contains(broker.id) }
        let record = UnregisterBrokerRecord(
            brokerID: broker.id.rawValue, brokerEpoch: broker.epoch.rawValue)
        append(.unregisterBroker(record))
    }

    /// Removes a broker from the ISR and leadership of the partitions that match `isAffected`.
    mutating func removeFromISR(
        _ broker: BrokerID, isUnclean: Bool = false, _ isAffected: (PartitionImage) -> Bool
    ) {
        let before = image
        before.forEachPartition { topic, key, partition in
            guard isAffected(partition) else { return }
            var change = change(of: partition, key, in: topic.name, without: broker)
            change.isr = partition.isr.filter { $0 != broker }
            if isUnclean { change.uncleanlyStopped = [broker] }
            append(change)
        }
    }

    /// Runs elections for the leaderless partitions that match `isAffected`.
    mutating func electLeaderless(_ isAffected: (PartitionImage) -> Bool) {
        let before = image
        before.forEachPartition { topic, key, partition in
            guard partition.leader == nil, isAffected(partition) else { return }
            append(change(of: partition, key, in: topic.name))
        }
    }
}

extension BrokerRegistration {
    /// Returns true if the broker no longer has the log directory to which its replica of `partition` is assigned.
    ///
    /// A directory that is registered as offline still counts as present, because it may come back with its data
    /// (docs/design/storage.md).
    func lacksDirectory(of partition: PartitionImage) -> Bool {
        guard let directory = partition.directory(on: id) else { return false }
        guard directory != .unassigned, directory != .migrating else { return false }
        return !hasRegistered(directory)
    }
}
