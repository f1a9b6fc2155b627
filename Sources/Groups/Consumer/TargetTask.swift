internal import Metadata
public import Model

/// A target to be made for a group as it stood: all that it takes, so that it can be made on any thread.
public struct TargetTask: Sendable {
    private enum Work {
        case partitions(ConsumerGroup, MetadataImage, ConsumerAssignor)
        case tasks(StreamsGroup, TopologyPlan, StreamsChoices)
    }

    public let group: Identifier
    /// Tells it from others of a group of that name.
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

    /// Shares out what there is: the same on every thread and every broker.
    public func run() -> GroupTarget {
        switch work {
        case .partitions(let group, let image, let assignor):
            .partitions(group.target(image, assignor, number))
        case .tasks(let group, let plan, let choices):
            .tasks(group.target(plan, choices, number))
        }
    }
}

/// What the members of a group are to have.
public enum GroupTarget: Equatable, Sendable {
    case partitions(TargetShares<PartitionSet>)
    case tasks(TargetShares<StreamsTasks>)
}

/// What the members of a group are to have at an epoch of it.
public struct TargetShares<Share: Equatable & Sendable>: Equatable, Sendable {
    let group: Identifier
    let number: UInt64
    let epoch: Int32
    private var shares: [Identifier: Share] = [:]
    /// Of static members, who may come back under another id before the target is taken.
    private var staticShares: [Identifier: Share] = [:]

    init(group: Identifier, number: UInt64, epoch: Int32) {
        self.group = group
        self.number = number
        self.epoch = epoch
    }

    mutating func give(_ share: Share, to member: Identifier, _ instance: Identifier?) {
        if let instance { staticShares[instance] = share } else { shares[member] = share }
    }

    /// What a member is to have; nil if it was not there when the target was begun.
    func share(of member: Identifier, _ instance: Identifier?) -> Share? {
        if let instance { staticShares[instance] } else { shares[member] }
    }
}

/// The targets that are being made, by group, each with its number.
struct TargetsUnderway: Sendable {
    private var making: [Identifier: UInt64] = [:]
    private var next: UInt64 = 1

    /// A number for a target of a group; nil if one is being made.
    mutating func begin(_ group: Identifier) -> UInt64? {
        guard making[group] == nil else { return nil }
        making[group] = next
        defer { next += 1 }
        return next
    }

    /// Work on a target has ended. False if its group has ended before.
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

    /// Whether any of the members was there when a target was begun.
    func isAnyone(in target: TargetShares<PartitionSet>) -> Bool {
        members.contains { target.share(of: $0.value.id, $0.value.instanceID) != nil }
    }
}

extension ConsumerGroup {
    /// How large a target is: members times the partitions that they share, which is about how long it takes.
    func targetSize(in image: MetadataImage) -> Int {
        members.count
            * subscribedTopics.reduce(0) { $0 + (image.topic(named: $1)?.partitionCount ?? 0) }
    }

    /// Whether the group's next target is made away from the loop (KIP-1263): a large one is, unless that is
    /// forbidden.
    func isOffloaded(_ image: MetadataImage, _ settings: ConsumerGroupSettings) -> Bool {
        guard !members.isEmpty else { return false }
        let own = image.config("consumer.assignor.offload.enable", of: ConfigResource(.group, id))
        guard own.map({ $0.lowercased() == "true" }) ?? settings.offloads else { return false }
        return targetSize(in: image) >= settings.offloadMin
    }
}
