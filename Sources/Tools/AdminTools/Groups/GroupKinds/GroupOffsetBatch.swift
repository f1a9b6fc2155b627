internal import ClientRuntime
internal import Model
internal import ToolKit

/// The committed offsets of many groups and the log offsets of their partitions, which a few requests have loaded
/// together. The offsets of a group that the batch lacks are loaded with separate requests.
struct GroupOffsetBatch {
    private var committed: [Identifier: [TopicPartition: CommittedOffset]] = [:]
    private var logOffsets: [OffsetSpec: [TopicPartition: Offset]] = [:]

    /// Creates a batch without groups.
    init() {}

    /// Loads the log offsets after the committed offsets, so that no lag is negative.
    ///
    /// - Parameter assignments: The partitions that each group needs.
    /// - Parameter addsCommitted: Whether each group also needs the partitions for which it has a committed offset.
    init(
        assignments: [Identifier: [TopicPartition]], addsCommitted: Bool = true,
        specs: [OffsetSpec], _ admin: Admin
    ) async throws(ToolFailure) {
        committed = await admin.listOffsets(ofGroups: assignments.keys.sorted())
        let partitions = Set(
            committed.flatMap {
                assignments[$0, default: []] + (addsCommitted ? Array($1.keys) : [])
            }
        ).sorted()
        for spec in specs where !partitions.isEmpty {
            logOffsets[spec] = try await Self.lookUpOffsets(partitions, spec, admin)
        }
    }

    func committedOffsets(
        of group: Identifier, _ admin: Admin
    ) async throws(ClientError) -> [TopicPartition: CommittedOffset] {
        if let offsets = committed[group] { return offsets }
        return try await admin.listGroupOffsets(group)
    }

    /// Returns log offsets that include those of a group's `partitions`. The result omits a partition whose lookup has
    /// failed, such as a partition without a leader.
    func logOffsets(
        _ spec: OffsetSpec, of partitions: [TopicPartition], in group: Identifier, _ admin: Admin
    ) async throws(ToolFailure) -> [TopicPartition: Offset] {
        if committed[group] != nil, let offsets = logOffsets[spec] { return offsets }
        return try await Self.lookUpOffsets(partitions, spec, admin)
    }

    /// Returns the log offsets of `partitions`, or nil if the batch lacks one of them.
    func loadedOffsets(_ spec: OffsetSpec, of partitions: [TopicPartition]) -> [TopicPartition:
        Offset]?
    {
        var found: [TopicPartition: Offset] = [:]
        for partition in partitions {
            guard let offset = logOffsets[spec]?[partition] else { return nil }
            found[partition] = offset
        }
        return found
    }

    private static func lookUpOffsets(
        _ partitions: [TopicPartition], _ spec: OffsetSpec, _ admin: Admin
    ) async throws(ToolFailure) -> [TopicPartition: Offset] {
        let listed = try await requireSuccess(
            await admin.listOffsets(partitions.map { (partition: $0, spec: spec) }))
        var found: [TopicPartition: Offset] = [:]
        for (partition, result) in listed {
            if case .success(let offset) = result { found[partition] = offset.offset }
        }
        return found
    }
}

extension [Identifier] {
    /// Returns the group IDs that a tool loads together before it describes the group at `position`. Returns nil if
    /// that group belongs to an earlier batch.
    func groupBatch(startingAt position: Int) -> [Identifier]? {
        guard position.isMultiple(of: Admin.groupsPerRequest) else { return nil }
        return Array(self[position...].prefix(Admin.groupsPerRequest))
    }
}
