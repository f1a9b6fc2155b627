internal import Metadata
public import Model

/// A target assignment computation. It holds a snapshot of all its inputs, so it can run on any thread.
public struct TargetAssignmentTask: Sendable {
    private enum Input {
        case partitions(ConsumerGroup, MetadataImage, ConsumerAssignor)
        case tasks(StreamsGroup, ConfiguredTopology, StreamsAssignmentConfig)
    }

    public let group: Identifier
    /// Distinguishes this task from other tasks for the same group ID.
    let number: UInt64
    private let input: Input

    init(_ group: ConsumerGroup, _ image: MetadataImage, _ settings: GroupSettings, number: UInt64)
    {
        self.group = group.id
        self.number = number
        input = .partitions(group, image, group.assignor(settings))
    }

    init(
        _ group: StreamsGroup, _ plan: ConfiguredTopology,
        _ assignmentConfig: StreamsAssignmentConfig, number: UInt64
    ) {
        self.group = group.id
        self.number = number
        input = .tasks(group, plan, assignmentConfig)
    }

    /// Computes the target assignment. The result is deterministic.
    public func run() -> ComputedTargetAssignment {
        switch input {
        case .partitions(let group, let image, let assignor):
            .partitions(group.target(image, assignor, number))
        case .tasks(let group, let plan, let assignmentConfig):
            .tasks(group.target(plan, assignmentConfig, number))
        }
    }
}

/// A computed target assignment: partitions for a consumer group or tasks for a streams group.
public enum ComputedTargetAssignment: Equatable, Sendable {
    case partitions(TargetAssignment<PartitionSet>)
    case tasks(TargetAssignment<StreamsTasks>)
}

/// The target assignment of each member of a group for one group epoch.
public struct TargetAssignment<Assignment: Equatable & Sendable>: Equatable, Sendable {
    let group: Identifier
    let number: UInt64
    let epoch: Int32
    private var assignments: [Identifier: Assignment] = [:]
    /// Keyed by instance ID, because a static member may rejoin with a new member ID before the target is applied.
    private var staticAssignments: [Identifier: Assignment] = [:]

    init(group: Identifier, number: UInt64, epoch: Int32) {
        self.group = group
        self.number = number
        self.epoch = epoch
    }

    mutating func setAssignment(_ share: Assignment, to member: Identifier, _ instance: Identifier?)
    {
        if let instance { staticAssignments[instance] = share } else { assignments[member] = share }
    }

    /// Returns a member's target assignment, or nil if it was not in the group when the computation started.
    func assignment(of member: Identifier, _ instance: Identifier?) -> Assignment? {
        if let instance { staticAssignments[instance] } else { assignments[member] }
    }
}

/// The target assignment computations in flight, as a task number per group.
struct InFlightTargetAssignments: Sendable {
    private var inFlightTargets: [Identifier: UInt64] = [:]
    private var next: UInt64 = 1

    /// Registers a computation and returns its task number, or nil if the group already has one in flight.
    mutating func begin(_ group: Identifier) -> UInt64? {
        guard inFlightTargets[group] == nil else { return nil }
        inFlightTargets[group] = next
        defer { next += 1 }
        return next
    }

    /// Unregisters a computation. Returns false if its group was deleted in the meantime.
    mutating func end(_ group: Identifier, _ number: UInt64) -> Bool {
        guard inFlightTargets[group] == number else { return false }
        inFlightTargets[group] = nil
        return true
    }

    mutating func remove(_ group: Identifier) { inFlightTargets[group] = nil }
}

extension ConsumerGroup {
    fileprivate func target(
        _ image: MetadataImage, _ assignor: ConsumerAssignor, _ number: UInt64
    ) -> TargetAssignment<PartitionSet> {
        let topics = assignableTopics(in: image)
        let ids = Dictionary(uniqueKeysWithValues: topics.map { ($0.name, $0.id) })
        let members = sortedMembers.map { member in
            AssignableMember(
                id: member.id, instanceID: member.instanceID, rack: member.rackID,
                topics: Set(self.topics(of: member).compactMap { ids[$0] }),
                current: target[member.id] ?? PartitionSet())
        }
        let assignments = assignor.assign(members, topics)
        var result = TargetAssignment<PartitionSet>(group: id, number: number, epoch: epoch)
        for member in members {
            result.setAssignment(
                assignments[member.id] ?? PartitionSet(), to: member.id, member.instanceID)
        }
        return result
    }

    /// Returns true if any current member was in the group when the computation of `target` started.
    func hasAnyMember(in target: TargetAssignment<PartitionSet>) -> Bool {
        members.contains { target.assignment(of: $0.value.id, $0.value.instanceID) != nil }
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
        guard own.map({ $0.lowercased() == "true" }) ?? settings.isOffloadEnabled else {
            return false
        }
        return targetSize(in: image) >= settings.offloadThreshold
    }
}
