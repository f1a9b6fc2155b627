internal import Broker
internal import Metadata
internal import Model
internal import Replication

/// The data that the invariant checker tracks for one partition.
final class PartitionCheckState {
    /// The last observed state of a replica, used to skip the checks when nothing has changed.
    struct ReplicaObservation: Equatable {
        let isLeader: Bool
        let leaderEpoch: LeaderEpoch
        let partitionEpoch: PartitionEpoch
        let inSyncReplicas: [BrokerID]
        let logEndOffset: Offset
        let highWatermark: Offset
        let directory: String
        let newestEpochStart: Offset?
        let logStartOffset: Offset
        let cleanedUpTo: Offset

        init(_ status: LocalReplicaStatus) {
            isLeader = status.isLeader
            leaderEpoch = status.leaderEpoch
            partitionEpoch = status.partitionEpoch
            inSyncReplicas = status.inSyncReplicas
            logEndOffset = status.logEndOffset
            highWatermark = status.highWatermark
            directory = status.directory
            newestEpochStart = status.newestEpochStart
            logStartOffset = status.logStartOffset
            cleanedUpTo = status.cleanedUpTo
        }
    }

    /// The leader of one leader epoch and its high watermark.
    struct LeaderTenure {
        let incarnation: InvariantChecker.Incarnation
        var highWatermark: Offset
    }

    let name: TopicPartition
    var committed = CommittedLog()
    /// Every leader that the controller has elected.
    var leaderships: Set<PartitionLeadership> = []
    var tenures: [LeaderEpoch: LeaderTenure] = [:]
    var observations: [InvariantChecker.Incarnation: ReplicaObservation] = [:]
    /// The partition metadata that the controller committed most recently.
    var newest: PartitionImage?
    /// Nodes that lost durable data and that the controller has not yet removed from the ISR and ELR.
    var exempted: Set<BrokerID> = []
    /// For each node that lost durable data, the partition epoch at which the controller removed it from the ISR and
    /// ELR.
    var removedAtEpoch: [BrokerID: PartitionEpoch] = [:]
    /// For each node, the end offset of the records that were committed while the node was in the ISR.
    var replicatedEnds: [BrokerID: Offset] = [:]
    /// For each node, the end offset of the committed records that the node has fetched and synced as a follower.
    /// Unlike `replicatedEnds`, this offset also advances while the node is outside the ISR.
    var followedEnds: [BrokerID: Offset] = [:]
    /// The log directory in which each node's replica was last observed.
    var lastDirectories: [BrokerID: String] = [:]
    /// Nodes that were removed from the replica set at some point. Their earlier logs are irrelevant.
    var removedReplicas: Set<BrokerID> = []
    /// Nodes whose replica was corrupted by a bit flip and is not yet repaired.
    var corruptReplicas: Set<BrokerID> = []
    /// The latest successful DeleteRecords request. The request deleted all records below the offset. The epoch is the
    /// partition's leader epoch at the time of the deletion.
    var deletion: OffsetAndEpoch?
    /// True if the partition is allowed to lose committed records. For example, records are acknowledged without an
    /// fsync, or a fault has hit the only copy of a committed record.
    var isVolatile = false
    /// True if the topic is deleted. Followers may remove their logs before the leader applies the deletion.
    var isDeleted = false
    /// The partition epoch at which the topic was last deleted, or nil if it was never deleted.
    var deletedAtEpoch: PartitionEpoch?
    /// True if the controller has ever elected a leader that was neither in the ISR nor in the ELR.
    var hadUncleanElection = false
    /// True if an outdated leader has served reads, because it had no successor. As in Apache Kafka, the consumers of
    /// such a leader may receive deleted keys and aborted records (decision 0350).
    var hadOutdatedLeader = false
    /// The receiver of the result of an unclean election that a client has requested. Nil if none is allowed.
    var onUncleanElection: ((UncleanElectionResult) -> Void)?
    /// The node that the unclean election has chosen, until that node starts to lead.
    var uncleanLeader: BrokerID?
    /// For each node that may still have records which an unclean election has discarded, the first such offset.
    var divergedReplicas: [BrokerID: Offset] = [:]
    /// For each node that has lost the end of its log, the log end offset before the loss. The entry is removed when
    /// the replica leads or has caught up with a leader.
    var endsBeforeLoss: [BrokerID: Offset] = [:]
    /// True if a replica lost the end of its log, and then became the leader while it still lacked the lost records.
    var hadLeaderWithLostEnd = false

    init(_ name: TopicPartition) { self.name = name }

    /// The replicas that can be elected leader: the ISR and the ELR.
    var candidates: [BrokerID] { (newest?.isr ?? []) + (newest?.eligibleLeaderReplicas ?? []) }

    /// Returns the last observed state of the node's replica, or nil if the replica was never observed.
    func newestObservation(of node: BrokerID) -> ReplicaObservation? {
        observations.filter { $0.key.node == node }.max { $0.key.number < $1.key.number }?.value
    }

    /// Returns whether the node is allowed to lack committed records.
    func isExempt(_ node: BrokerID) -> Bool {
        exempted.contains(node) || corruptReplicas.contains(node) || uncleanLeader == node
    }
}
