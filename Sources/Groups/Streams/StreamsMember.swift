internal import InternalRecords
internal import Model

/// A member of a streams group: a thread of a process.
struct StreamsMember: Equatable, Sendable {
    let id: Identifier
    var instanceID: Identifier?
    var rackID: Identifier?
    var client = GroupClient(id: "", host: "")
    /// How long it may take to give tasks up.
    var rebalance = Duration.seconds(300)
    /// The epoch of the topology that it runs.
    var topologyEpoch: Int32 = 0
    var processID: Identifier = ""
    var endpoint: StreamsEndpoint?
    var tags: [Identifier: Identifier] = [:]

    /// The epoch of the target it has reached; -2 for a static member that is away.
    var epoch: Int32 = 0
    var previousEpoch: Int32 = 0
    var state = MemberState.stable
    var assigned = StreamsTasks()
    /// What it still has and must give up.
    var revoking = StreamsTasks()
    /// The epoch at which it was given each active task that it has or must give up (KIP-1251).
    var since: [TaskID: Int32] = [:]

    init(id: Identifier) { self.id = id }

    var isAway: Bool { epoch == StreamsHeartbeat.awayEpoch }

    /// Takes over what a heartbeat says anew.
    mutating func update(_ request: StreamsHeartbeat) {
        if let instance = request.instanceID { instanceID = instance }
        if let rack = request.rackID { rackID = rack }
        if let time = request.rebalance { rebalance = time }
        if let topology = request.topology { topologyEpoch = topology.epoch }
        if let process = request.processID { processID = process }
        if let place = request.endpoint { endpoint = place }
        if let all = request.tags { tags = all }
        client = request.client
    }

    /// Whether the member is where it says. It may not have got our last answer: then it says the epoch before, and has
    /// nothing that it should not have.
    func check(_ request: StreamsHeartbeat) throws(ConsumerFault) {
        guard request.epoch != epoch else { return }
        let isBefore = request.epoch < epoch
        if isBefore, request.epoch == previousEpoch,
            request.owned?.isSubset(of: assigned) == true
        {
            return
        }
        throw ConsumerFault(
            .fencedMemberEpoch,
            "The streams group member has a \(isBefore ? "smaller" : "greater") member epoch "
                + "(\(request.epoch)) than the one known by the group coordinator (\(epoch)). "
                + "The member must abandon all its partitions and rejoin.")
    }

    /// Whether it may commit offsets of a task, though it does not know yet that it has gone on from `old` to a newer
    /// epoch: nobody else has had the task since.
    func hasHad(_ task: TaskID, since old: Int32) -> Bool { since[task].map { $0 <= old } ?? false }
}
