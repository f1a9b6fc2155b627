internal import Model

/// The `uniform` assignor of consumer groups. Each instance computes one assignment. Kafka's class has the same name.
///
/// 1. *Keep*: Each member keeps its subscribed partitions up to its quota, except those that have no replica in its
/// rack but do have one in another subscriber's rack (KIP-1101: member and replica racks can change).
/// 2. *Fill*: Unassigned partitions go to members in the same rack as a replica, as far as balance allows. The rest
/// return to their previous owner if balance allows, or go to the subscriber with the fewest partitions.
/// 3. *Level*: While a member has at least two partitions more than another subscriber of one of its topics, one
/// partition moves. If all subscriptions are equal, the first two steps already give a balanced result.
struct UniformAssignor {
    private let members: [AssignableMember]
    private let topics: [AssignableTopic]
    /// The partitions assigned to each member so far, indexed like the member list.
    private var owned: [PartitionSet]
    private var counts: [Int]
    /// Indices of the members that subscribe to each topic.
    private var subscribers: [TopicID: [Int]] = [:]
    /// Racks of the members that subscribe to each topic.
    private var racks: [TopicID: Set<Identifier>] = [:]
    private let isHomogeneous: Bool

    init(_ members: [AssignableMember], _ topics: [AssignableTopic]) {
        self.members = members
        self.topics = topics
        owned = Array(repeating: PartitionSet(), count: members.count)
        counts = Array(repeating: 0, count: members.count)
        for topic in topics {
            let indices = members.indices.filter { members[$0].topics.contains(topic.id) }
            subscribers[topic.id] = indices
            racks[topic.id] = Set(indices.compactMap { members[$0].rack })
        }
        isHomogeneous = members.allSatisfy { $0.topics == members[0].topics }
    }

    /// Returns each member's target assignment.
    consuming func result() -> [Identifier: PartitionSet] {
        guard !members.isEmpty else { return [:] }
        fill(retainCurrent())
        if !isHomogeneous { balance() }
        var result: [Identifier: PartitionSet] = [:]
        for (index, member) in members.enumerated() { result[member.id] = owned[index] }
        return result
    }

    /// Keeps members' current partitions where subscriptions, racks and quotas allow. Returns the partitions that
    /// remain unassigned.
    private mutating func retainCurrent() -> [(topic: AssignableTopic, partition: Int32)] {
        var retained: [PartitionKey: Int] = [:]
        let quotas = quotas()
        for (index, member) in members.enumerated() {
            var sets: [(id: TopicID, partitions: [Int32])] = []
            for topic in topics where member.topics.contains(topic.id) {
                var stays: [Int32] = []
                for partition in member.current.byTopic[topic.id] ?? []
                where partition < topic.partitionCount && counts[index] < quotas[index]
                    && isRackAligned(topic, partition, member)
                {
                    let key = PartitionKey(topic.id, partition)
                    guard retained[key] == nil else { continue }
                    retained[key] = index
                    counts[index] += 1
                    stays.append(partition)
                }
                sets.append((topic.id, stays))
            }
            owned[index] = PartitionSet(sets)
        }
        var left: [(topic: AssignableTopic, partition: Int32)] = []
        for topic in topics {
            for partition in 0..<topic.partitionCount
            where retained[PartitionKey(topic.id, partition)] == nil {
                left.append((topic, partition))
            }
        }
        return left
    }

    /// Returns false if the partition has no replica in the member's rack but has one in another subscriber's rack.
    private func isRackAligned(
        _ topic: AssignableTopic, _ partition: Int32, _ member: AssignableMember
    ) -> Bool {
        guard let rack = member.rack, topic.racks.indices.contains(Int(partition)) else {
            return true
        }
        let near = topic.racks[Int(partition)]
        return near.contains(rack) || near.isDisjoint(with: racks[topic.id] ?? [])
    }

