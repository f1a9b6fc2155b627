public import Model

/// The history of one consumer group's assignments, reads and offset commits. It checks the group invariants.
///
/// Members run on hosts without faults, and a member that crashes is removed from the history at once. A session can
/// therefore expire only during a broker outage that lasts as long as the session timeout: see
/// `sessionsMayHaveExpired`.
public final class GroupBook {
    private let report: (Rule, String) -> Void
    let timeline: Timeline
    private var owners: [TopicPartition: Int] = [:]
    /// The highest offset whose commit was acknowledged.
    private var kept: [TopicPartition: Offset] = [:]
    /// Partitions whose new owner has not read from them yet.
    private var isFresh: Set<TopicPartition> = []
    private var reached: [TopicPartition: Offset] = [:]
    /// Members that the coordinator may have expelled without their knowledge.
    private var possiblyExpelled: Set<Int> = []
    /// The number of acknowledged offset commits.
    public private(set) var commitCount = 0
    /// The total number of partitions assigned to members over the run.
    public private(set) var assignmentCount = 0

    public init(_ timeline: Timeline, report: @escaping (Rule, String) -> Void) {
        self.timeline = timeline
        self.report = report
    }

    /// The number of partitions that have an owner.
    public var ownedCount: Int { owners.count }

    /// The number of partitions that each owner has, in ascending order.
    public var shares: [Int] {
        var counts: [Int: Int] = [:]
        for owner in owners.values { counts[owner, default: 0] += 1 }
        return counts.values.sorted()
    }

    /// Returns the highest position that any member has reached in the partition.
    public func position(of place: TopicPartition) -> Offset { reached[place] ?? .zero }

    public func assigned(_ partitions: [TopicPartition], to member: Int) {
        assignmentCount += partitions.count
        possiblyExpelled.remove(member)
        for place in partitions {
            if let other = owners[place], other != member, !possiblyExpelled.contains(other) {
                report(
                    .groupOwnersAreAlone,
                    "\(place) is assigned to member \(member) while member \(other) owns it")
            }
            owners[place] = member
            isFresh.insert(place)
        }
    }

    /// Records that an outage has lasted for a whole session timeout. The coordinator may now reassign the partitions
    /// of a member that could not reach it, while that member still reads them. Kafka's group protocols fence the
    /// commits of such a member and not its reads, so each current owner is exempt from exclusive ownership until its
    /// next assignment.
    func sessionsMayHaveExpired() { possiblyExpelled.formUnion(owners.values) }

    /// Checks a member's standby assignment. A member must not be both active and standby for a partition.
    public func copied(_ partitions: [TopicPartition], by member: Int) {
        for place in partitions where owners[place] == member {
            report(.groupOwnersAreAlone, "member \(member) is both active and standby for \(place)")
        }
    }

    public func released(_ partitions: [TopicPartition], by member: Int) {
        for place in partitions where owners[place] == member { owners[place] = nil }
    }

    public func gone(_ member: Int) { owners = owners.filter { $0.value != member } }

    public func read(
        _ place: TopicPartition, from first: Offset, to next: Offset, by member: Int
    ) {
        if owners[place] != member {
            guard !possiblyExpelled.contains(member) else {
                reached[place] = max(reached[place] ?? .zero, next)
                return
            }
            report(.groupOwnersAreAlone, "member \(member) reads \(place), which it does not own")
        }
        if isFresh.remove(place) != nil {
            let least = kept[place] ?? .zero
            if first < least {
                report(
                    .groupCommitsAreKept,
                    "\(place) is read from \(first) by member \(member), though \(least) is committed"
                )
            }
        }
        // An unacknowledged commit may have taken effect, but no commit can exceed the highest position read.
        let most = reached[place] ?? .zero
        if first > most {
            report(
                .groupCommitsAreKept,
                "member \(member) skips records of \(place): \(most) to \(first)")
        }
        reached[place] = max(reached[place] ?? .zero, next)
    }

    public func committed(_ offsets: [TopicPartition: Offset]) {
        commitCount += 1
        for (place, offset) in offsets { kept[place] = max(kept[place] ?? .zero, offset) }
    }
}
