internal import Metadata
internal import Model

extension ConsumerMember {
    /// Updates the member with the fields that are present in the heartbeat request. From then on the member counts as
    /// using the consumer protocol.
    mutating func update(_ request: ConsumerHeartbeat) {
        if let instance = request.instanceID { instanceID = instance }
        if let rack = request.rackID { rackID = rack }
        if let time = request.rebalanceTimeout { rebalanceTimeout = time }
        if let names = request.topics { topics = Set(names).sorted() }
        if let expression = request.pattern { pattern = expression.isEmpty ? nil : expression }
        if let name = request.assignor { assignor = name }
        client = request.client
        classic = nil
    }

    /// Returns true if the member is stable at `epoch`, uses the consumer protocol, and matches the heartbeat's client
    /// and instance ID.
    func isStable(at epoch: Int32, as client: GroupClientInfo, _ instance: Identifier?) -> Bool {
        state == .stable && self.epoch == epoch && classic == nil && self.client == client
            && (instance == nil || instance == instanceID)
    }

    /// Throws FENCED_MEMBER_EPOCH unless the heartbeat has the member's epoch. The previous epoch is accepted if the
    /// member owns only assigned partitions, because it may have missed the last response.
    func check(_ request: ConsumerHeartbeat) throws(GroupRequestError) {
        if request.epoch > epoch {
            throw GroupRequestError(
                .fencedMemberEpoch,
                "The member epoch is greater than the one known by the group coordinator. "
                    + "The member must abandon all its partitions and rejoin.")
        }
        guard request.epoch < epoch else { return }
        let ownsOnlyAssigned =
            request.owned.map { $0.subtracting(assigned).isEmpty } ?? false
        guard request.epoch == previousEpoch, ownsOnlyAssigned else {
            throw GroupRequestError(
                .fencedMemberEpoch,
                "The member epoch is smaller than the one known by the group coordinator. "
                    + "The member must abandon all its partitions and rejoin.")
        }
    }
}

extension ConsumerGroup {
    /// Throws GROUP_MAX_SIZE_REACHED if the member is new and the group is full.
    func checkCapacity(for memberID: Identifier, limit: Int) throws(GroupRequestError) {
        guard members[memberID] == nil, members.count >= limit else { return }
        throw GroupRequestError(
            .groupMaxSizeReached, "The group has reached its maximum of \(limit) members.")
    }

    /// Returns the member that a classic protocol request identifies, or throws if it is unknown or fenced.
    func member(_ identity: MemberIdentity) throws(GroupRequestError) -> ConsumerMember {
        if let instance = identity.instanceID { try checkInstance(instance, is: identity.memberID) }
        guard let member = members[identity.memberID] else {
            throw GroupRequestError(.unknownMemberId, "Member \(identity.memberID) is unknown.")
        }
        return member
    }

    /// Returns the member that sent a classic protocol request. Throws unless that member uses the classic protocol.
    func classicMember(_ identity: MemberIdentity) throws(GroupRequestError) -> ConsumerMember {
        let member = try member(identity)
        guard member.classic != nil else {
            throw GroupRequestError(
                .unknownMemberId, "The member does not use the classic protocol.")
        }
        return member
    }
}
