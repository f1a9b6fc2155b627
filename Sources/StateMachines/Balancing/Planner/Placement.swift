internal import Model

/// The planner's working copy of the replica placement. Brokers, racks, topics, partitions and slots are array indexes.
///
/// A slot is the place of one replica in a partition. Moving a replica assigns its slot to another broker, so a replica
/// that moves twice during planning is still copied only once.
struct Placement {
    /// The broker index of a slot that no broker holds.
    static let vacant = -1

    struct Broker {
        let id: BrokerID
        let rack: Int
        let liveness: ClusterLayout.Broker.Liveness
        let isCordoned: Bool
        /// True if the plan must move all replicas off the broker, because the broker is drained or dead.
        let isEvacuating: Bool
        /// The slots that the broker holds, in no particular order.
        var slots: [Int] = []
        /// The number of `slots` that the plan moves to this broker.
        var movedCount = 0
        var leaders = 0
        var bytes: Int64 = 0
        var bytesMax = Int64.max
        /// The position in `slots` at which the next search starts, so that successive searches see different topics.
        var cursor = 0

        var canLead: Bool { liveness == .online && !isEvacuating }
        var acceptsReplicas: Bool { canLead && !isCordoned }
        var load: BalancingPlan.Load {
            .init(replicas: slots.count, leaders: leaders, bytes: bytes)
        }
    }

    struct Slot {
        let partition: Int
        /// The broker that held the slot before planning.
        let origin: Int
        var broker = vacant
        /// The index of this slot in its broker's `slots`.
        var position = 0

        var isMoved: Bool { broker != origin }
    }

    struct Partition {
        let topic: Int
        let slots: Range<Int>
        let bytes: Int64
        /// The required number of replicas.
        let factor: Int
        let isCoolingDown: Bool
        /// The slot of the preferred leader.
        var leader: Int
        /// True if the planner may move the partition for the sole purpose of improving the balance.
        var isBalanceable = false
    }

    /// The replicas that a balancing step may change.
    enum Scope {
        /// Only the replicas that the plan already moves, so that the step copies no additional data.
        case moved
        case all
    }

    let layout: ClusterLayout
    let goals: BalancingGoals
    var brokers: [Broker] = []
    var slots: [Slot] = []
    var partitions: [Partition] = []
    var obstacles: [BalancingObstacle] = []
    /// The racks that have a broker that accepts replicas. The array is empty if any such broker has no rack.
    private(set) var openRacks: [Int] = []
    private(set) var initialLoads: [BalancingPlan.Load] = []
    /// The number of replicas of each topic on each broker. The key is `topic * brokers.count + broker`.
    private var topicReplicas: [Int: Int] = [:]

    var thresholdPercent: Int { max(0, min(goals.thresholdPercent, 1_000)) }

    init(_ layout: ClusterLayout, goals: BalancingGoals) {
        self.layout = layout
        self.goals = goals
        let all = Self.allBrokers(of: layout)
        addBrokers(all)
        addPartitions()
        for (index, broker) in all.enumerated() {
            guard let spare = broker.spareBytes else { continue }
            brokers[index].bytesMax = brokers[index].bytes + min(spare, Int64.max / 2)
        }
        initialLoads = brokers.map(\.load)
    }

    /// Returns the layout's brokers and the brokers that appear only in replica lists, sorted by ID.
    private static func allBrokers(of layout: ClusterLayout) -> [ClusterLayout.Broker] {
        var byID = Dictionary(layout.brokers.map { ($0.id, $0) }) { first, _ in first }
        for partition in layout.partitions {
            for id in partition.replicas where byID[id] == nil {
                byID[id] = ClusterLayout.Broker(id: id, liveness: .offline)
            }
        }
        return byID.values.sorted { $0.id < $1.id }
    }

    private mutating func addBrokers(_ all: [ClusterLayout.Broker]) {
        // As in `ReplicaPlacer`, the brokers without a rack form one rack.
        var racks: [Identifier?: Int] = [nil: 0]
        for broker in all {
            let rack = racks[broker.rack] ?? racks.count
            racks[broker.rack] = rack
            let isRebuilt = goals.rebuildsDeadBrokers && broker.liveness == .dead
            brokers.append(
                Broker(
                    id: broker.id, rack: rack, liveness: broker.liveness,
                    isCordoned: broker.isCordoned,
                    isEvacuating: isRebuilt || goals.drainedBrokers.contains(broker.id)))
        }
        let open = Set(brokers.filter(\.acceptsReplicas).map(\.rack))
        openRacks = open.contains(0) ? [] : open.sorted()
    }

    private mutating func addPartitions() {
        let indexes = Dictionary(uniqueKeysWithValues: brokers.indices.map { (brokers[$0].id, $0) })
        var topics: [TopicID: Int] = [:]
        func slotCount(_ partition: ClusterLayout.Partition) -> Int {
            let factor = goals.replicationFactors[partition.topicID] ?? 0
            return max(partition.replicas.count, min(factor, indexes.count), 1)
        }
        // Sizes come from the network. This limit keeps every sum of sizes from overflowing.
        let bytesMax = Int64.max / 8 / Int64(layout.partitions.reduce(1) { $0 + slotCount($1) })
        for (index, partition) in layout.partitions.enumerated() {
            let topic = topics[partition.topicID] ?? topics.count
            topics[partition.topicID] = topic
            let range = slots.count..<slots.count + slotCount(partition)
            let factor = goals.replicationFactors[partition.topicID].map { max(1, $0) }
            partitions.append(
                Partition(
                    topic: topic, slots: range, bytes: max(0, min(partition.bytes, bytesMax)),
                    factor: factor ?? partition.replicas.count,
                    isCoolingDown: partition.isCoolingDown, leader: range.lowerBound))
            for (offset, slot) in range.enumerated() {
                let broker =
                    offset < partition.replicas.count ? indexes[partition.replicas[offset]] : nil
                slots.append(Slot(partition: index, origin: broker ?? Self.vacant))
                assign(slot, to: broker ?? Self.vacant)
            }
        }
    }
}

