internal import Model

extension Assignor {
    /// Assigns the partitions in `counts` (partition count by topic) to the members. The result has an entry for every
    /// member. Each partition of a subscribed topic gets exactly one owner, or none if a cooperative rebalance requires
    /// its previous owner to revoke it first.
    ///
    /// - Parameter racks: The known replica racks of each partition, by topic. The range and sticky assignors prefer
    ///   members in the same rack as a replica (KIP-881).
    func assign(
        _ members: [MemberSubscription], counts: [Identifier: Int32],
        racks: [Identifier: [Set<Identifier>]] = [:]
    ) -> [Identifier: [TopicPartition]] {
        let members = members.sorted(by: MemberSubscription.precedes)
        var result: [Identifier: [TopicPartition]]
        switch self {
        case .range: result = Self.assignRanges(members, counts, racks)
        case .roundRobin: result = Self.assignRoundRobin(members, counts)
        case .sticky: result = StickyAssignment(members, counts, racks).result
        case .cooperativeSticky:
            result = StickyAssignment(members, counts, racks).result
            Self.withholdOwnedPartitions(&result, members)
        }
        for member in members { result[member.id, default: []].sort() }
        return result
    }

    /// Returns all partitions of the subscribed topics in ascending order.
    static func partitions(
        _ members: [MemberSubscription], _ counts: [Identifier: Int32]
    ) -> [TopicPartition] {
        let topics = Set(members.flatMap(\.topics)).sorted()
        return topics.flatMap { topic in
            (0..<(counts[topic] ?? 0)).map { TopicPartition(topic, $0) }
        }
    }

    /// A key that groups topics with the same subscribers and the same partition count.
    private struct CopartitionKey: Hashable {
        /// The subscribers, as indices into the member list.
        let subscribers: [Int]
        let count: Int32
    }

    /// Assigns each member a contiguous range of each topic's partitions. If the partitions do not divide evenly, the
    /// first members get one extra. Topics with the same partition count and subscribers are split identically,
    /// regardless of racks, so that co-partitioned data goes to the same member.
    private static func assignRanges(
        _ members: [MemberSubscription], _ counts: [Identifier: Int32],
        _ racks: [Identifier: [Set<Identifier>]]
    ) -> [Identifier: [TopicPartition]] {
        var topics: [CopartitionKey: [Identifier]] = [:]
        for topic in Set(members.flatMap(\.topics)).sorted() {
            let subscribers = members.indices.filter { members[$0].topics.contains(topic) }
            topics[CopartitionKey(subscribers: subscribers, count: counts[topic] ?? 0), default: []]
                .append(topic)
        }
        var result: [Identifier: [TopicPartition]] = [:]
        for (key, topics) in topics {
            let shares = RangeAssignment.split(
                key.count, among: key.subscribers.count
            ) { subscriber, partition in
                let member = members[key.subscribers[subscriber]]
                return topics.allSatisfy { member.sharesRack(TopicPartition($0, partition), racks) }
            }
            for (subscriber, share) in zip(key.subscribers, shares) {
                result[members[subscriber].id, default: []] += topics.flatMap { topic in
                    share.map { TopicPartition(topic, $0) }
                }
            }
        }
        return result
    }

    /// Assigns each partition to the next member in round-robin order that subscribes to its topic.
    private static func assignRoundRobin(
        _ members: [MemberSubscription], _ counts: [Identifier: Int32]
    ) -> [Identifier: [TopicPartition]] {
        var result: [Identifier: [TopicPartition]] = [:]
        var next = 0
        for partition in partitions(members, counts) {
            while !members[next].topics.contains(partition.topic) {
                next = (next + 1) % members.count
            }
            result[members[next].id, default: []].append(partition)
            next = (next + 1) % members.count
        }
        return result
    }

    /// Leaves a partition unassigned in this rebalance if another member still owns it. That member revokes the
    /// partition, and the next rebalance assigns it (KIP-429).
    private static func withholdOwnedPartitions(
        _ result: inout [Identifier: [TopicPartition]], _ members: [MemberSubscription]
    ) {
        let owners = StickyAssignment.owners(of: members)
        for member in members {
            result[member.id]?.removeAll { partition in
                owners[partition].map { $0 != member.id } ?? false
            }
        }
    }
}

extension MemberSubscription {
    /// Returns true if the partition has a replica in the member's rack.
    func sharesRack(_ partition: TopicPartition, _ racks: [Identifier: [Set<Identifier>]]) -> Bool {
        guard let rack, let places = racks[partition.topic],
            places.indices.contains(Int(partition.partition))
        else { return false }
        return places[Int(partition.partition)].contains(rack)
    }
}
