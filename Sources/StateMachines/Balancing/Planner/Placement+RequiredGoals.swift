internal import Model

/// The planning steps that change replication factors and move replicas off drained and dead brokers.
extension Placement {
    /// Meets the required goals where possible, and records the obstacles. Returns the number of changed slots.
    @discardableResult
    mutating func meetRequiredGoals() -> Int {
        obstacles = []
        // The largest partitions are placed first, while the most disk space is free.
        let unmet = partitions.indices.filter(violatesRequiredGoal).sorted {
            (partitions[$1].bytes, $0) < (partitions[$0].bytes, $1)
        }
        var changes = 0
        for partition in unmet {
            if let cause = reasonToSkip(partition) {
                report(cause, for: partition)
                continue
            }
            changes += dropSurplusReplicas(of: partition)
            changes += placeMissingReplicas(of: partition)
        }
        return changes
    }

    private func violatesRequiredGoal(_ partition: Int) -> Bool {
        var count = 0
        for slot in partitions[partition].slots where slots[slot].broker != Self.vacant {
            if brokers[slots[slot].broker].isEvacuating { return true }
            count += 1
        }
        return count != partitions[partition].factor
    }

    private func reasonToSkip(_ index: Int) -> BalancingObstacle.Cause? {
        let (partition, factor) = (layout.partitions[index], partitions[index].factor)
        if partition.isReassigning { return .reassignmentInProgress }
        if partition.leader == nil {
            return partition.replicas.count == 1
                ? .onlyReplicaOffline(partition.replicas[0]) : .noLeader
        }
        if factor < partition.replicas.count, factor < partition.minInSyncReplicas {
            return .belowMinInSyncReplicas(factor: factor, minimum: partition.minInSyncReplicas)
        }
        return nil
    }

    private mutating func dropSurplusReplicas(of partition: Int) -> Int {
        let surplus = max(0, occupiedSlots(of: partition).count - partitions[partition].factor)
        for _ in 0..<surplus {
            let held = occupiedSlots(of: partition)
            guard let dropped = held.max(by: { dropRank(of: $0) < dropRank(of: $1) }) else { break }
            if partitions[partition].leader == dropped,
                let successor = held.first(where: { $0 != dropped })
            {
                promote(successor)
            }
            assign(dropped, to: Self.vacant)
        }
        return surplus
    }

    /// Ranks a replica for removal. The replica with the highest rank is removed first. In order of importance, the
    /// criteria are a drained or dead broker, a rack that holds other replicas of the partition, absence from the ISR,
    /// not being the preferred leader, and a broker that holds many replicas.
    private func dropRank(of slot: Int) -> (Int, Int, Int, Int, Int) {
        let (broker, partition) = (slots[slot].broker, slots[slot].partition)
        let isLost = brokers[broker].isEvacuating || brokers[broker].liveness == .dead
        return (
            isLost ? 1 : 0, siblings(of: slot, in: brokers[broker].rack),
            layout.partitions[partition].isr.contains(brokers[broker].id) ? 0 : 1,
            partitions[partition].leader == slot ? 0 : 1, brokers[broker].slots.count
        )
    }

    /// Moves the partition's replicas off evacuating brokers, and fills vacant slots up to the replication factor.
    private mutating func placeMissingReplicas(of partition: Int) -> Int {
        let held = occupiedSlots(of: partition)
        let missing = partitions[partition].factor - held.count
        let vacant = partitions[partition].slots.filter { slots[$0].broker == Self.vacant }
        let open = held.filter { brokers[slots[$0].broker].isEvacuating } + vacant.prefix(missing)
        if missing > vacant.count {
            report(shortage(of: partition), for: partition)
            return 0
        }
        for (placed, slot) in open.enumerated() {
            let best = destination(for: slot)
            if let awaited = offlineBroker(for: slot, withFewerSiblingsThan: best?.siblings ?? .max)
            {
                report(.brokerOffline(brokers[awaited].id), for: partition)
                return placed
            }
            guard let best else {
                report(shortage(of: partition), for: partition)
                return placed
            }
            assign(slot, to: best.broker)
        }
        return open.count
    }

    /// Returns an offline broker that would give the partition of `slot` better rack diversity. The plan waits for that
    /// broker, so that a broker restart does not lead to a worse placement.
    private func offlineBroker(for slot: Int, withFewerSiblingsThan limit: Int) -> Int? {
        guard limit > 0 else { return nil }
        return brokers.indices.first { index in
            let broker = brokers[index]
            return broker.liveness == .offline && !broker.isEvacuating && !broker.isCordoned
                && !holds(index, partition: slots[slot].partition)
                && siblings(of: slot, in: broker.rack) < limit
        }
    }

    /// Returns the reason why no broker can receive another replica of the partition.
    private func shortage(of partition: Int) -> BalancingObstacle.Cause {
        let available = brokers.indices.count {
            brokers[$0].acceptsReplicas
                || !brokers[$0].isEvacuating && holds($0, partition: partition)
        }
        let needed = partitions[partition].factor
        return available < needed
            ? .tooFewBrokers(needed: needed, available: available) : .noDiskSpace
    }
}
