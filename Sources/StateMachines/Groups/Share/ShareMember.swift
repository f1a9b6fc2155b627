internal import Model

/// A member of a share group.
struct ShareMember: Equatable, Sendable {
    let id: Identifier
    var rackID: Identifier?
    var client = GroupClientInfo(id: "", host: "")
    /// The subscribed topic names, sorted.
    var topics: [Identifier] = []
    var epoch: Int32 = 0
    /// The epoch before `epoch`. It is still accepted, because the response with the new epoch may have been lost.
    var previousEpoch: Int32 = 0
    var assigned = PartitionSet()

    init(id: Identifier) { self.id = id }

    /// Updates the member with the fields that are present in the heartbeat request.
    mutating func update(_ request: ShareHeartbeat) {
        if let rack = request.rackID { rackID = rack }
        if let names = request.topics { topics = Set(names).sorted() }
        client = request.client
    }

    /// Throws FENCED_MEMBER_EPOCH unless the member is joining or sends its current or previous epoch.
    func check(_ request: ShareHeartbeat) throws(GroupRequestError) {
        guard !request.isJoining, request.epoch != epoch, request.epoch != previousEpoch else {
            return
        }
        throw GroupRequestError(
            .fencedMemberEpoch,
            "The member epoch is \(request.epoch), but the coordinator expects \(epoch). "
                + "The member must abandon all its partitions and rejoin.")
    }
}
