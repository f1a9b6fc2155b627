package import InternalRecords
package import Metadata
package import Model

/// The contents of the metadata snapshot with which the controller quorum restarts after a quorum recovery (decision
/// 0148). This type performs no I/O.
///
/// The snapshot is built from a surviving node's copy of the metadata, which may lack the latest committed changes. The
/// snapshot guards against two consequences:
///
/// - Brokers and clients may use metadata offsets, epochs and producer IDs that the copy does not know. The snapshot
///   raises these numbers by a large margin, so that no value is assigned twice.
/// - The copy may have outdated replica assignments or retention settings, which would make brokers delete records that
///   are still needed. The snapshot forbids deleting data until an operator confirms the recovery (`DeletionHold`).
package struct RecoveredMetadata {
    /// The amount that a quorum recovery adds to the end offset of the metadata log. Broker epochs are offsets in that
    /// log, so this jump makes new broker epochs higher than those assigned before the quorum was lost.
    package static let offsetIncrease: Int64 = 1_000_000_000
    /// The amount by which the recovery raises the Raft term and each partition's leader epoch.
    package static let epochIncrease: Int32 = 100_000
    /// The amount by which the recovery raises each partition epoch, which changes more often than the leader epoch.
    package static let partitionEpochIncrease: Int32 = 1_000_000
    /// The amount by which the recovery raises the next producer ID. The amount equals a million blocks of producer
    /// IDs.
    package static let producerIDIncrease: Int64 = 1_000_000_000

    /// The snapshot's ID, which is beyond the log of every former voter and observer.
    package let snapshotID: OffsetAndEpoch
    package private(set) var records: [MetadataRecord] = []
    /// The partitions whose ISR members and eligible leader replicas are all on lost brokers. No surviving replica of
    /// such a partition is known to have all acknowledged records.
    package private(set) var unavailablePartitions: [TopicPartition] = []

    /// Builds a new metadata snapshot after the controller quorum was lost. The snapshot is based on `image`, the
    /// metadata of a surviving node.
    ///
    /// - Parameter end: The highest offset and the highest Raft term that the surviving node has seen.
    /// - Parameter lostBrokers: The brokers whose data is assumed to be lost.
    /// - Parameter survivor: The node on which the quorum is recovered.
    /// - Parameter formerVoters: The voters of the lost quorum, which might have lost their disks. When the recovery
    ///   chooses a partition's last known leader, it prefers `survivor` over these nodes.
    /// - Parameter probedBrokers: The cluster's brokers, as reported by the brokers that are still running. The set can
    ///   contain brokers that are missing from `image`.
    /// - Throws: A failure if increasing an offset, an epoch or the next producer ID would exceed its maximum value.
    package init(
        from image: MetadataImage, end: OffsetAndEpoch, lostBrokers: Set<BrokerID>,
        survivor: BrokerID, formerVoters: Set<BrokerID>, probedBrokers: Set<BrokerID> = []
    ) throws(QuorumRecoveryError) {
        snapshotID = OffsetAndEpoch(
            offset: Offset(try Self.increase(end.offset.rawValue, by: Self.offsetIncrease)),
            epoch: LeaderEpoch(try Self.increase(end.epoch.rawValue, by: Self.epochIncrease)))
        for record in image.snapshot() {
            switch record {
            // Lost brokers are unregistered, so that no election waits for them.
            case .registerBroker(let broker) where lostBrokers.contains(BrokerID(broker.brokerID)):
                break
            case .brokerRegistrationChange(let change)
            where lostBrokers.contains(BrokerID(change.brokerID)): break
            case .registerBroker(var broker):
                // A broker must prove with a heartbeat that it still exists before it can lead a partition.
                broker.fenced = true
                records.append(.registerBroker(broker))
            case .partition(let partition):
                var recovered = try recover(partition, in: image, lostBrokers)
                // If the partition's last known leader was a voter of the failed quorum, replace it with `survivor`,
                // the node on which the quorum is being recovered.
                //
                // When no replica is known to have a complete log, the controller elects the last known leader. A voter
                // of the failed quorum would be a bad choice, because it might have lost its whole disk.
                if let last = recovered.lastKnownElr?.first, formerVoters.contains(BrokerID(last)),
                    partition.replicas.contains(survivor.rawValue), !lostBrokers.contains(survivor),
                    recovered.eligibleLeaderReplicas?.contains(last) == true,
                    !lostBrokers.contains(BrokerID(last))
                {
                    recovered.lastKnownElr = [survivor.rawValue]
                }
                records.append(.partition(recovered))
            case .producerIds: break
            default: records.append(record)
            }
        }
        var producerIDs = ProducerIdsRecord()
        producerIDs.brokerID = -1
        producerIDs.brokerEpoch = -1
        producerIDs.nextProducerID = try Self.increase(
            image.nextProducerID.rawValue, by: Self.producerIDIncrease)
        records.append(.producerIds(producerIDs))
        startDeletionHold(in: image, probedBrokers: probedBrokers)
    }

    /// Appends the config records that suspend log deletion until the operator confirms the recovered metadata (see
    /// `DeletionHold`). These records overwrite the values from any earlier recovery.
    ///
    /// One config lists the brokers on which deletion is suspended. The list starts with every broker that may have
    /// logs. The operator's confirmation removes only the running brokers from the list, so deletion stays suspended on
    /// a broker that is down at that time.
    private mutating func startDeletionHold(in image: MetadataImage, probedBrokers: Set<BrokerID>) {
        var brokers = probedBrokers.union(image.deletionHold.brokers)
        brokers.formUnion(image.allBrokers.map(\.id))
        image.forEachPartition { _, _, partition in brokers.formUnion(partition.replicas) }
        let hold = DeletionHold(coversAllNodes: true, brokers: brokers)
        let configs: [(name: String, value: String?)] = [
            (DeletionHold.configName, hold.configValue),
            (DeletionHold.recoveryOffsetConfigName, "\(snapshotID.offset.rawValue)"),
        ]
        for (name, value) in configs {
            let record = ConfigRecord(
                resourceType: ConfigResourceKind.broker.rawValue, resourceName: "", name: name,
                value: value)
            records.append(.config(record))
        }
    }

    /// Returns the partition's record for the recovered snapshot. The partition has no leader, and each surviving
    /// replica that has all acknowledged records is eligible for the next election.
    private mutating func recover(
        _ stored: PartitionRecord, in image: MetadataImage, _ lostBrokers: Set<BrokerID>
    ) throws(QuorumRecoveryError) -> PartitionRecord {
        let complete = stored.isr + (stored.eligibleLeaderReplicas ?? [])
        let surviving = complete.filter { !lostBrokers.contains(BrokerID($0)) }
        let lastLeader = stored.leader >= 0 ? stored.leader : stored.lastKnownElr?.first
        let isLastLeaderLost = lastLeader.map { lostBrokers.contains(BrokerID($0)) } ?? true
        // Handle a partition that has lost its last leader and all members of its ISR and ELR. If only one replica is
        // left, make that replica the next leader.
        //
        // That replica may still have all records, although the recovered metadata shows it outside the ISR. The
        // recovered metadata can include uncommitted changes, so the replica's removal from the ISR may never have
        // taken effect.
        var onlyCopy: Int32?
        if surviving.isEmpty, isLastLeaderLost, let topic = image.topic(TopicID(stored.topicID)) {
            unavailablePartitions.append(TopicPartition(topic.name, stored.partitionID))
            let remaining = stored.replicas.filter { !lostBrokers.contains(BrokerID($0)) }
            if remaining.count == 1 { onlyCopy = remaining[0] }
        }
        let eligible = surviving.isEmpty && onlyCopy == nil ? complete : surviving
        var partition = stored
        partition.leader = -1
        partition.leaderEpoch = try Self.increase(stored.leaderEpoch, by: Self.epochIncrease)
        partition.partitionEpoch = try Self.increase(
            stored.partitionEpoch, by: Self.partitionEpochIncrease)
        guard image.hasEligibleLeaderReplicas else {
            partition.isr = onlyCopy.map { [$0] } ?? eligible
            return partition
        }
        // A restarted broker leaves the ISR when it registers, but it stays in the ELR (KIP-966).
        partition.isr = []
        partition.eligibleLeaderReplicas = eligible.isEmpty ? nil : eligible
        let fallback = isLastLeaderLost ? surviving.first ?? onlyCopy ?? lastLeader : lastLeader
        partition.lastKnownElr = fallback.map { [$0] }
        return partition
    }

    /// Returns `value + step`, provided that ten more such steps would not overflow.
    private static func increase<Value: FixedWidthInteger>(
        _ value: Value, by step: Value
    ) throws(QuorumRecoveryError) -> Value {
        guard value <= Value.max - step * 11 else {
            throw QuorumRecoveryError(
                "An offset, epoch or producer ID in the metadata is \(value), which is too high to be "
                    + "increased by \(step). Nothing was changed.")
        }
        return value + step
    }
}
