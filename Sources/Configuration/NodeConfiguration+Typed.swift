public import Model

/// The settings most rooms ask for, with their units. The others are read by name from `settings`.
extension NodeConfiguration {
    /// Rack of this broker, for placement and for reading nearby.
    public var rack: Identifier? { settings.text("broker.rack").map(Identifier.init) }

    /// The value of `replica.selector.class` that sends consumers to a replica of their rack (KIP-392).
    static let rackAwareSelector = "org.apache.kafka.common.replica.RackAwareReplicaSelector"
    /// Whether consumers read from a replica of their rack.
    public var sendsConsumersNear: Bool {
        settings.text("replica.selector.class") == Self.rackAwareSelector
    }

    /// The one authorizer there is.
    static let standardAuthorizer = "org.apache.kafka.metadata.authorizer.StandardAuthorizer"
    /// Who may do everything, as `User:ann`.
    public var superUsers: Set<Identifier> {
        Self.principals(in: settings.text("super.users") ?? "")
    }
    /// Names separated by semicolons, as those of certificates have commas.
    static func principals(in text: String) -> Set<Identifier> {
        Set(
            text.split(separator: ";").map { Identifier(String($0).trimmed) }.filter { !$0.isEmpty }
        )
    }

    // Quorum.

    /// Least of the random election timeout, which is drawn from it up to its double.
    public var electionTimeout: Duration {
        settings.duration("controller.quorum.election.timeout.ms")
    }
    /// Most of the pause of a successor after a resignation.
    public var electionBackoffMax: Duration {
        settings.duration("controller.quorum.election.backoff.max.ms")
    }
    /// Without a good fetch for so long, a follower stands for election.
    public var quorumFetchTimeout: Duration {
        settings.duration("controller.quorum.fetch.timeout.ms")
    }
    public var quorumRequestTimeout: Duration {
        settings.duration("controller.quorum.request.timeout.ms")
    }
    public var quorumRetryBackoff: Duration {
        settings.duration("controller.quorum.retry.backoff.ms")
    }
    /// How long the quorum's leader gathers records before one sync.
    public var quorumAppendLinger: Duration {
        settings.duration("controller.quorum.append.linger.ms")
    }
    public var quorumFetchMaxBytes: Int { settings.int("controller.quorum.fetch.max.bytes") }
    public var quorumSnapshotFetchMaxBytes: Int {
        settings.int("controller.quorum.fetch.snapshot.max.bytes")
    }
    /// Size at which a segment of the metadata log is closed. Tests may set a smaller one than users may.
    public var metadataSegmentBytes: Int {
        settings.text("internal.metadata.log.segment.bytes").flatMap { Int($0) }
            ?? settings.int("metadata.log.segment.bytes")
    }
    /// A snapshot after so many bytes of records.
    public var snapshotAfterBytes: Int {
        settings.int("metadata.log.max.record.bytes.between.snapshots")
    }
    /// A snapshot at least so often; zero for never by time.
    public var snapshotInterval: Duration {
        settings.duration("metadata.log.max.snapshot.interval.ms")
    }
    /// An idle leader writes a no-op record so often; zero for never.
    public var noOpInterval: Duration { settings.duration("metadata.max.idle.interval.ms") }

    // The broker's life.

    public var heartbeatInterval: Duration { settings.duration("broker.heartbeat.interval.ms") }

    /// Without a heartbeat for so long a broker is fenced: at least three heartbeats.
    public var brokerSession: Duration {
        let session = settings.duration("broker.session.timeout.ms")
        return max(session, heartbeatInterval * 3)
    }

    /// A broker that is not registered after so long gives up.
    public var registrationTimeout: Duration {
        settings.duration("initial.broker.registration.timeout.ms")
    }

    // Replication.

    /// A follower not caught up for so long leaves the ISR.
    public var replicaLagTimeMax: Duration { settings.duration("replica.lag.time.max.ms") }
    public var replicaFetchWaitMax: Duration { settings.duration("replica.fetch.wait.max.ms") }
    /// How long a fetcher's request may take.
    public var replicaSocketTimeout: Duration { settings.duration("replica.socket.timeout.ms") }
    public var replicaSocketReceiveBufferBytes: Int {
        settings.int("replica.socket.receive.buffer.bytes")
    }
    public var replicaFetchMinBytes: Int { settings.int("replica.fetch.min.bytes") }
    /// Per partition.
    public var replicaFetchMaxBytes: Int { settings.int("replica.fetch.max.bytes") }
    public var replicaFetchResponseMaxBytes: Int {
        settings.int("replica.fetch.response.max.bytes")
    }
    public var replicaFetchBackoff: Duration { settings.duration("replica.fetch.backoff.ms") }

    // Sockets.

    /// The largest request; longer ones close the connection.
    public var requestMaxBytes: Int { settings.int("socket.request.max.bytes") }
    public var connectionsMaxIdle: Duration? { settings.limit("connections.max.idle.ms") }

    /// Where metrics and readiness are served over HTTP; nil for nowhere.
    public var httpListener: HostAndPort? {
        settings.text("http.listener").flatMap { HostAndPort($0, mayBeBlank: true) }
    }

    // Topics.

    public var defaultPartitions: Int { settings.int("num.partitions") }
    public var defaultReplicationFactor: Int { settings.int("default.replication.factor") }
    public var createsTopicsOnDemand: Bool { settings.flag("auto.create.topics.enable") }
    public var allowsTopicDeletion: Bool { settings.flag("delete.topic.enable") }

    // Storage.

    /// A sync that lasts longer takes its directory offline.
    public var flushStall: Duration { settings.duration("log.flush.stall.ms") }
    public var recoveryPointInterval: Duration {
        settings.duration("log.flush.offset.checkpoint.interval.ms")
    }
    public var logStartCheckpointInterval: Duration {
        settings.duration("log.flush.start.offset.checkpoint.interval.ms")
    }
    public var highWatermarkCheckpointInterval: Duration {
        settings.duration("replica.high.watermark.checkpoint.interval.ms")
    }
    /// How long an idle producer's sequence numbers are remembered.
    public var producerIDExpiration: Duration { settings.duration("producer.id.expiration.ms") }
}
