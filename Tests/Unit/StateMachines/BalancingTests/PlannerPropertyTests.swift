import Balancing
import Model
import Testing

@Suite("The replica planner on random clusters")
struct PlannerPropertyTests {
    private static var rebalance: BalancingGoals {
        var goals = BalancingGoals()
        goals.balance = .always
        return goals
    }

    /// Runs `property` for each seed, and reports the first seed for which it returns a violation.
    private func check(seeds: UInt64 = 200, _ property: (inout RandomCluster) -> String?) {
        for seed in 1...seeds {
            var cluster = RandomCluster(seed: seed)
            guard let violation = property(&cluster) else { continue }
            Issue.record("seed \(seed): \(violation)")
            return
        }
    }

    @Test func `planning is deterministic, and replanning after the moves changes nothing`() {
        check(seeds: 400) { cluster in
            let (layout, goals) = cluster.restrictedLayout()
            let plan = ReplicaPlanner.plan(layout, goals: goals)
            guard plan == ReplicaPlanner.plan(layout, goals: goals) else {
                return "two plans differ"
            }
            return ReplicaPlanner.plan(layout.applying(plan), goals: goals).moves.first.map {
                "\($0)"
            }
        }
    }

    @Test
    func `a plan respects every restriction, and meets its required goals or reports an obstacle`()
    {
        check(seeds: 400) { cluster in
            let (layout, goals) = cluster.restrictedLayout()
            let plan = ReplicaPlanner.plan(layout, goals: goals)
            let after = layout.applying(plan)
            let dead = layout.brokers.filter { $0.liveness == .dead && goals.rebuildsDeadBrokers }
                .map(\.id)
            let emptied = goals.drainedBrokers.union(dead)
            let closed = emptied.union(
                layout.brokers.filter { $0.isCordoned || $0.liveness != .online }.map(\.id))
            for (old, new) in zip(layout.partitions, after.partitions) {
                let factor = goals.replicationFactors[old.topicID] ?? old.replicas.count
                let wasMet = old.replicas.count == factor && emptied.isDisjoint(with: old.replicas)
                let isMet = new.replicas.count == factor && emptied.isDisjoint(with: new.replicas)
                let isPinned =
                    old.isReassigning || wasMet && (old.isExcluded || goals.balance == .never)
                let violations = [
                    "has a duplicate": Set(new.replicas).count != new.replicas.count,
                    "moved to a closed broker": !closed.isDisjoint(
                        with: Set(new.replicas).subtracting(old.replicas)),
                    "is pinned but changed": isPinned && new.replicas != old.replicas,
                    "misses its goal": !isMet && plan.obstacles.isEmpty,
                    "fell below its minimum": new.replicas.count
                        < min(old.replicas.count, old.minInSyncReplicas),
                ]
                if let violation = violations.first(where: \.value) {
                    return "\(old.name) \(violation.key)"
                }
            }
            return after.brokers.first { $0.spareBytes ?? 0 < 0 }.map { "\($0.id) is overfilled" }
        }
    }

    @Test func `only a required goal reduces a partition's rack spread, and the plan reports it`() {
        check(seeds: 400) { cluster in
            let (layout, goals) = cluster.restrictedLayout()
            let plan = ReplicaPlanner.plan(layout, goals: goals)
            let worse = plan.moves.filter {
                layout.rackCount(of: $0.to) < min(layout.rackCount(of: $0.from), $0.to.count)
                    && !layout.brokers.filter { $0.liveness == .dead }.map(\.id).contains(
                        where: $0.to.contains)
            }
            if let move = worse.first(where: { $0.reason == .balance }) { return "\(move)" }
            return worse.count > plan.rackRegressions ? "\(worse) is not reported" : nil
        }
    }

    @Test func `a rebalance spreads every partition over as many racks as possible`() {
        check { cluster in
            let layout = cluster.layout(hasRacks: true, hasSizes: true)
            let after = layout.applying(ReplicaPlanner.plan(layout, goals: Self.rebalance))
            let racks = layout.rackCount(of: layout.brokers.map(\.id))
            return after.partitions.first {
                after.rackCount(of: $0.replicas) < min(racks, $0.replicas.count)
            }
            .map { "\($0)" }
        }
    }

    @Test func `a rebalance evens out the replicas with the minimum number of copies`() {
        check { cluster in
            let layout = cluster.layout(hasRacks: false, hasSizes: false)
            let plan = ReplicaPlanner.plan(layout, goals: Self.rebalance)
            let counts = layout.replicaCounts.sorted(by: >)
            // The cheapest even distribution gives the remainder to the brokers that have the most replicas.
            let (share, remainder) = counts.reduce(0, +).quotientAndRemainder(
                dividingBy: counts.count)
            let minimum = counts.enumerated().reduce(0) {
                $0 + max(0, $1.element - share - ($1.offset < remainder ? 1 : 0))
            }
            let after = layout.applying(plan).replicaCounts
            return after.spread <= 1 && plan.copiedReplicas == minimum
                ? nil : "\(plan.copiedReplicas) copies instead of \(minimum) gave \(after)"
        }
    }

    @Test func `a rebalance evens out the leaders of partitions with the same replication factor`()
    {
        check { cluster in
            var layout = cluster.layout(hasRacks: false, hasSizes: false)
            layout.partitions.removeAll { $0.replicas.count != 3 }
            let leaders = layout.applying(ReplicaPlanner.plan(layout, goals: Self.rebalance))
                .leaderCounts
            return leaders.spread <= 1 ? nil : "\(leaders)"
        }
    }

    @Test func `a drain copies exactly the replicas of the drained broker`() {
        check { cluster in
            var layout = cluster.layout(hasRacks: cluster.isChosen(oneIn: 2), hasSizes: true)
            layout.brokers.append(.init(id: BrokerID(99), rack: layout.brokers[0].rack))
            var goals = BalancingGoals()
            goals.drainedBrokers = [layout.brokers[0].id]
            let plan = ReplicaPlanner.plan(layout, goals: goals)
            let (before, after) = (layout.replicaCounts[0], layout.applying(plan).replicaCounts[0])
            return after == 0 && plan.copiedReplicas == before && plan.rackRegressions == 0
                ? nil : "\(plan.copiedReplicas) copies for \(before) replicas"
        }
    }

    @Test func `a plan evens out disk use, and small size changes then cause no more moves`() {
        check(seeds: 30) { cluster in
            // All large partitions start on two of six brokers, whose replica counts are already even.
            let assignments = (0..<180).map { [Int32($0 % 6 + 1)] }
            let bytes = (0..<180).map {
                Int64((1 + cluster.random.nextInt(100)) << ($0 % 6 < 2 ? 24 : 20))
            }
            let layout = ClusterLayout(
                racks: Array(repeating: nil, count: 6), assignments, bytes: bytes)
            let plan = ReplicaPlanner.plan(layout, goals: Self.rebalance)
            var after = layout.applying(plan)
            let mean = bytes.reduce(0, +) / 6
            let surplus = layout.diskUse.reduce(0) { $0 + max(0, $1 - mean) }
            guard after.diskUse.spread <= mean / 10, after.replicaCounts.spread == 0,
                plan.copiedBytes <= surplus * 3 / 2
            else {
                return
                    "copying \(plan.copiedBytes) for a surplus of \(surplus) gave \(after.diskUse)"
            }
            for index in after.partitions.indices {
                after.partitions[index].bytes +=
                    bytes[index] * Int64(cluster.random.nextInt(5) - 2) / 100
            }
            return ReplicaPlanner.plan(after, goals: Self.rebalance).moves.first.map { "\($0)" }
        }
    }
}
