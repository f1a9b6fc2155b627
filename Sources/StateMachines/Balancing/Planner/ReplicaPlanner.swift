internal import Model

/// The planner that decides which replicas and leaders move. It is a pure function of the cluster layout and the goals.
///
/// The planner is a local search with these priorities: the required goals, rack diversity, replicas per broker, disk
/// use, and preferred leaders per broker. No step worsens a goal of higher priority. The steps repeat until no step
/// applies, and whether a step applies depends only on the placement. Planning again after a plan has been carried out
/// therefore produces no moves.
public enum ReplicaPlanner {
    /// The maximum number of times that the planning steps repeat. Random test clusters need fewer than ten rounds.
    private static let roundsMax = 100

    /// Returns a plan that meets `goals` as far as possible. The running time is roughly linear in the number of
    /// replicas and reaches seconds for the largest clusters, so do not call this method on an event loop.
    public static func plan(_ layout: ClusterLayout, goals: BalancingGoals) -> BalancingPlan {
        var placement = Placement(layout, goals: goals)
        placement.meetRequiredGoals()
        placement.evenOutReplicas(.moved)
        placement.evenOutLeaders(.moved)
        guard goals.balance != .never, placement.checkBrokersAreOnline() else {
            return placement.plan(electsPreferredLeaders: false)
        }
        let required = placement
        let isUrgent = balance(&placement)
        if goals.balance == .whenImbalanced, !isUrgent, !placement.differsMuch(from: required) {
            return required.plan(electsPreferredLeaders: false)
        }
        return placement.plan(electsPreferredLeaders: goals.balance == .always)
    }

    /// Runs the steps that only improve the balance. Returns true if rack diversity or disk use needed a move.
    private static func balance(_ placement: inout Placement) -> Bool {
        var isUrgent = false
        for _ in 0..<roundsMax {
            placement.findBalanceablePartitions()
            let rackMoves = placement.spreadOverRacks()
            let replicaMoves = placement.evenOutReplicas(.all)
            let diskMoves = placement.evenOutDiskUse()
            isUrgent = isUrgent || rackMoves + diskMoves > 0
            // The moves may have freed the disk space that a required goal needs.
            let requiredMoves = placement.meetRequiredGoals()
            if rackMoves + replicaMoves + diskMoves + requiredMoves == 0 { break }
        }
        placement.evenOutLeaders(.all)
        return isUrgent
    }
}

extension Placement {
    /// Returns false, and records an obstacle, if a broker that keeps its replicas is temporarily offline. Moves that
    /// balance the other brokers would have to be partly undone when that broker returns.
    fileprivate mutating func checkBrokersAreOnline() -> Bool {
        for broker in brokers where broker.liveness == .offline && !broker.isEvacuating {
            guard let slot = broker.slots.first else { continue }
            report(.brokerOffline(broker.id), for: slots[slot].partition)
            return false
        }
        return true
    }

    /// Returns true if a broker's replica or leader count differs from that in `other` by more than the threshold.
    fileprivate func differsMuch(from other: Placement) -> Bool {
        let online = max(1, brokers.count(where: \.canLead))
        let replicas = brokers.reduce(0) { $0 + $1.slots.count }
        return zip(brokers, other.brokers).contains { new, old in
            abs(new.slots.count - old.slots.count) * online * 100 > replicas * thresholdPercent
                || abs(new.leaders - old.leaders) * online * 100 > partitions.count
                    * thresholdPercent
        }
    }
}
