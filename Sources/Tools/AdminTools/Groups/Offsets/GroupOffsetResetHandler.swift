internal import ClientRuntime
internal import Model
internal import ToolKit

/// The operations of an offset reset that depend on the group type.
protocol GroupOffsetResetHandler: Sendable {
    /// The kind of the groups whose offsets are reset.
    var kind: GroupKind { get }
    /// Loads the states of groups together, so that `state` needs no request for them.
    mutating func loadStates(of groups: [Identifier], _ admin: Admin) async
    /// Returns the group's state, such as `Stable`. Throws `rejected(groupIdNotFound)` if the group does not exist.
    func state(of group: Identifier, _ admin: Admin) async throws(ClientError) -> String
    /// Returns the group's committed offsets that are eligible for a reset.
    func committed(
        by group: Identifier, in batch: GroupOffsetBatch, _ admin: Admin
    ) async throws(ClientError) -> [TopicPartition: CommittedOffset]
    /// Returns the reason why these partitions must not be reset, or nil if the reset is allowed.
    func rejectionReason(
        for partitions: [TopicPartition], of group: Identifier,
        committed: [TopicPartition: CommittedOffset]
    ) -> String?
    /// Performs any follow-up work after a group's offsets were reset.
    func finishReset(_ group: Identifier, _ admin: Admin) async throws(ToolFailure)
}

/// The offset reset operations for consumer groups, with either the classic or the consumer protocol.
struct ConsumerGroupOffsetResetHandler: GroupOffsetResetHandler {
    let kind = GroupKind.consumer
    private var states: [Identifier: String] = [:]

    mutating func loadStates(of groups: [Identifier], _ admin: Admin) async {
        states = await admin.describeGroups(groups).mapValues(\.state)
    }

    func state(of group: Identifier, _ admin: Admin) async throws(ClientError) -> String {
        if let state = states[group] { return state }
        return try await admin.describeGroup(group).state
    }

    func committed(
        by group: Identifier, in batch: GroupOffsetBatch, _ admin: Admin
    ) async throws(ClientError) -> [TopicPartition: CommittedOffset] {
        try await batch.committedOffsets(of: group, admin)
    }

    func rejectionReason(
        for partitions: [TopicPartition], of group: Identifier,
        committed: [TopicPartition: CommittedOffset]
    ) -> String? { nil }

    func finishReset(_ group: Identifier, _ admin: Admin) async throws(ToolFailure) {}
}
