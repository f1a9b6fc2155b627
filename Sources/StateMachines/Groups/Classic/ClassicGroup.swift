internal import Bytes
internal import InternalRecords
internal import Model

/// The state machine of a classic protocol group. Members join through the coordinator, and the group leader computes
/// the assignment. Kafka's class has the same name.
///
/// ```
///            ┌────────── a member joins or leaves ──────────┐
///            ▼                                              │
///   empty ─► preparing ── all joined, or timeout ───► completing ── leader's assignment stored ─► stable
///     ▲         │                                        │                                          │
///     └─────────┴── no members left ─────────────────────┴───── a member joins, leaves, changes ────┘
/// ```
///
/// The log stores the last completed generation: its members, subscriptions and assignments. All other state is in
/// memory only. After a failover, members of the stored generation continue and all others must rejoin. Requests
/// therefore change this group directly, and its records are not replayed while it is in memory.
///
/// Invariants: `generation` increases by one with each completed join phase. A waiting member holds one ticket, which
/// gets exactly one response. The leader of a non-empty group is one of its members.
struct ClassicGroup: Sendable {
    enum Phase: Equatable, Sendable {
        case empty
        /// The group waits for members to rejoin. `isInitial` means that it was empty and the initial delay applies.
        case preparing(isInitial: Bool)
        /// Members wait for the leader's assignment.
        case completing
        case stable

        /// Kafka's name for the group state, such as `PreparingRebalance`.
        var name: String {
            switch self {
            case .empty: "Empty"
            case .preparing: "PreparingRebalance"
            case .completing: "CompletingRebalance"
            case .stable: "Stable"
            }
        }

        var isPreparing: Bool { if case .preparing = self { true } else { false } }
    }

    let id: Identifier
    var phase = Phase.empty
    var generation: Int32 = 0
    /// The group's protocol type, such as `consumer` or `connect`. It is nil for a group that only stores offsets.
    var protocolType: Identifier?
    /// The protocol selected for this generation.
    var protocolName: Identifier?
    var leader: Identifier?
    var members: [Identifier: ClassicMember] = [:]
    /// The member IDs of static members, keyed by instance ID (KIP-345).
    var staticMembers: [Identifier: Identifier] = [:]
    /// Member IDs that were assigned but not yet used to join, with their expiry times (KIP-394).
    var pendingJoins: [Identifier: Instant] = [:]
    /// The members of this generation that have not sent SyncGroup yet.
    var pendingSyncs: Set<Identifier> = []
    /// The number of members that support each protocol.
    var protocolSupportCounts: [Identifier: Int] = [:]
    /// How many members wait for the join phase to end.
    var awaitingJoin = 0
    /// The topics that the members subscribe to, or nil if their subscriptions cannot be decoded.
    var subscribedTopics: Set<Identifier>?
    /// The time of the group's last state change, as stored in its metadata record.
    var stateTime: Timestamp?

    /// The deadline of the current join phase.
    var joinDeadline: Instant?
    /// How much longer the initial rebalance delay may be extended beyond `joinDeadline`.
    var initialRemaining = Duration.zero
    /// True if a member joined during the current round of the initial delay.
    var hasNewMember = false
    var syncDeadline: Instant?
    var nextNumber: UInt64 = 0

    var rebalance: OngoingRebalance?
    /// True if the group must rebalance after it is loaded, because its metadata record specifies no leader. This
    /// happens after a downgrade from the consumer protocol.
    var needsRebalanceAfterLoad = false

    init(id: Identifier) { self.id = id }

    // MARK: Queries

    /// The members in the order in which they joined.
    var sortedMembers: [ClassicMember] { members.values.sorted { $0.joinOrder < $1.joinOrder } }

    var allHaveJoined: Bool { members.count == awaitingJoin && pendingJoins.isEmpty }

    var rebalanceProgress: RebalanceProgress? {
        guard var progress = rebalance?.progress else { return nil }
        if phase.isPreparing {
            progress.deadline = joinDeadline
            progress.awaitedMembers = sortedMembers.filter { !$0.isAwaitingJoin }.map(\.id)
        } else {
            progress.deadline = syncDeadline
            progress.awaitedMembers =
                leader.flatMap { pendingSyncs.contains($0) ? [$0] : nil } ?? []
        }
        return progress
    }

    /// The group's rebalance timeout: the largest rebalance timeout of any member.
    var maxRebalanceTimeout: Duration { members.values.map(\.rebalanceTimeout).max() ?? .zero }

    /// Returns true if a joining member's protocol type and protocols are compatible with the group.
    func supports(_ type: Identifier, _ protocols: [ClassicProtocol]) -> Bool {
        if phase == .empty { return !type.isEmpty && !protocols.isEmpty }
        return type == protocolType
            && protocols.contains { (protocolSupportCounts[$0.name] ?? 0) == members.count }
    }

    /// The protocols that all members support.
    private var candidates: Set<Identifier> {
        Set(protocolSupportCounts.lazy.filter { $0.value == members.count }.map(\.key))
    }

