internal import Model

/// How far a member has come with its target.
enum MemberState: Int8, Sendable {
    /// It has what it is to have, as far as that is free.
    case stable = 1
    /// It must give partitions up before it may go on to the next epoch.
    case unrevoked = 2
    /// It is at the newest epoch, and waits for partitions that others have not given up yet.
    case unreleased = 3
}

/// What a member of the classic protocol said when it joined a consumer group (KIP-848, migration).
struct ClassicSide: Equatable, Sendable {
    var session: Duration
    var protocols: [ClassicProtocol]
}

/// A member of a consumer group.
struct ConsumerMember: Equatable, Sendable {
    let id: Identifier
    var instanceID: Identifier?
    var rackID: Identifier?
    var client = GroupClient(id: "", host: "")
    /// How long it may take to give partitions up.
    var rebalance = Duration.seconds(300)
    /// Sorted.
    var topics: [Identifier] = []
    var pattern: Identifier?
    var assignor: String?
    /// Present if it speaks the classic protocol.
    var classic: ClassicSide?

    /// The epoch of the target it has reached; -2 for a static member that is away.
    var epoch: Int32 = 0
    var previousEpoch: Int32 = 0
    var state = MemberState.stable
    var assigned = PartitionSet()
    /// What it still has and must give up.
    var revoking = PartitionSet()
    /// The epoch at which it was given each partition that it has or must give up (KIP-1251).
    var since: [PartitionKey: Int32] = [:]

    /// The epoch of a member that has just left for a while, and keeps its place (KIP-345).
    static let awayEpoch: Int32 = -2
    /// The epoch with which a member leaves.
    static let leaveEpoch: Int32 = -1

    init(id: Identifier) { self.id = id }

    var isAway: Bool { epoch == Self.awayEpoch }

    /// What it is told, in the words of its protocol, when it says another epoch than it has.
    var staleness: ErrorCode { classic == nil ? .staleMemberEpoch : .illegalGeneration }

    /// Whether it may commit offsets of a partition, though it does not know yet that it has gone on from `old` to a
    /// newer epoch: nobody else has had the partition since.
    func hasHad(_ key: PartitionKey, since old: Int32) -> Bool {
        since[key].map { $0 <= old } ?? false
    }
}
