public import Configuration
public import Model

/// The static configuration of a controller.
public struct ControllerSettings: Sendable {
    /// This controller's node id.
    public let nodeID: BrokerID
    public let clusterID: String
    /// The node's static configs, which supply the defaults for topics and requests.
    public let broker: BrokerSettings

    /// The session timeout of a broker that runs Martlet, as indicated by the `martlet` feature in its registration.
    public var martletSessionTimeout: Duration = .seconds(2)
    /// The session timeout of an Apache Kafka broker. This is Kafka's default, as Kafka brokers send a heartbeat every
    /// 2 s.
    public var kafkaSessionTimeout: Duration = .seconds(9)
    /// How long the controller reserves a broker's ID if the broker stops sending heartbeats but keeps its connection
    /// open. During that time, a process at another address cannot register with that ID (docs/design/replication.md).
    public var silentBrokerIDRetention: Duration = .seconds(30)
    /// The time that a broker has to send a heartbeat on a new connection after losing one (decision 0004).
    public var connectionGrace = connectionGrace
    /// The minimum time between a broker's last heartbeat and its fencing, if its connection was not closed cleanly.
    /// The broker's leadership lease (`leaseMax`) expires within this time.
    public var brokerLease = leaseMax
    /// The time that a Martlet broker has to send its first heartbeat to a newly active controller (decision 0004).
    public var activationGrace = activationGrace
    /// The minimum time before a new controller fences the broker that ran in the previous controller's process, if the
    /// connection to that process was lost. A live broker needs this long to discover the new controller and send a
    /// heartbeat.
    public var controllerDiscoveryGrace: Duration = .milliseconds(150)
    /// How late a timer may fire before the controller assumes that its own process was paused, and that brokers are
    /// not at fault for missing heartbeats.
    public var stallTolerance: Duration = .milliseconds(200)
    /// The idle time after which a no-op record is written (KIP-835), or nil to disable no-op records.
    public var noOpInterval: Duration? = .seconds(60)
    /// The interval between automatic preferred leader elections, or nil to disable them.
    public var balanceInterval: Duration? = .seconds(300)
    /// The interval between unclean election attempts for leaderless partitions that allow them.
    public var uncleanInterval: Duration = .seconds(300)

    public init(nodeID: BrokerID, clusterID: String, broker: BrokerSettings) {
        self.nodeID = nodeID
        self.clusterID = clusterID
        self.broker = broker
    }

    /// The maximum duration of the leadership lease that a heartbeat response grants to a broker (`LeadershipLease`).
    public static let leaseMax = Duration.milliseconds(700)
    /// How long a confirmation of the active controller's leadership stays valid.
    ///
    /// A heartbeat response gives a broker a lease, during which the broker may keep leading its partitions. Before the
    /// controller grants a lease, the voters must have confirmed that this controller still leads the quorum. If the
    /// last confirmation is older than this limit when the heartbeat arrives, the controller first requests a new
    /// confirmation from the voters.
    public static let confirmationAgeMax = Duration.milliseconds(500)
    /// The default time that a broker has to reconnect after losing its heartbeat connection. A broker's leadership
    /// lease must expire before this period or `activationGrace` ends.
    public static let connectionGrace = Duration.milliseconds(300)
    public static let activationGrace = Duration.milliseconds(500)
    /// The maximum number of metadata records per client-requested operation. An operation runs without interruption,
    /// at about 10 µs per record, and must not delay broker heartbeats for too long.
    public static let recordsMax = 20_000
    /// The number of metadata records that always fits in one log batch.
    public static let batchRecordsMax = 10_000
    /// The maximum number of partition leader elections each time a periodic task executes. Remaining elections wait
    /// for the next execution.
    public static let electionsMax = 1_000
    /// The number of producer ids in a block.
    public static let producerIDBlock: Int64 = 1_000
}
