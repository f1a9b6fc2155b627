internal import Model

/// The reconciliation state of a member.
enum MemberReconciliationState: Int8, Sendable {
    /// The member is fully reconciled at its epoch.
    case stable = 1
    /// The member must revoke partitions before it can advance to the next epoch.
    case unrevoked = 2
    /// The member is at the target epoch and waits for other members to revoke partitions.
    case unreleased = 3
}

/// The session timeout and protocols of a classic protocol member in a consumer group (KIP-848 online migration).
struct ClassicProtocolMetadata: Equatable, Sendable {
    var sessionTimeout: Duration
    var protocols: [ClassicProtocol]
}

/// A member of a consumer group.
struct ConsumerMember: Equatable, Sendable {
    let id: Identifier
    var instanceID: Identifier?
    var rackID: Identifier?
    var client = GroupClientInfo(id: "", host: "")
    /// The rebalance timeout: how long the member may take to revoke partitions.
    var rebalanceTimeout = Duration.seconds(300)
    /// The subscribed topic names, sorted.
    var topics: [Identifier] = []
    var pattern: Identifier?
    var assignor: String?
    /// Set if the member uses the classic protocol.
    var classic: ClassicProtocolMetadata?

    /// The member epoch: the target epoch that it has reached, or -2 for a static member that left temporarily.
    var epoch: Int32 = 0
    var previousEpoch: Int32 = 0
    var state = MemberReconciliationState.stable
    var assigned = PartitionSet()
    /// The partitions that the member still owns and must revoke.
    var revoking = PartitionSet()
    /// The epoch at which each partition in `assigned` or `revoking` was assigned to the member (KIP-1251).
    var assignmentEpochs: [PartitionKey: Int32] = [:]

    init(id: Identifier) { self.id = id }

    var hasLeftTemporarily: Bool { epoch == MemberEpoch.temporaryLeave }

    /// The error code, in the member's protocol, for a request with the wrong epoch.
    var staleEpochError: ErrorCode { classic == nil ? .staleMemberEpoch : .illegalGeneration }

    /// Returns true if the member has owned the partition continuously since epoch `old`. It may then commit offsets
    /// for the partition with that older epoch.
    func hasOwned(_ key: PartitionKey, sinceEpoch old: Int32) -> Bool {
        assignmentEpochs[key].map { $0 <= old } ?? false
    }
}
