internal import Metadata
public import Model

/// A target assignment computation. It holds a snapshot of all its inputs, so it can run on any thread.
public struct TargetTask: Sendable {
    private enum Work {
        case partitions(ConsumerGroup, MetadataImage, ConsumerAssignor)
        case tasks(StreamsGroup, TopologyPlan, StreamsChoices)
    }

    public let group: Identifier
    /// Distinguishes this task from other tasks for the same group ID.
    let number: UInt64
    private let work: Work

    init(_ group: ConsumerGroup, _ image: MetadataImage, _ settings: GroupSettings, number: UInt64)
    {
        self.group = group.id
        self.number = number
        work = .partitions(group, image, group.assignor(settings))
    }

    init(
        _ group: StreamsGroup, _ plan: TopologyPlan, _ choices: StreamsChoices, number: UInt64
    ) {
        self.group = group.id
        self.number = number
        work = .tasks(group, plan, choices)
    }

    /// Computes the target assignment. The result is deterministic.
    public func run() -> GroupTarget {
        switch work {
        case .partitions(let group, let image, let assignor):
            .partitions(group.target(image, assignor, number))
        case .tasks(let group, let plan, let choices):
            .tasks(group.target(plan, choices, number))
        }
    }
}

/// A computed target assignment: partitions for a consumer group or tasks for a streams group.
public enum GroupTarget: Equatable, Sendable {
    case partitions(TargetShares<PartitionSet>)
    case tasks(TargetShares<StreamsTasks>)
}

/// The target assignment of each member of a group for one group epoch.
public struct TargetShares<Share: Equatable & Sendable>: Equatable, Sendable {
    let group: Identifier
    let number: UInt64
    let epoch: Int32
    private var shares: [Identifier: Share] = [:]
    /// Keyed by instance ID, because a static member may rejoin with a new member ID before the target is applied.
    private var staticShares: [Identifier: Share] = [:]

    init(group: Identifier, number: UInt64, epoch: Int32) {
        self.group = group
        self.number = number
        self.epoch = epoch
    }

    mutating func give(_ share: Share, to member: Identifier, _ instance: Identifier?) {
        if let instance { staticShares[instance] = share } else { shares[member] = share }
    }

    /// Returns a member's target assignment, or nil if it was not in the group when the computation started.
    func share(of member: Identifier, _ instance: Identifier?) -> Share? {
        if let instance { staticShares[instance] } else { shares[member] }
    }
}

/// The target assignment computations in flight, as a task number per group.
struct TargetsUnderway: Sendable {
    private var making: [Identifier: UInt64] = [:]
    private var next: UInt64 = 1

    /// Registers a computation and returns its task number, or nil if the group already has one in flight.
    mutating func begin(_ group: Identifier) -> UInt64? {
        guard making[group] == nil else { return nil }
        making[group] = next
        defer { next += 1 }
        return next
    }

    /// Unregisters a computation. Returns false if its group was deleted in the meantime.
    mutating func end(_ group: Identifier, _ number: UInt64) -> Bool {
        guard making[group] == number else { return false }
        making[group] = nil
        return true
    }

    mutating func forget(_ group: Identifier) { making[group] = nil }
}

extension ConsumerGroup {
    fileprivate func target(
        _ image: MetadataImage, _ assignor: ConsumerAssignor, _ number: UInt64
    ) -> TargetShares<PartitionSet> {
        let topics = assignableTopics(in: image)
        let ids = Dictionary(uniqueKeysWithValues: topics.map { ($0.name, $0.id) })
        let members = membersInOrder.map { member in
            AssignableMember(
                id: member.id, instanceID: member.instanceID, rack: member.rackID,
                topics: Set(self.topics(of: member).compactMap { ids[$0] }),
                current: target[member.id] ?? PartitionSet())
        }
        let shares = assignor.assign(members, topics)
        var made = TargetShares<PartitionSet>(group: id, number: number, epoch: epoch)
        for member in members {
            made.give(shares[member.id] ?? PartitionSet(), to: member.id, member.instanceID)
        }
        return made
    }

    /// Returns true if any current member was in the group when the computation of `target` started.
    func isAnyone(in target: TargetShares<PartitionSet>) -> Bool {
        members.contains { target.share(of: $0.value.id, $0.value.instanceID) != nil }
    }
}

extension ConsumerGroup {
    /// Estimates the cost of computing the target assignment as members times subscribed partitions.
    func targetSize(in image: MetadataImage) -> Int {
        members.count
            * subscribedTopics.reduce(0) { $0 + (image.topic(named: $1)?.partitionCount ?? 0) }
    }

    /// Returns true if the group is large enough for its target assignment to be computed off the event loop, and
    /// offloading is enabled (KIP-1263).
    func isOffloaded(_ image: MetadataImage, _ settings: ConsumerGroupSettings) -> Bool {
        guard !members.isEmpty else { return false }
        let own = image.config("consumer.assignor.offload.enable", of: ConfigResource(.group, id))
        guard own.map({ $0.lowercased() == "true" }) ?? settings.offloads else { return false }
        return targetSize(in: image) >= settings.offloadMin
    }
}
