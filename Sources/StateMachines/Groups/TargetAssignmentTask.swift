internal import Metadata
public import Model

/// A target assignment computation. It holds a snapshot of all its inputs, so it can run on any thread.
public struct TargetAssignmentTask: Sendable {
    private enum Input {
        case partitions(ConsumerGroup, MetadataImage, ConsumerAssignor)
        case tasks(
            StreamsGroup, ConfiguredTopology, StreamsAssignmentConfig,
            [Identifier: StreamsTaskProgress])
    }

    public let group: Identifier
    /// A number that distinguishes this assignment computation from others for the same group ID.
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
        _ assignmentConfig: StreamsAssignmentConfig, progress: [Identifier: StreamsTaskProgress],
        number: UInt64
    ) {
        self.group = group.id
        self.number = number
        input = .tasks(group, plan, assignmentConfig, progress)
    }

    /// Computes the target assignment. The result is deterministic.
    public func run() -> ComputedTargetAssignment {
        switch input {
        case .partitions(let group, let image, let assignor):
            .partitions(group.target(image, assignor, number))
        case .tasks(let group, let plan, let assignmentConfig, let progress):
            .tasks(group.target(plan, assignmentConfig, progress: progress, number))
        }
    }
}

/// A computed target assignment: partitions for a consumer group or tasks for a streams group.
public enum ComputedTargetAssignment: Equatable, Sendable {
    case partitions(TargetAssignment<PartitionSet>)
    case tasks(TargetAssignment<StreamsTasks>)
}
