internal import Metadata
internal import Model

/// The invariants for bit rot: a corrupt replica must be repaired from the other replicas.
extension PartitionInvariants {
    /// Returns the batches in a replica's closed segments that are durable on all replicas and below the node's
    /// recovery point. Above that point, log recovery would treat a corrupt batch as a torn write.
    func repairableBatches(_ key: PartitionKey, on node: BrokerID) -> [ClosedSegmentBatch] {
        guard let track = partitionStates[key], let newest = track.newest, !track.isVolatile else {
            return []
        }
        guard newest.replicas.allSatisfy({ !track.exempted.contains($0) }),
            let log = disks.log(of: node, track.name, .durable)
        else { return [] }
        let end = min(track.committed.end, disks.recoveryPoint(of: node, track.name))
        return log.closedSegmentBatches().filter { batch in
            batch.offsets.upperBound <= end
                && newest.replicas.allSatisfy { replica in
                    let log = disks.log(of: replica, track.name, .durable)
                    return log.map {
                        track.committed.difference(from: $0, in: batch.offsets) == nil
                    }
                        ?? false
                }
        }
    }

    /// Records that a node's replica of the partition is corrupt.
    func recordCorruption(_ key: PartitionKey, on node: BrokerID) {
        partitionStates[key]?.corruptReplicas.insert(node)
    }

    /// Describes unrepaired corruption in the partitions `keys`. Returns nil if there is none.
    func unrepairedCorruption(of keys: [PartitionKey]) -> String? {
        for track in keys.compactMap({ partitionStates[$0] }) {
            for node in track.corruptReplicas.sorted() {
                // The replica was reassigned to another broker, and its files were deleted.
                guard track.newest?.replicas.contains(node) == true else {
                    track.corruptReplicas.remove(node)
                    continue
                }
                guard let log = disks.log(of: node, track.name, .durable) else { continue }
                let all = Offset.zero..<track.committed.end
                if let difference = track.committed.difference(from: log, in: all) {
                    return "\(track.name): node \(node.rawValue): \(difference)"
                }
                track.corruptReplicas.remove(node)
            }
        }
        return nil
    }
}