// MARK: - Changes

extension Placement {
    /// Assigns a slot to `broker`, which may be `vacant`. The preferred leadership moves with the slot.
    mutating func assign(_ slot: Int, to broker: Int) {
        let old = slots[slot]
        if old.broker != Self.vacant {
            let last = brokers[old.broker].slots.removeLast()
            if last != slot {
                brokers[old.broker].slots[old.position] = last
                slots[last].position = old.position
            }
            addLoad(of: slot, times: -1)
        }
        slots[slot].broker = broker
        guard broker != Self.vacant else { return }
        slots[slot].position = brokers[broker].slots.count
        brokers[broker].slots.append(slot)
        addLoad(of: slot, times: 1)
    }

    private mutating func addLoad(of slot: Int, times sign: Int) {
        let (broker, partition) = (slots[slot].broker, partitions[slots[slot].partition])
        brokers[broker].bytes += partition.bytes * Int64(sign)
        if slots[slot].isMoved { brokers[broker].movedCount += sign }
        if partition.leader == slot { brokers[broker].leaders += sign }
        topicReplicas[partition.topic * brokers.count + broker, default: 0] += sign
    }

    /// Makes the replica in `slot` the preferred leader of its partition.
    mutating func promote(_ slot: Int) {
        let partition = slots[slot].partition
        let previous = slots[partitions[partition].leader].broker
        if previous != Self.vacant { brokers[previous].leaders -= 1 }
        partitions[partition].leader = slot
        brokers[slots[slot].broker].leaders += 1
    }

    mutating func report(_ cause: BalancingObstacle.Cause, for partition: Int) {
        if let index = obstacles.firstIndex(where: { $0.cause == cause }) {
            obstacles[index].count += 1
        } else {
            obstacles.append(
                BalancingObstacle(cause: cause, partition: layout.partitions[partition].name))
        }
    }

    /// Updates `isBalanceable`. Self-balancing skips a partition that has fewer replicas than `min.insync.replicas`.
    /// Adding a replica would raise the partition's effective minimum ISR size, which would block writes until the new
    /// replica has caught up.
    mutating func findBalanceablePartitions() {
        for (index, partition) in layout.partitions.enumerated() {
            let held = occupiedSlots(of: index)
            partitions[index].isBalanceable =
                !partition.isExcluded && !partition.isReassigning && partition.leader != nil
                && (held.count >= partition.minInSyncReplicas || goals.balance == .always)
                && held.allSatisfy { brokers[slots[$0].broker].canLead }
        }
    }
}

// MARK: - Queries

extension Placement {
    func occupiedSlots(of partition: Int) -> [Int] {
        partitions[partition].slots.filter { slots[$0].broker != Self.vacant }
    }

    func replicaCount(ofTopic topic: Int, on broker: Int) -> Int {
        topicReplicas[topic * brokers.count + broker] ?? 0
    }

    func holds(_ broker: Int, partition: Int) -> Bool {
        for slot in partitions[partition].slots where slots[slot].broker == broker { return true }
        return false
    }

    func hasSpace(on broker: Int, for bytes: Int64) -> Bool {
        bytes <= 0 || brokers[broker].bytes + bytes <= brokers[broker].bytesMax
    }

    /// Returns the number of siblings of `slot` in `rack`. The siblings are the other replicas of the same partition,
    /// except replicas on evacuating brokers.
    func siblings(of slot: Int, in rack: Int) -> Int {
        var count = 0
        for other in partitions[slots[slot].partition].slots where other != slot {
            let broker = slots[other].broker
            guard broker != Self.vacant, brokers[broker].rack == rack else { continue }
            if !brokers[broker].isEvacuating { count += 1 }
        }
        return count
    }

    /// Returns true if the replica in `slot` can move to `broker` without reducing its partition's rack diversity.
    func canMove(_ slot: Int, to broker: Int) -> Bool {
        !holds(broker, partition: slots[slot].partition)
            && canMove(slot, toRack: brokers[broker].rack)
    }

    func canMove(_ slot: Int, toRack target: Int) -> Bool {
        let source = brokers[slots[slot].broker].rack
        return source == target || siblings(of: slot, in: target) <= siblings(of: slot, in: source)
    }

    /// Returns the best broker for `slot`. The planner prefers the rack that holds the fewest other replicas of the
    /// partition, and then the least loaded broker.
    func destination(for slot: Int) -> (broker: Int, siblings: Int)? {
        let partition = slots[slot].partition
        var best: (siblings: Int, replicas: Int, bytes: Int64, broker: Int)?
        for broker in brokers.indices where brokers[broker].acceptsReplicas {
            let rank = (
                siblings(of: slot, in: brokers[broker].rack), brokers[broker].slots.count,
                brokers[broker].bytes, broker
            )
            if let best, best <= rank { continue }
            guard !holds(broker, partition: partition),
                hasSpace(on: broker, for: partitions[partition].bytes)
            else { continue }
            best = rank
        }
        return best.map { ($0.broker, $0.siblings) }
    }
}
