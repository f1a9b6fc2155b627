// Measures the replica planner on 100 brokers with 100,000 partitions. For each scenario it prints the name, the
// seconds, the number of copied replicas and a lower bound for that number, separated by tabs. Tests/Bench runs it.

import Balancing
import Model

let (brokerCount, topicCount, partitionsPerTopic) = (100, 1_000, 100)

/// Returns a cluster with three replicas per partition on the first `populated` brokers. Topic sizes are heavy-tailed.
func cluster(populated: Int, racks: Int?) -> ClusterLayout {
    var random = PRNG(seed: 1)
    let brokers = (0..<brokerCount).map { id in
        ClusterLayout.Broker(id: BrokerID(Int32(id)), rack: racks.map { "rack-\(id % $0)" })
    }
    var partitions: [ClusterLayout.Partition] = []
    for topic in 0..<topicCount {
        let bytes = Int64(1 << 20) << Int64(random.nextInt(14))
        for number in 0..<partitionsPerTopic {
            var replicas: [ClusterLayout.Broker] = []
            while replicas.count < 3 {
                let broker = brokers[random.nextInt(populated)]
                let isTaken = replicas.contains {
                    $0.id == broker.id || racks != nil && $0.rack == broker.rack
                }
                if !isTaken { replicas.append(broker) }
            }
            partitions.append(
                ClusterLayout.Partition(
                    TopicPartition("topic-\(topic)", Int32(number)),
                    topicID: TopicID(UUID(high: 1, low: UInt64(topic))),
                    replicas: replicas.map(\.id),
                    bytes: bytes + Int64(random.nextInt(Int(bytes)))))
        }
    }
    return ClusterLayout(brokers: brokers, partitions: partitions)
}

func measure(_ name: String, _ layout: ClusterLayout, _ configure: (inout BalancingGoals) -> Void) {
    var goals = BalancingGoals()
    configure(&goals)
    var plan = ReplicaPlanner.plan(ClusterLayout(brokers: [], partitions: []), goals: goals)
    let time = ContinuousClock().measure { plan = ReplicaPlanner.plan(layout, goals: goals) }
    let second = ReplicaPlanner.plan(layout.applying(plan), goals: goals)
    precondition(plan.obstacles.isEmpty && second.moves.isEmpty, "the plan must meet its goals")
    // No plan can reach the same replica counts with fewer copies.
    let lowerBound = plan.loads.reduce(0) { $0 + max(0, $1.after.replicas - $1.before.replicas) }
    print(
        name, Double(time.inMilliseconds) / 1_000, plan.copiedReplicas, lowerBound, separator: "\t")
}

measure("rebalance after adding 10 brokers", cluster(populated: 90, racks: 3)) {
    $0.balance = .always
}
measure("rebalance after adding 50 brokers", cluster(populated: 50, racks: nil)) {
    $0.balance = .always
}
measure("drain 10 brokers", cluster(populated: 100, racks: 3)) {
    $0.drainedBrokers = Set((0..<10).map { BrokerID($0) })
}
measure("replication factor 3 to 4", cluster(populated: 100, racks: 5)) { goals in
    for topic in 0..<topicCount {
        goals.replicationFactors[TopicID(UUID(high: 1, low: UInt64(topic)))] = 4
    }
}
