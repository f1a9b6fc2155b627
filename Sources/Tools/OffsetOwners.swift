internal import Client
internal import Model

/// The groups whose committed offsets are reset: what a reset must know of them.
protocol OffsetOwners: Sendable {
    /// The groups that a command is about.
    func groups(_ arguments: Arguments, _ admin: Admin) async throws(ToolFailure) -> [Identifier]
    /// As Kafka names it. Throws `refused(groupIdNotFound)` for a group that is not there.
    func state(of group: Identifier, _ admin: Admin) async throws(ClientError) -> String
    /// What a group has committed, as far as a reset may be about it.
    func committed(
        by group: Identifier, _ admin: Admin
    ) async throws(ClientError) -> [TopicPartition: CommittedOffset]
    /// Why these partitions are not to be set; nil if they may.
    func objection(
        to partitions: [TopicPartition], of group: Identifier,
        committed: [TopicPartition: CommittedOffset]
    ) -> String?
    /// The offsets of a group are set. Answers whether what had to follow was done.
    func wasReset(_ group: Identifier, _ admin: Admin) async throws(ToolFailure) -> Bool
}

/// Groups of consumers, of either protocol.
struct ConsumerOffsetOwners: OffsetOwners {
    func groups(_ arguments: Arguments, _ admin: Admin) async throws(ToolFailure) -> [Identifier] {
        try await ConsumerGroups.groups(arguments, admin)
    }

    func state(of group: Identifier, _ admin: Admin) async throws(ClientError) -> String {
        try await admin.describeGroup(group).state
    }

    func committed(
        by group: Identifier, _ admin: Admin
    ) async throws(ClientError) -> [TopicPartition: CommittedOffset] {
        try await admin.listGroupOffsets(group)
    }

    func objection(
        to partitions: [TopicPartition], of group: Identifier,
        committed: [TopicPartition: CommittedOffset]
    ) -> String? { nil }

    func wasReset(_ group: Identifier, _ admin: Admin) async throws(ToolFailure) -> Bool { true }
}
