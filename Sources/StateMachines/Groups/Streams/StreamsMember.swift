internal import InternalRecords
internal import Model

/// A member of a streams group: a thread of a process.
struct StreamsMember: ReconcilingMember, Equatable {
    let id: Identifier
    var instanceID: Identifier?
    var rackID: Identifier?
    var client = GroupClientInfo(id: "", host: "")
    /// The rebalance timeout: how long the member may take to revoke tasks.
    var rebalanceTimeout = Duration.seconds(300)
    /// The epoch of the topology that the member runs.
    var topologyEpoch: Int32 = 0
    var processID: Identifier = ""
    var endpoint: StreamsEndpoint?
    var tags: [Identifier: Identifier] = [:]

    /// The member epoch: the target epoch that it has reached, or -2 for a static member that left temporarily.
    var epoch: Int32 = 0
    var previousEpoch: Int32 = 0
    var state = MemberReconciliationState.stable
    var assigned = StreamsTasks()
    /// The tasks that the member still owns and must revoke.
    var revoking = StreamsTasks()
    /// The epoch at which each active task in `assigned` or `revoking` was assigned to the member (KIP-1251).
    var assignmentEpochs: [TaskID: Int32] = [:]

    init(id: Identifier) { self.id = id }

    var isReplaceable: Bool { hasLeftTemporarily }

    /// Updates the member with the fields that are present in the heartbeat request.
    mutating func update(_ request: StreamsHeartbeat) {
        if let instance = request.instanceID { instanceID = instance }
        if let rack = request.rackID { rackID = rack }
        if let time = request.rebalanceTimeout { rebalanceTimeout = time }
        if let topology = request.topology { topologyEpoch = topology.epoch }
        if let process = request.processID { processID = process }
        if let place = request.endpoint { endpoint = place }
        if let all = request.tags { tags = all }
        client = request.client
    }

    /// Throws FENCED_MEMBER_EPOCH unless the heartbeat has the member's epoch. The previous epoch is accepted if the
    /// member owns only assigned tasks, because it may have missed the last response.
    func check(_ request: StreamsHeartbeat) throws(GroupRequestError) {
        guard request.epoch != epoch else { return }
        let isBefore = request.epoch < epoch
        if isBefore, request.epoch == previousEpoch,
            request.owned?.isSubset(of: assigned) == true
        {
            return
        }
        throw GroupRequestError(
            .fencedMemberEpoch,
            "The streams group member has a \(isBefore ? "smaller" : "greater") member epoch "
                + "(\(request.epoch)) than the one known by the group coordinator (\(epoch)). "
                + "The member must abandon all its partitions and rejoin.")
    }

    /// Returns a copy of this static member with a new member ID.
    func withMemberID(_ id: Identifier) -> StreamsMember {
        var next = StreamsMember(id: id)
        next.instanceID = instanceID
        next.rackID = rackID
        next.client = client
        next.rebalanceTimeout = rebalanceTimeout
        next.topologyEpoch = topologyEpoch
        next.processID = processID
        next.endpoint = endpoint
        next.tags = tags
        next.assigned = assigned
        next.assignmentEpochs = assignmentEpochs
        return next
    }
}
