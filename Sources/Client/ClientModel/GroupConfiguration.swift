public import Model

/// The group membership settings of a consumer. Names in brackets are the corresponding Kafka consumer properties.
public struct GroupConfiguration: Hashable, Sendable {
    /// The rebalance protocol, which determines where assignments are computed [`group.protocol`].
    public enum GroupProtocol: String, Hashable, Sendable {
        /// The group leader, one of the members, computes the assignment in a JoinGroup and SyncGroup round.
        case classic
        /// The coordinator computes the assignment and reconciles each member separately (KIP-848).
        case consumer
    }

    /// The ID of the consumer group [`group.id`].
    public var id: Identifier
    public var groupProtocol: GroupProtocol = .classic
    /// The assignors this member supports, in order of preference [`partition.assignment.strategy`]. Rebalances are
    /// cooperative only if all of these assignors are cooperative.
    public var assignors: [Assignor] = [.cooperativeSticky]
    /// The server-side assignor, or nil for the coordinator's default [`group.remote.assignor`].
    public var remoteAssignor: String?
    /// The static member ID. A static member keeps its membership if it restarts within the session timeout (KIP-345)
    /// [`group.instance.id`].
    public var instanceID: Identifier?
    /// How long the coordinator waits for a heartbeat of a classic member [`session.timeout.ms`].
    public var sessionTimeout: Duration = .seconds(45)
    /// The interval between the heartbeats of a classic member [`heartbeat.interval.ms`].
    public var heartbeatInterval: Duration = .seconds(3)
    /// The maximum time between two polls. It is also the rebalance timeout: how long the group waits for this member
    /// to revoke partitions [`max.poll.interval.ms`].
    public var maxPollInterval: Duration = .minutes(5)
    /// Whether the consumer periodically commits the offsets of processed records [`enable.auto.commit`].
    public var commitsAutomatically: Bool = true
    /// The interval between automatic commits [`auto.commit.interval.ms`].
    public var autoCommitInterval: Duration = .seconds(5)
    /// How long `close` waits to commit the final offsets and leave the group.
    public var closeTimeout: Duration = .seconds(30)

    public init(id: Identifier) { self.id = id }
}

/// A partition assignment strategy for classic groups. Raw values are Kafka's assignor names.
public enum Assignor: String, Hashable, Sendable, CaseIterable {
    /// Assigns each member a contiguous range of the partitions of each topic.
    case range
    /// Assigns partitions to the members in round-robin order.
    case roundRobin = "roundrobin"
    /// Balances the assignment while moving as few partitions as possible.
    case sticky
    /// Like `sticky`, but members keep consuming the partitions that do not move during a rebalance (KIP-429).
    case cooperativeSticky = "cooperative-sticky"

    /// True if members keep their partitions while they rejoin.
    package var isCooperative: Bool { self == .cooperativeSticky }
}