    /// Selects the protocol that most members prefer among those that all support. The earliest member breaks a tie.
    func selectProtocol() -> Identifier? {
        let candidates = candidates
        var votes: [(name: Identifier, count: Int)] = []
        for member in sortedMembers {
            guard let vote = member.vote(among: candidates) else { continue }
            if let index = votes.firstIndex(where: { $0.name == vote }) {
                votes[index].count += 1
            } else {
                votes.append((vote, 1))
            }
        }
        var best: (name: Identifier, count: Int)?
        for vote in votes where vote.count > (best?.count ?? 0) { best = vote }
        return best?.name
    }

    /// Validates a request's member ID and instance ID. Returns the error, or nil if they are valid.
    func validationError(of identity: MemberIdentity) -> ErrorCode? {
        if let instance = identity.instanceID {
            guard let known = staticMembers[instance] else { return .unknownMemberId }
            guard known == identity.memberID else { return .fencedInstanceId }
        }
        return members[identity.memberID] == nil ? .unknownMemberId : nil
    }

    /// Validates a request's member ID, instance ID and generation. Returns the error, or nil if they are valid.
    func validateMemberAndGeneration(_ identity: MemberIdentity) -> ErrorCode? {
        if let validationError = validationError(of: identity) { return validationError }
        return identity.generation == generation ? nil : .illegalGeneration
    }

    /// Returns true if the group's size limit allows this new or existing member to join.
    func hasCapacity(for memberID: Identifier, limit: Int) -> Bool {
        switch phase {
        case .empty: true
        case .preparing: members[memberID]?.isAwaitingJoin == true || awaitingJoin < limit
        case .completing, .stable: members[memberID] != nil || members.count < limit
        }
    }

    // MARK: Members

    mutating func add(_ member: ClassicMember, _ context: inout GroupEventContext) {
        precondition(members[member.id] == nil, "the member must not already be in the group")
        if let instance = member.instanceID { staticMembers[instance] = member.id }
        if leader == nil { leader = member.id }
        if member.isAwaitingJoin { awaitingJoin += 1 }
        updateProtocolSupport(member.protocols, by: 1)
        pendingJoins[member.id] = nil
        members[member.id] = member
    }

    /// Removes a member and fails its waiting request, if any, with `error`.
    mutating func remove(
        _ memberID: Identifier, _ context: inout GroupEventContext,
        failingWith error: ErrorCode = .unknownMemberId
    ) {
        guard let member = members.removeValue(forKey: memberID) else { return }
        updateProtocolSupport(member.protocols, by: -1)
        if let instance = member.instanceID, staticMembers[instance] == memberID {
            staticMembers[instance] = nil
        }
        failWaitingRequest(member, error, &context)
        pendingSyncs.remove(memberID)
        if leader == memberID {
            leader = members.values.min { $0.joinOrder < $1.joinOrder }?.id
        }
    }

    /// Fails the member's waiting JoinGroup or SyncGroup request, if any, with `error`.
    mutating func failWaitingRequest(
        _ member: ClassicMember, _ error: ErrorCode, _ context: inout GroupEventContext
    ) {
        switch member.wait {
        case .nothing: break
        case .join(let ticket):
            awaitingJoin -= 1
            context.reply(
                ticket, .joined(.failure(error, error == .unknownMemberId ? "" : member.id)))
        case .sync(let ticket):
            context.reply(ticket, .synced(SyncReply(error: error)))
            // Restart the session, because its timeout was not enforced while the member waited.
            renewSession(of: member.id, &context)
        }
        members[member.id]?.wait = .nothing
    }

    mutating func updateProtocolSupport(_ protocols: [ClassicProtocol], by difference: Int) {
        for name in Set(protocols.map(\.name)) {
            let count = (protocolSupportCounts[name] ?? 0) + difference
            protocolSupportCounts[name] = count == 0 ? nil : count
        }
    }

    /// Renews the member's session.
    mutating func renewSession(of memberID: Identifier, _ context: inout GroupEventContext) {
        guard let session = members[memberID]?.sessionTimeout else { return }
        renewSession(of: memberID, timeout: session, &context)
    }

    mutating func renewSession(
        of memberID: Identifier, timeout length: Duration, _ context: inout GroupEventContext
    ) {
        if let due = members[memberID]?.renewSession(at: context.now, timeout: length) {
            context.setTimer(.session(group: id, member: memberID), at: due)
        }
    }

    mutating func transitionTo(_ phase: Phase, _ context: inout GroupEventContext) {
        self.phase = phase
        context.changedClassicGroups.append(id)
        stateTime = context.time
    }

    func assertInvariants() {
        assert(
            members.isEmpty || leader.map { members[$0] != nil } == true, "the leader is a member")
        assert(
            awaitingJoin == members.values.count { $0.isAwaitingJoin }, "the join count must match")
        assert(phase != .empty || members.isEmpty, "an empty group has no members")
    }
}
