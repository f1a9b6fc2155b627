internal import Model

extension Assignor {
    /// Assigns the partitions in `counts` (partition count by topic) to the members. The result has an entry for every
    /// member. Each partition of a subscribed topic gets exactly one owner, or none if a cooperative rebalance requires
    /// its previous owner to revoke it first.
    ///
    /// - Parameter racks: The known replica racks of each partition, by topic. The range and sticky assignors prefer
    ///   members in the same rack as a replica (KIP-881).
    func assign(
        _ members: [GroupMember], counts: [Identifier: Int32],
        racks: [Identifier: [Set<Identifier>]] = [:]
    ) -> [Identifier: [TopicPartition]] {
        let members = members.sorted(by: GroupMember.precedes)
        var result: [Identifier: [TopicPartition]]
        switch self {
        case .range: result = Self.ranges(members, counts, racks)
        case .roundRobin: result = Self.circle(members, counts)
        case .sticky: result = StickyAssignment(members, counts, racks).result
        case .cooperativeSticky:
            result = StickyAssignment(members, counts, racks).result
            Self.holdBack(&result, members)
        }
        for member in members { result[member.id, default: []].sort() }
        return result
    }

    /// Returns all partitions of the subscribed topics in ascending order.
    static func partitions(
        _ members: [GroupMember], _ counts: [Identifier: Int32]
    ) -> [TopicPartition] {
        let topics = Set(members.flatMap(\.topics)).sorted()
        return topics.flatMap { topic in
            (0..<(counts[topic] ?? 0)).map { TopicPartition(topic, $0) }
        }
    }

    /// A key that groups topics with the same subscribers and the same partition count.
    private struct Audience: Hashable {
        /// The subscribers, as indices into the member list.
        let readers: [Int]
        let count: Int32
    }

    /// Assigns each member a contiguous range of each topic's partitions; the first members get one extra. Topics with
    /// the same partition count and subscribers are split identically, regardless of racks, so that co-partitioned data
    /// goes to the same member.
    private static func ranges(
        _ members: [GroupMember], _ counts: [Identifier: Int32],
        _ racks: [Identifier: [Set<Identifier>]]
    ) -> [Identifier: [TopicPartition]] {
        var topics: [Audience: [Identifier]] = [:]
        for topic in Set(members.flatMap(\.topics)).sorted() {
            let readers = members.indices.filter { members[$0].topics.contains(topic) }
            topics[Audience(readers: readers, count: counts[topic] ?? 0), default: []].append(topic)
        }
        var result: [Identifier: [TopicPartition]] = [:]
        for (audience, topics) in topics {
            let shares = RangeShare.split(
                audience.count, among: audience.readers.count
            ) { reader, partition in
                let member = members[audience.readers[reader]]
                return topics.allSatisfy { member.isNear(TopicPartition($0, partition), racks) }
            }
            for (reader, share) in zip(audience.readers, shares) {
                result[members[reader].id, default: []] += topics.flatMap { topic in
                    share.map { TopicPartition(topic, $0) }
                }
            }
        }
        return result
    }

    /// Assigns each partition to the next member in round-robin order that subscribes to its topic.
    private static func circle(
        _ members: [GroupMember], _ counts: [Identifier: Int32]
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
    private static func holdBack(
        _ result: inout [Identifier: [TopicPartition]], _ members: [GroupMember]
    ) {
        let owners = StickyAssignment.owners(of: members)
        for member in members {
            result[member.id]?.removeAll { partition in
                owners[partition].map { $0 != member.id } ?? false
            }
        }
    }
}

extension GroupMember {
    /// Returns true if the partition has a replica in the member's rack.
    func isNear(_ partition: TopicPartition, _ racks: [Identifier: [Set<Identifier>]]) -> Bool {
        guard let rack, let places = racks[partition.topic],
            places.indices.contains(Int(partition.partition))
        else { return false }
        return places[Int(partition.partition)].contains(rack)
    }
}
