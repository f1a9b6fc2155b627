internal import Model

/// A balanced assignment that moves as few partitions as possible.
///
/// Members keep their partitions of topics they still subscribe to. An unowned partition goes to a member in a
/// replica's rack if that keeps the assignment balanced, and to the least loaded member otherwise. Then, while one
/// member has at least two more partitions than another member that could take one of them, one partition moves. Each
/// move reduces the sum of the squared loads, so the algorithm terminates.
struct StickyAssignment {
    private let members: [MemberSubscription]
    /// Each member's partitions, indexed like `members`.
    private var owned: [[TopicPartition]]
    private let subscribers: [Identifier: [Int]]

    init(
        _ members: [MemberSubscription], _ counts: [Identifier: Int32],
        _ racks: [Identifier: [Set<Identifier>]] = [:]
    ) {
        self.members = members
        owned = Array(repeating: [], count: members.count)
        var subscribers: [Identifier: [Int]] = [:]
        for (index, member) in members.enumerated() {
            for topic in member.topics { subscribers[topic, default: []].append(index) }
        }
        self.subscribers = subscribers
        let owners = Self.owners(of: members)
        let places = Dictionary(uniqueKeysWithValues: members.enumerated().map { ($1.id, $0) })
        var unowned: [TopicPartition] = []
        for partition in Assignor.partitions(members, counts) {
            if let owner = owners[partition], let place = places[owner],
                members[place].topics.contains(partition.topic)
            {
                owned[place].append(partition)
            } else {
                unowned.append(partition)
            }
        }
        assignUnowned(unowned, racks)
        balance()
    }

    /// The assigned partitions by member ID.
    var result: [Identifier: [TopicPartition]] {
        Dictionary(uniqueKeysWithValues: members.enumerated().map { ($1.id, owned[$0]) })
    }

    /// Returns the current owner of each partition. If several members claim a partition, the member with the highest
    /// generation owns it. If two members tie for the highest generation, the partition has no owner.
    static func owners(of members: [MemberSubscription]) -> [TopicPartition: Identifier] {
        var claims: [TopicPartition: (generation: Int32, member: Identifier?)] = [:]
        for member in members {
            for partition in member.owned {
                guard let claim = claims[partition], claim.generation >= member.generation else {
                    claims[partition] = (member.generation, member.id)
                    continue
                }
                if claim.generation == member.generation, claim.member != member.id {
                    claims[partition] = (claim.generation, nil)
                }
            }
        }
        return claims.compactMapValues(\.member)
    }

    /// Assigns unowned partitions to the least loaded members, starting with the partitions that have the fewest
    /// subscribers.
    private mutating func assignUnowned(
        _ partitions: [TopicPartition], _ racks: [Identifier: [Set<Identifier>]]
    ) {
        guard !partitions.isEmpty else { return }
        let ordered = partitions.sorted { a, b in
            let (first, second) = (
                subscribers[a.topic]?.count ?? 0, subscribers[b.topic]?.count ?? 0
            )
            return first != second ? first < second : a < b
        }
        let loads = owned.map(\.count)
        var share = BalancedAssignmentQuota(of: loads.reduce(partitions.count, +), having: loads)
        let far = ordered.filter { partition in
            let near = (subscribers[partition.topic] ?? []).filter {
                members[$0].sharesRack(partition, racks)
            }
            guard let least = near.min(by: { owned[$0].count < owned[$1].count }),
                share.tryAssign(having: owned[least].count)
            else { return true }
            owned[least].append(partition)
            return false
        }
        for partition in far {
            let candidates = subscribers[partition.topic] ?? []
            guard let least = candidates.min(by: { owned[$0].count < owned[$1].count }) else {
                continue
            }
            owned[least].append(partition)
        }
    }

    private mutating func balance() {
        while let (partition, from, to) = findBestMove() {
            owned[from].remove(at: partition)
            owned[to].append(moved)
        }
    }
    /// The partition that the last call to `findBestMove` chose to move.
    private var moved = TopicPartition("", 0)

    /// Returns the next partition move that improves the balance, from the most loaded member that can give a partition
    /// to a less loaded member.
    private mutating func findBestMove() -> (partition: Int, from: Int, to: Int)? {
        let fullest = members.indices.sorted { owned[$0].count > owned[$1].count }
        for from in fullest {
            var best: (partition: Int, from: Int, to: Int)?
            var tried: Set<Identifier> = []
            for (index, partition) in owned[from].enumerated().reversed() {
                guard tried.insert(partition.topic).inserted else { continue }
                let candidates = subscribers[partition.topic] ?? []
                guard let least = candidates.min(by: { owned[$0].count < owned[$1].count }) else {
                    continue
                }
                guard owned[least].count + 1 < owned[from].count else { continue }
                if let known = best, owned[known.to].count <= owned[least].count { continue }
                best = (index, from, least)
            }
            if let best {
                moved = owned[from][best.partition]
                return best
            }
        }
        return nil
    }
}
