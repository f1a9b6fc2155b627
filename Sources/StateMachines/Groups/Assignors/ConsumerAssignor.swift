internal import Model

/// The assignor's input for one member.
struct AssignableMember: Equatable, Sendable {
    let id: Identifier
    let instanceID: Identifier?
    let rack: Identifier?
    /// The IDs of the topics that the member subscribes to.
    let topics: Set<TopicID>
    /// The member's previous target assignment.
    let current: PartitionSet
}

/// The assignor's input for one topic.
struct AssignableTopic: Equatable, Sendable {
    let id: TopicID
    let name: Identifier
    let partitionCount: Int32
    /// The racks that host a replica, indexed by partition. Empty if no broker has a rack.
    let racks: [Set<Identifier>]

    func hasReplica(_ rack: Identifier?, _ partition: Int32) -> Bool {
        guard let rack, racks.indices.contains(Int(partition)) else { return false }
        return racks[Int(partition)].contains(rack)
    }
}

/// A server-side partition assignor. Each is a pure function and gives the same result on every broker.
enum ConsumerAssignor: String, Sendable {
    /// Balances partitions as evenly as possible while moving as few as possible.
    case uniform
    /// Assigns each member a contiguous range of each topic's partitions. Topics that are consumed together are split
    /// in the same way.
    case range

    /// Returns each member's target assignment. `members` must be sorted by ID and `topics` by name.
    func assign(
        _ members: [AssignableMember], _ topics: [AssignableTopic]
    ) -> [Identifier: PartitionSet] {
        switch self {
        case .uniform: UniformAssignor(members, topics).result()
        case .range: Self.range(members, topics)
        }
    }

    private static func range(
        _ members: [AssignableMember], _ topics: [AssignableTopic]
    ) -> [Identifier: PartitionSet] {
        var result: [Identifier: PartitionSet] = [:]
        for member in members { result[member.id] = PartitionSet() }
        // Static members come first, in the order of their instance IDs, so that they keep their partitions when
        // their member IDs change and when dynamic members join.
        let orderedMembers = members.sorted {
            ($0.instanceID == nil ? 1 : 0, $0.instanceID ?? $0.id)
                < ($1.instanceID == nil ? 1 : 0, $1.instanceID ?? $1.id)
        }
        var subscriberGroups: [SubscriberGroup: [AssignableTopic]] = [:]
        for topic in topics {
            let subscribers = orderedMembers.indices.filter {
                orderedMembers[$0].topics.contains(topic.id)
            }
            guard !subscribers.isEmpty else { continue }
            subscriberGroups[
                SubscriberGroup(subscribers: subscribers, count: topic.partitionCount), default: []
            ]
            .append(topic)
        }
        for (subscriberGroup, topics) in subscriberGroups {
            let shares = RangeAssignment.split(
                subscriberGroup.count, among: subscriberGroup.subscribers.count
            ) { subscriber, partition in
                let rack = orderedMembers[subscriberGroup.subscribers[subscriber]].rack
                return topics.allSatisfy { $0.hasReplica(rack, partition) }
            }
            for (subscriber, share) in zip(subscriberGroup.subscribers, shares) {
                for topic in topics {
                    result[orderedMembers[subscriber].id]?.replace(topic.id, by: share)
                }
            }
        }
        return result
    }

    /// A key that groups topics by their subscribers and partition count. The range assignor splits topics with equal
    /// keys identically, even at the cost of rack locality.
    private struct SubscriberGroup: Hashable {
        /// The subscribers' indices in the sorted member list.
        let subscribers: [Int]
        let count: Int32
    }
}
