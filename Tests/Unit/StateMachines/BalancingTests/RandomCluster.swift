import Balancing
import Model

/// Random cluster layouts, and measurements of layouts that are independent of the planner's own bookkeeping.
struct RandomCluster {
    var random: PRNG

    init(seed: UInt64) { random = PRNG(seed: seed) }

    /// Returns a healthy cluster whose replicas are placed at random on some of the brokers, regardless of racks.
    mutating func layout(hasRacks: Bool, hasSizes: Bool) -> ClusterLayout {
        let count = 3 + random.nextInt(7)
        let rackCount = 1 + random.nextInt(4)
        let brokers = (1...count).map { id in
            ClusterLayout.Broker(
                id: BrokerID(Int32(id)), rack: hasRacks ? "r\(random.nextInt(rackCount))" : nil)
        }
        let populated = brokers.map(\.id).prefix(3 + random.nextInt(count - 2))
        var partitions: [ClusterLayout.Partition] = []
        for topic in 0...random.nextInt(5) {
            let (factor, scale) = (1 + random.nextInt(3), 1 << (20 + random.nextInt(8)))
            for number in 0...random.nextInt(24) {
                partitions.append(
                    ClusterLayout.Partition(
                        TopicPartition("t\(topic)", Int32(number)), topicID: topicID(topic),
                        replicas: Array(populated.shuffled(using: &random).prefix(factor)),
                        bytes: hasSizes ? Int64(scale + random.nextInt(scale)) : 0))
            }
        }
        return ClusterLayout(brokers: brokers, partitions: partitions)
    }

    /// Returns a cluster with every kind of restriction, and a random combination of goals.
    mutating func restrictedLayout() -> (ClusterLayout, BalancingGoals) {
        var layout = layout(hasRacks: isChosen(oneIn: 2), hasSizes: isChosen(oneIn: 2))
        var goals = BalancingGoals()
        goals.balance = [.never, .whenImbalanced, .always, .always][random.nextInt(4)]
        goals.rebuildsDeadBrokers = isChosen(oneIn: 2)
        for index in layout.brokers.indices {
            if isChosen(oneIn: 8) { goals.drainedBrokers.insert(layout.brokers[index].id) }
            if isChosen(oneIn: 12) {
                layout.brokers[index].liveness = isChosen(oneIn: 3) ? .offline : .dead
            }
            if isChosen(oneIn: 6) {
                layout.brokers[index].spareBytes = Int64(random.nextInt(1 << 28))
            }
            layout.brokers[index].isCordoned = isChosen(oneIn: 12)
        }
        for topic in 0..<5 where isChosen(oneIn: 5) {
            goals.replicationFactors[topicID(topic)] = 1 + random.nextInt(4)
        }
        for index in layout.partitions.indices {
            layout.partitions[index].isReassigning = isChosen(oneIn: 30)
            layout.partitions[index].isExcluded = isChosen(oneIn: 30)
            layout.partitions[index].minInSyncReplicas = isChosen(oneIn: 10) ? 2 : 1
        }
        return (layout, goals)
    }

    mutating func isChosen(oneIn count: Int) -> Bool { random.nextInt(count) == 0 }
}

func topicID(_ number: Int) -> TopicID { TopicID(UUID(high: 1, low: UInt64(number))) }

extension ClusterLayout {
    /// Creates a layout of one topic. `racks` has one entry per broker, and the brokers are numbered from 1.
    init(racks: [Identifier?], _ assignments: [[Int32]], bytes: [Int64] = []) {
        self.init(
            brokers: racks.enumerated().map {
                Broker(id: BrokerID(Int32($0.offset + 1)), rack: $0.element)
            },
            partitions: assignments.enumerated().map { number, replicas in
                Partition(
                    TopicPartition("t", Int32(number)), topicID: topicID(0),
                    replicas: replicas.map { BrokerID($0) },
                    bytes: number < bytes.count ? bytes[number] : 0)
            })
    }

    var replicaCounts: [Int] {
        brokers.map { broker in partitions.count { $0.replicas.contains(broker.id) } }
    }
    var leaderCounts: [Int] {
        brokers.map { broker in partitions.count { $0.replicas.first == broker.id } }
    }
    var diskUse: [Int64] {
        brokers.map { broker in
            partitions.reduce(0) { $0 + ($1.replicas.contains(broker.id) ? $1.bytes : 0) }
        }
    }

    /// Returns the number of racks that `replicas` span. Dead brokers do not count.
    func rackCount(of replicas: [BrokerID]) -> Int {
        Set(brokers.filter { replicas.contains($0.id) && $0.liveness != .dead }.map(\.rack)).count
    }
}

extension Array where Element: BinaryInteger {
    /// The difference between the largest and the smallest element.
    var spread: Element { (self.max() ?? 0) - (self.min() ?? 0) }
}
