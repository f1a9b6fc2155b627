internal import Model

/// A member of a share group.
struct ShareMember: Equatable, Sendable {
    let id: Identifier
    var rackID: Identifier?
    var client = GroupClient(id: "", host: "")
    /// Sorted.
    var topics: [Identifier] = []
    var epoch: Int32 = 0
    /// Before `epoch`: the answer that told of that may have been lost.
    var previousEpoch: Int32 = 0
    var assigned = PartitionSet()

    init(id: Identifier) { self.id = id }

    /// Takes over what a heartbeat says anew.
    mutating func update(_ request: ShareHeartbeat) {
        if let rack = request.rackID { rackID = rack }
        if let names = request.topics { topics = Set(names).sorted() }
        client = request.client
    }

    /// Whether the member is where it says.
    func check(_ request: ShareHeartbeat) throws(ConsumerFault) {
        guard !request.isJoining, request.epoch != epoch, request.epoch != previousEpoch else {
            return
        }
        throw ConsumerFault(
            .fencedMemberEpoch,
            "The member's epoch is \(request.epoch), the coordinator's \(epoch): it must give up its "
                + "partitions and join again.")
    }
}
