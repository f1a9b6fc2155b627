public import Model

/// The history of one consumer group's assignments, reads and offset commits. It checks the group invariants.
///
/// Members run on hosts without faults, and a member that crashes is removed from the history at once. A session can
/// therefore expire only during a broker outage that lasts as long as the session timeout: see
/// `sessionsMayHaveExpired`.
public final class GroupHistory {
    private let report: (Invariant, String) -> Void
    package let timeline: Timeline
    private var owners: [TopicPartition: Int] = [:]
    /// The highest offset of each partition that the group has successfully committed.
    private var committedOffsets: [TopicPartition: Offset] = [:]
    /// Newly assigned partitions that their group member has not read from yet.
    private var unreadPartitions: Set<TopicPartition> = []
    private var highestPositions: [TopicPartition: Offset] = [:]
    /// Members that the coordinator may have removed from the group without their knowledge.
    private var possiblyExpelled: Set<Int> = []
    /// The number of acknowledged offset commits.
    public private(set) var commitCount = 0
    /// The total number of partitions assigned to members during the simulation.
    public private(set) var assignmentCount = 0

    public init(_ timeline: Timeline, report: @escaping (Invariant, String) -> Void) {
        self.timeline = timeline
        self.report = report
    }

    /// The number of partitions that are assigned to a group member.
    public var ownedCount: Int { owners.count }

    /// The number of partitions assigned to each group member, in ascending order.
    public var partitionCountsByOwner: [Int] {
        var counts: [Int: Int] = [:]
        for owner in owners.values { counts[owner, default: 0] += 1 }
        return counts.values.sorted()
    }

    /// Returns the highest position that any member has reached in the partition.
    public func position(of topicPartition: TopicPartition) -> Offset {
        highestPositions[topicPartition] ?? .zero
    }

    public func assigned(_ partitions: [TopicPartition], to member: Int) {
        assignmentCount += partitions.count
        possiblyExpelled.remove(member)
        for topicPartition in partitions {
            if let other = owners[topicPartition], other != member,
                !possiblyExpelled.contains(other)
            {
                report(
                    .partitionOwnershipIsExclusive,
                    "\(topicPartition) is assigned to member \(member) while member \(other) owns it"
                )
            }
            owners[topicPartition] = member
            unreadPartitions.insert(topicPartition)
        }
    }

    /// Records that an outage has lasted for a whole session timeout. The coordinator may now reassign the partitions
    /// of a member that could not reach it, while that member still reads them. Kafka's group protocols fence the
    /// commits of such a member and not its reads, so each current owner is exempt from exclusive ownership until its
    /// next assignment.
    package func sessionsMayHaveExpired() { possiblyExpelled.formUnion(owners.values) }

    /// Checks a member's standby assignment. A member must not be both active and standby for a partition.
    public func assignedStandby(_ partitions: [TopicPartition], by member: Int) {
        for topicPartition in partitions where owners[topicPartition] == member {
            report(
                .partitionOwnershipIsExclusive,
                "member \(member) is both active and standby for \(topicPartition)")
        }
    }

    public func released(_ partitions: [TopicPartition], by member: Int) {
        for topicPartition in partitions where owners[topicPartition] == member {
            owners[topicPartition] = nil
        }
    }

    public func removeMember(_ member: Int) { owners = owners.filter { $0.value != member } }

    public func read(
        _ topicPartition: TopicPartition, from first: Offset, to next: Offset, by member: Int
    ) {
        if owners[topicPartition] != member {
            guard !possiblyExpelled.contains(member) else {
                highestPositions[topicPartition] = max(
                    highestPositions[topicPartition] ?? .zero, next)
                return
            }
            report(
                .partitionOwnershipIsExclusive,
                "member \(member) reads \(topicPartition), which it does not own")
        }
        if unreadPartitions.remove(topicPartition) != nil {
            let least = committedOffsets[topicPartition] ?? .zero
            if first < least {
                report(
                    .groupCommitsAreKept,
                    "\(topicPartition): member \(member) started at \(first), below the committed offset \(least)"
                )
            }
        }
        // An unacknowledged commit may have taken effect, but no commit can exceed the highest position read.
        let most = highestPositions[topicPartition] ?? .zero
        if first > most {
            report(
                .groupCommitsAreKept,
                "member \(member) skips records of \(topicPartition): \(most) to \(first)")
        }
        highestPositions[topicPartition] = max(highestPositions[topicPartition] ?? .zero, next)
    }

    public func committed(_ offsets: [TopicPartition: Offset]) {
        commitCount += 1
        for (topicPartition, offset) in offsets {
            committedOffsets[topicPartition] = max(
                committedOffsets[topicPartition] ?? .zero, offset)
        }
    }
}
