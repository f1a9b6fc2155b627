import Balancing
import Model
import Testing
import TextFormats

@Suite("The replica planner on specific clusters")
struct PlannerCaseTests {
    private func plan(_ layout: ClusterLayout, _ configure: (inout BalancingGoals) -> Void)
        -> BalancingPlan
    {
        var goals = BalancingGoals()
        configure(&goals)
        return ReplicaPlanner.plan(layout, goals: goals)
    }

    private func targets(_ plan: BalancingPlan) -> [[Int32]] {
        plan.moves.map { $0.to.map(\.rawValue) }
    }

    @Test
    func `a replication factor change keeps the replicas in as many racks as possible`() {
        let racks: [Identifier?] = ["a", "a", "b", "b"]
        let raised = plan(ClusterLayout(racks: racks, [[1], [3]])) {
            $0.replicationFactors = [topicID(0): 2]
        }
        #expect(targets(raised) == [[1, 4], [3, 2]])
        let lowered = plan(ClusterLayout(racks: racks, [[1, 2, 3], [3, 4, 2]])) {
            $0.replicationFactors = [topicID(0): 2]
        }
        #expect(targets(lowered) == [[1, 3], [3, 2]])
    }

    @Test func `the planner reports the cause if it cannot meet a goal`() {
        var layout = ClusterLayout(racks: ["a", "b", "a"], [[1, 2]], bytes: [100])
        func cause(_ configure: (inout BalancingGoals) -> Void) -> BalancingObstacle.Cause? {
            plan(layout, configure).obstacles.first?.cause
        }
        var causes = [
            cause { $0.replicationFactors = [topicID(0): 4] },
            cause { $0.drainedBrokers = [BrokerID(1), BrokerID(3)] },
        ]
        layout.partitions[0].minInSyncReplicas = 2
        causes.append(cause { $0.replicationFactors = [topicID(0): 1] })
        layout.brokers[2].spareBytes = 99
        causes.append(cause { $0.drainedBrokers = [BrokerID(1)] })
        layout.brokers[2].liveness = .offline
        causes.append(cause { $0.drainedBrokers = [BrokerID(1)] })
        layout.partitions[0].leader = nil
        causes.append(cause { $0.drainedBrokers = [BrokerID(1)] })
        let expected: [BalancingObstacle.Cause?] = [
            .tooFewBrokers(needed: 4, available: 3), .tooFewBrokers(needed: 2, available: 1),
            .belowMinInSyncReplicas(factor: 1, minimum: 2), .noDiskSpace,
            .brokerOffline(BrokerID(3)), .noLeader,
        ]
        #expect(causes == expected)
    }

    @Test func `the planner evens out leaders by passing leaderships through other brokers`() {
        let layout = ClusterLayout(
            racks: [nil, nil, nil], [[1, 2], [1, 2], [2, 3], [1, 3], [3, 1], [2, 3]])
        #expect(layout.applying(plan(layout) { $0.balance = .always }).leaderCounts == [2, 2, 2])
    }

    @Test func `self-balancing tolerates a small imbalance that a requested rebalance removes`() {
        let layout = ClusterLayout(
            racks: [nil, nil], Array(repeating: [1], count: 52) + Array(repeating: [2], count: 48))
        let counts = [BalancingGoals.Balance.whenImbalanced, .always].map { mode in
            plan(layout) { $0.balance = mode }.moves.count
        }
        #expect(counts == [0, 2])
    }

    @Test func `self-balancing does not move a partition that would reject writes during the move`()
    {
        var layout = ClusterLayout(racks: [nil, nil], [[1], [1]])
        for index in layout.partitions.indices { layout.partitions[index].minInSyncReplicas = 2 }
        let counts = [BalancingGoals.Balance.whenImbalanced, .always].map { mode in
            plan(layout) { $0.balance = mode }.moves.count
        }
        #expect(counts == [0, 1])
    }

    @Test func `the planner does not overflow on extreme partition sizes and thresholds`() {
        var layout = ClusterLayout(
            racks: [nil, nil, nil], [[1], [1], [1], [2]], bytes: [.max, .max, .min, .max])
        layout.brokers[2].spareBytes = .max
        let plans = [Int.min, .max].map { threshold in
            plan(layout) { ($0.balance, $0.thresholdPercent) = (.always, threshold) }
        }
        #expect(plans.allSatisfy { layout.applying($0).replicaCounts.spread == 1 })
    }

    @Test func `balancer state and requests survive a round trip, and bad text is ignored`() {
        var state = BalancerState()
        (state.phase, state.detail, state.throttle, state.pendingMoves) = (
            .waiting, "A \"quote\".", 4_096, 7
        )
        state.moves = [
            PartitionMove(
                PartitionKey(topicID(1), 3), reason: .drain, from: [BrokerID(1)], to: [BrokerID(2)],
                bytes: 9)
        ]
        let parsed = [state.json.text(), "[", "{\"moves\":[{\"partition\":1e99}],\"phase\":1}"].map(
            BalancerState.init(json:))
        #expect(parsed == [state, nil, BalancerState()])
        let factors = BalancerRequests.text(ofReplicationFactors: [topicID(1): 2])
        let configs = [
            BalancerRequests.Key.drain: "1, x,99999999999", BalancerRequests.Key.decommission: "2",
            BalancerRequests.Key.replicationFactors: "\(factors),:,\(topicID(2)):0",
        ]
        let goals = BalancerRequests { configs[$0] }.goals
        #expect(
            goals.drainedBrokers == [BrokerID(1), BrokerID(2)]
                && goals.replicationFactors == [topicID(1): 2])
    }
}
