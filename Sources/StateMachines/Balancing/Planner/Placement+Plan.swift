internal import Model

extension Placement {
    /// Returns the plan that changes the original layout into this placement.
    ///
    /// - Parameter electsPreferredLeaders: If true, a partition whose preferred replica is in sync but is not the
    ///   leader gets a move that changes no replicas.
    func plan(electsPreferredLeaders: Bool) -> BalancingPlan {
        var plan = BalancingPlan()
        plan.obstacles = obstacles
        plan.loads = zip(brokers, initialLoads).map { .init(id: $0.id, before: $1, after: $0.load) }
        plan.occupiedBrokers = Set(plan.loads.filter { $0.before.replicas > 0 }.map(\.id))
        for (index, partition) in layout.partitions.enumerated() {
            plan.occupiedBrokers.formUnion(partition.removingReplicas)
            if goals.replicationFactors[partition.topicID] != nil,
                partition.isReassigning || partition.replicas.count != partitions[index].factor
            {
                plan.unfinishedTopics.insert(partition.topicID)
            }
            let needsElection =
                electsPreferredLeaders && partitions[index].isBalanceable
                && partition.leader != partition.replicas.first
                && partition.replicas.prefix(1).allSatisfy(partition.isr.contains)
            guard
                let target = changedReplicas(of: index)
                    ?? (needsElection ? partition.replicas : nil)
            else { continue }
            plan.moves.append(
                PartitionMove(
                    partition.key, reason: reason(for: index, target), from: partition.replicas,
                    to: target, bytes: partitions[index].bytes))
            if spansFewerRacks(index) { plan.rackRegressions += 1 }
        }
        return plan
    }

    /// Returns the partition's new replica list, or nil if its replicas and its preferred leader are unchanged.
    private func changedReplicas(of index: Int) -> [BrokerID]? {
        let (range, leader) = (partitions[index].slots, partitions[index].leader)
        guard leader != range.lowerBound || range.contains(where: { slots[$0].isMoved }) else {
            return nil
        }
        let order = [leader] + occupiedSlots(of: index).filter { $0 != leader }
        let (old, new) = (
            layout.partitions[index].replicas, order.map { brokers[slots[$0].broker].id }
        )
        let isSame =
            new.first == old.first && new.count == old.count && new.allSatisfy(old.contains)
        return isSame ? nil : new
    }

    private func reason(for index: Int, _ target: [BrokerID]) -> PartitionMove.Reason {
        if target.count != layout.partitions[index].replicas.count { return .replicationFactor }
        let evacuated = originalBrokers(of: index).filter {
            $0.isEvacuating && !target.contains($0.id)
        }
        if evacuated.isEmpty { return .balance }
        return evacuated.contains { goals.drainedBrokers.contains($0.id) } ? .drain : .rebuild
    }

    private func originalBrokers(of partition: Int) -> [Broker] {
        partitions[partition].slots.map { slots[$0].origin }.filter { $0 != Self.vacant }.map {
            brokers[$0]
        }
    }

    /// Returns true if the partition spans fewer racks than before, although its replica count allows more racks. Dead
    /// brokers and brokers without a rack do not count towards the original number of racks.
    private func spansFewerRacks(_ partition: Int) -> Bool {
        let before = originalBrokers(of: partition).filter { $0.liveness != .dead && $0.rack != 0 }
        let after = occupiedSlots(of: partition).map { brokers[slots[$0].broker].rack }
        return Set(after).count < min(Set(before.map(\.rack)).count, after.count)
    }
}
