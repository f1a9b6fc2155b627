internal import Metadata
internal import Model

/// The `simple` assignor of share groups (KIP-932), which may assign a partition to several members. Kafka's class
/// has the same name.
///
/// Partitions with the same subscribers are assigned together. Each partition goes to as many members as needed for
/// every member to get at least one. Members' partition counts differ by at most one, and members keep their current
/// partitions where that balance allows.
struct SimpleAssignor {
    /// The target assignment of each member, in the order of the input members.
    private(set) var result: [PartitionSet]

    /// Computes the target assignment of a share group.
    ///
    /// - Parameters:
    ///   - members: The members, sorted by ID so that the result is deterministic.
    ///   - assignable: The partitions to assign.
    init(_ members: [AssignableMember], _ assignable: PartitionSet) {
        var subscriberGroups: [[Int]: [PartitionKey]] = [:]
        for topic in assignable.sortedByTopic {
            let subscribers = members.indices.filter { members[$0].topics.contains(topic.id) }
            guard !subscribers.isEmpty else { continue }
            subscriberGroups[subscribers, default: []] += topic.partitions.map {
                PartitionKey(topic.id, $0)
            }
        }
        var shares: [[PartitionKey]] = Array(repeating: [], count: members.count)
        for (subscribers, partitions) in subscriberGroups {
            var subscriberGroup = SubscriberGroupAssignment(
                subscribers.map { members[$0].current }, partitions)
            for (subscriber, share) in zip(subscribers, subscriberGroup.split()) {
                shares[subscriber] += share
            }
        }
        result = shares.map { share in
            PartitionSet(
                Dictionary(grouping: share, by: \.topicID)
                    .map { (id: $0.key, partitions: $0.value.map(\.partition)) })
        }
    }
}

/// The assignment state for a set of members that subscribe to the same partitions.
private struct SubscriberGroupAssignment {
    private let partitions: [PartitionKey]
    /// The partitions assigned to each member.
    private var held: [Set<PartitionKey>]
    /// The number of members that each partition is assigned to.
    private var holders: [PartitionKey: Int] = [:]
    /// The desired number of members per partition.
    private let membersPerPartition: Int
    /// The desired number of partitions for each member.
    private let quotas: [Int]

    init(_ current: [PartitionSet], _ partitions: [PartitionKey]) {
        self.partitions = partitions
        let membersPerPartition = (current.count + partitions.count - 1) / partitions.count
        self.membersPerPartition = membersPerPartition
        let offered = Set(partitions)
        held = current.map { Set($0.keys.filter(offered.contains)) }
        quotas = Self.quotas(of: held.map(\.count), total: membersPerPartition * partitions.count)
        for partition in held.joined() { holders[partition, default: 0] += 1 }
    }

    /// Returns each member's partition quota by dividing `total` evenly. The remainder goes to the members that have
    /// the most partitions, to minimize movement.
    private static func quotas(of counts: [Int], total: Int) -> [Int] {
        let least = total / counts.count
        var quotas = Array(repeating: least, count: counts.count)
        let candidates = counts.indices.sorted { (-counts[$0], $0) < (-counts[$1], $1) }
        for member in candidates.prefix(total % counts.count) { quotas[member] += 1 }
        return quotas
    }

    mutating func split() -> [Set<PartitionKey>] {
        // Members over their quota first lose the partitions that have too many members.
        revoke { $0.isOverfull($1) && $0.isOvershared($2) }
        revoke { subscriberGroup, member, _ in subscriberGroup.isOverfull(member) }
        revoke { subscriberGroup, _, partition in subscriberGroup.isOvershared(partition) }
        fill()
        return held
    }

    private func isOverfull(_ member: Int) -> Bool { held[member].count > quotas[member] }
    private func isOvershared(_ partition: PartitionKey) -> Bool {
        (holders[partition] ?? 0) > membersPerPartition
    }

    private mutating func revoke(where isSurplus: (Self, Int, PartitionKey) -> Bool) {
        for member in held.indices {
            for partition in held[member].sorted(by: PartitionKey.isOrdered).reversed()
            where isSurplus(self, member, partition) {
                held[member].remove(partition)
                holders[partition, default: 1] -= 1
            }
        }
    }

    /// Assigns each partition round-robin to members below their quota until it has `membersPerPartition` members. A
    /// partition may end up with fewer members, but always has at least one.
    private mutating func fill() {
        var candidates = held.indices.filter { held[$0].count < quotas[$0] }
        var cursor = 0
        for partition in partitions {
            var missing = membersPerPartition - (holders[partition] ?? 0)
            for _ in candidates.indices where missing > 0 && !candidates.isEmpty {
                if cursor >= candidates.count { cursor = 0 }
                let member = candidates[cursor]
                guard held[member].insert(partition).inserted else {
                    cursor += 1
                    continue
                }
                missing -= 1
                if held[member].count < quotas[member] {
                    cursor += 1
                } else {
                    candidates.remove(at: cursor)
                }
            }
        }
    }
}
