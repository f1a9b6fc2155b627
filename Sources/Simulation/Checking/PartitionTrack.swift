internal import Broker
internal import Metadata
internal import Model

/// The checker's state for one partition.
final class PartitionTrack {
    /// The last observed state of a replica, used to skip the checks when nothing has changed.
    struct Sight: Equatable {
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

        init(_ facts: ReplicaFacts) {
            isLeader = facts.isLeader
            leaderEpoch = facts.leaderEpoch
            partitionEpoch = facts.partitionEpoch
            inSyncReplicas = facts.inSyncReplicas
            logEndOffset = facts.logEndOffset
            highWatermark = facts.highWatermark
            directory = facts.directory
            newestEpochStart = facts.newestEpochStart
            logStartOffset = facts.logStartOffset
            cleanedUpTo = facts.cleanedUpTo
        }
    }

    /// The leader of one leader epoch and its high watermark.
    struct Reign {
        let life: Checker.Life
        var highWatermark: Offset
    }

    let name: TopicPartition
    var committed = CommittedLog()
    var reigns: [LeaderEpoch: Reign] = [:]
    var sights: [Checker.Life: Sight] = [:]
    /// The state last committed by the controller.
    var newest: PartitionImage?
    /// Nodes that lost durable data and that the controller has not yet removed from the ISR and ELR.
    var excused: Set<BrokerID> = []
    /// The partition epoch at which the controller removed each such node.
    var struckOff: [BrokerID: PartitionEpoch] = [:]
    /// The log directory in which each node's replica was last observed.
    var homes: [BrokerID: String] = [:]
    /// Nodes that were removed from the replica set at some point. Their earlier logs are irrelevant.
    var dismissed: Set<BrokerID> = []
    /// Nodes whose replica has a flipped bit that is not yet repaired.
    var damaged: Set<BrokerID> = []
    /// True if records are acknowledged without an fsync, so committed records may be lost.
    var isVolatile = false
    /// True if the topic is deleted. Followers may remove their logs before the leader applies the deletion.
    var isDeleted = false

    init(_ name: TopicPartition) { self.name = name }

    /// The replicas that can be elected leader: the ISR and the ELR.
    var candidates: [BrokerID] { (newest?.isr ?? []) + (newest?.eligibleLeaderReplicas ?? []) }

    /// Returns whether the node is allowed to lack committed records.
    func isExcused(_ node: BrokerID) -> Bool { excused.contains(node) || damaged.contains(node) }
}
