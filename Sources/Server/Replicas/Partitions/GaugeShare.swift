internal import LogStorage
internal import Metadata
internal import Model
internal import ProducerState
internal import Replication
internal import ServerCore
internal import Telemetry

/// One partition's share in the gauges of its shard.
struct GaugeShare {
    struct Counts {
        var leaders: Int64 = 0
        var underReplicated: Int64 = 0
        var underMinISR: Int64 = 0
        var atMinISR: Int64 = 0
        var offline: Int64 = 0
        var producers: Int64 = 0

        init() {}

        init(of partition: Partition) {
            if partition.isOffline { offline = 1 }
            producers = Int64(partition.log.producers?.count ?? 0)
            guard let inSync = partition.leader?.inSyncReplicas.count,
                let assigned = partition.leader?.replicas.count,
                let minimum = partition.leader?.effectiveMinInSync
            else { return }
            leaders = 1
            if inSync < assigned, inSync < assigned - partition.addingReplicaCount {
                underReplicated = 1
            }
            if inSync < minimum { underMinISR = 1 }
            if inSync == minimum { atMinISR = 1 }
        }

        mutating func replace(_ old: Counts, with new: Counts) {
            leaders += new.leaders - old.leaders
            underReplicated += new.underReplicated - old.underReplicated
            underMinISR += new.underMinISR - old.underMinISR
            atMinISR += new.atMinISR - old.atMinISR
            offline += new.offline - old.offline
            producers += new.producers - old.producers
        }
    }

    /// True while the partition is listed in `ReplicaManager.partitionsToRecount`.
    var isListed = false
    var counts = Counts()
    var size: Gauge?
}

extension Partition {
    /// The number of replicas that a reassignment is adding. They are not expected to be in sync yet.
    fileprivate var addingReplicaCount: Int {
        let state = context.image.topic(key.topicID)?.partition(key.partition)
        return state?.addingReplicas.count ?? 0
    }
}
