internal import Model

/// The session timeout and protocols of a classic protocol member in a consumer group (KIP-848 online migration).
struct ClassicProtocolMetadata: Equatable, Sendable {
    var sessionTimeout: Duration
    var protocols: [ClassicProtocol]
}

/// A member of a consumer group.
struct ConsumerMember: ReconcilingMember, Equatable {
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
    /// The member's classic protocol metadata, or nil if it uses the consumer protocol.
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

    /// True if a joining member with the same instance ID may replace this static member. This is allowed after a
    /// temporary leave. It is always allowed for static classic members, which send no LeaveGroup request.
    var isReplaceable: Bool { hasLeftTemporarily || classic != nil }

    /// The error code for a request with the wrong epoch: STALE_MEMBER_EPOCH, or ILLEGAL_GENERATION for a classic
    /// member.
    var staleEpochError: ErrorCode { classic == nil ? .staleMemberEpoch : .illegalGeneration }

    /// Returns a copy of this static member with a new member ID.
    func withMemberID(_ id: Identifier) -> ConsumerMember {
        var next = ConsumerMember(id: id)
        next.instanceID = instanceID
        next.rackID = rackID
        next.client = client
        next.rebalanceTimeout = rebalanceTimeout
        next.topics = topics
        next.pattern = pattern
        next.assignor = assignor
        next.classic = classic
        next.assigned = assigned
        return next
    }
}