    /// Returns the index of the previous owner of each unassigned partition, if that member still subscribes.
    private func previousOwners(
        of left: [(topic: AssignableTopic, partition: Int32)]
    ) -> [PartitionKey: Int] {
        let wanted = Set(left.map { PartitionKey($0.topic.id, $0.partition) })
        var previousOwners: [PartitionKey: Int] = [:]
        for (index, member) in members.enumerated() {
            for key in member.current.keys
            where wanted.contains(key) && member.topics.contains(key.topicID) {
                previousOwners[key] = index
            }
        }
        return previousOwners
    }

    /// Returns how many partitions each member may keep. With equal subscriptions this is an even share, and the
    /// remainder goes to the members that have the most partitions, to minimize movement. Otherwise it is unlimited.
    private func quotas() -> [Int] {
        guard isHomogeneous else { return Array(repeating: .max, count: members.count) }
        let total = topics.filter { members[0].topics.contains($0.id) }
            .reduce(0) { $0 + Int($1.partitionCount) }
        let share = total / members.count
        let extra = total % members.count
        var quotas = Array(repeating: share, count: members.count)
        let most = members.indices.sorted {
            (-members[$0].current.count, $0) < (-members[$1].current.count, $1)
        }
        for index in most.prefix(extra) { quotas[index] += 1 }
        return quotas
    }

    private mutating func fill(_ left: [(topic: AssignableTopic, partition: Int32)]) {
        var additions = Array(
            repeating: [TopicID: [Int32]](), count: members.count)
        // Assign topics with few subscribers first, so that topics with many subscribers can even out the counts.
        let order = left.indices.sorted {
            let (a, b) = (
                subscribers[left[$0].topic.id]?.count ?? 0,
                subscribers[left[$1].topic.id]?.count ?? 0
            )
            return (a, $0) < (b, $1)
        }
        func assign(_ place: Int, to index: Int) {
            counts[index] += 1
            additions[index][left[place].topic.id, default: []].append(left[place].partition)
        }
        var share = BalancedAssignmentQuota(of: counts.reduce(left.count, +), having: counts)
        let far = order.filter { place in
            let (topic, partition) = left[place]
            let near = (subscribers[topic.id] ?? []).filter {
                topic.hasReplica(members[$0].rack, partition)
            }
            guard let index = leastLoadedMember(of: near), share.tryAssign(having: counts[index])
            else {
                return true
            }
            assign(place, to: index)
            return false
        }
        let previousOwners = far.isEmpty ? [:] : previousOwners(of: left)
        for place in far {
            let (topic, partition) = left[place]
            if let index = previousOwners[PartitionKey(topic.id, partition)],
                share.tryAssign(having: counts[index])
            {
                assign(place, to: index)
                continue
            }
            guard let index = leastLoadedMember(of: subscribers[left[place].topic.id] ?? []) else {
                continue
            }
            assign(place, to: index)
        }
        for index in members.indices where !additions[index].isEmpty {
            let sets = additions[index].map { (id: $0.key, partitions: $0.value) }
            owned[index] = owned[index].union(PartitionSet(sets))
        }
    }

    private func leastLoadedMember(of subscribers: [Int]) -> Int? {
        subscribers.min { counts[$0] < counts[$1] }
    }

    /// Moves partitions to members that have at least two fewer than the current owner. Each move reduces the sum of
    /// the squared counts, so the loop terminates.
    private mutating func balance() {
        var hasMoved = true
        while hasMoved {
            hasMoved = false
            let mostLoaded = members.indices.sorted { (-counts[$0], $0) < (-counts[$1], $1) }
            search: for donor in mostLoaded {
                for (topic, partitions) in owned[donor].sortedByTopic {
                    guard
                        let subscriber = (subscribers[topic] ?? []).min(by: {
                            (counts[$0], $0) < (counts[$1], $1)
                        }), counts[donor] - counts[subscriber] >= 2, let moved = partitions.last
                    else { continue }
                    owned[donor].replace(topic, by: Array(partitions.dropLast()))
                    owned[subscriber].insert(PartitionKey(topic, moved))
                    counts[donor] -= 1
                    counts[subscriber] += 1
                    hasMoved = true
                    break search
                }
            }
        }
    }
}
