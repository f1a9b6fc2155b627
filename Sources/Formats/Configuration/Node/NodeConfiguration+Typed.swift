public import Model

/// Typed accessors for the most commonly used settings. Other settings are read by name from `settings`.
extension NodeConfiguration {
    /// The broker's rack, used for replica placement and for fetching from the closest replica.
    public var rack: Identifier? { settings.text("broker.rack").map(Identifier.init) }

    /// The value of `replica.selector.class` that sends consumers to a replica of their rack (KIP-392).
    static let rackAwareSelector = "org.apache.kafka.common.replica.RackAwareReplicaSelector"
    /// Whether consumers read from a replica of their rack.
    public var usesRackAwareSelector: Bool {
        settings.text("replica.selector.class") == Self.rackAwareSelector
    }

    /// The only supported authorizer class.
    static let standardAuthorizer = "org.apache.kafka.metadata.authorizer.StandardAuthorizer"
    /// The principals that bypass ACL checks, such as `User:ann`.
    public var superUsers: Set<Identifier> {
        Self.principals(in: settings.text("super.users") ?? "")
    }
    /// Splits a list of principals at semicolons, because distinguished names contain commas.
    package static func principals(in text: String) -> Set<Identifier> {
        Set(
            text.split(separator: ";").map { Identifier(String($0).trimmed) }.filter { !$0.isEmpty }
        )
    }

    // Quorum.

    /// The minimum election timeout. The actual timeout is a random value between this and twice this.
    public var electionTimeout: Duration {
        settings.duration("controller.quorum.election.timeout.ms")
    }
    /// The maximum backoff before a voter starts an election after the quorum leader resigns.
    public var electionBackoffMax: Duration {
        settings.duration("controller.quorum.election.backoff.max.ms")
    }
    /// The time without a successful fetch after which a follower starts an election.
    public var quorumFetchTimeout: Duration {
        settings.duration("controller.quorum.fetch.timeout.ms")
    }
    public var quorumRequestTimeout: Duration {
        settings.duration("controller.quorum.request.timeout.ms")
    }
    public var quorumRetryBackoff: Duration {
        settings.duration("controller.quorum.retry.backoff.ms")
    }
    public var quorumFetchMaxBytes: Int { settings.int("controller.quorum.fetch.max.bytes") }
    /// The size in bytes at which a metadata log segment rolls. An internal setting lets tests use a smaller size.
    public var metadataSegmentBytes: Int {
        settings.text("internal.metadata.log.segment.bytes").flatMap { Int($0) }
            ?? settings.int("metadata.log.segment.bytes")
    }
    /// The number of metadata record bytes after which a snapshot is generated.
    public var snapshotAfterBytes: Int {
        settings.int("metadata.log.max.record.bytes.between.snapshots")
    }
    /// The maximum interval between snapshots. Zero disables time-based snapshots.
    public var snapshotInterval: Duration {
        settings.duration("metadata.log.max.snapshot.interval.ms")
    }
    /// The interval at which an idle quorum leader writes a no-op record to the metadata log. Zero disables these
    /// records.
    public var noOpInterval: Duration { settings.duration("metadata.max.idle.interval.ms") }

    // Broker lifecycle.

    public var heartbeatInterval: Duration { settings.duration("broker.heartbeat.interval.ms") }

    /// The time without a heartbeat after which a broker is fenced. It is at least three heartbeat intervals.
    public var brokerSessionTimeout: Duration {
        let session = settings.duration("broker.session.timeout.ms")
        return max(session, heartbeatInterval * 3)
    }

    /// The time after which a broker that has not registered fails to start.
    public var registrationTimeout: Duration {
        settings.duration("initial.broker.registration.timeout.ms")
    }

    // Replication.

    /// The time after which a follower that has not caught up is removed from the ISR.
    public var replicaLagTimeMax: Duration { settings.duration("replica.lag.time.max.ms") }
    public var replicaFetchWaitMax: Duration { settings.duration("replica.fetch.wait.max.ms") }
    /// The request timeout of replica fetchers.
    public var replicaSocketTimeout: Duration { settings.duration("replica.socket.timeout.ms") }
    public var replicaSocketReceiveBufferBytes: Int {
        settings.int("replica.socket.receive.buffer.bytes")
    }
    /// The maximum number of bytes that a replica fetch requests per partition.
    public var replicaFetchMaxBytes: Int { settings.int("replica.fetch.max.bytes") }
    public var replicaFetchResponseMaxBytes: Int {
        settings.int("replica.fetch.response.max.bytes")
    }

    // Sockets.

    /// The maximum request size in bytes. A larger request closes the connection.
    public var requestMaxBytes: Int { settings.int("socket.request.max.bytes") }
    public var connectionsMaxIdle: Duration? { settings.limit("connections.max.idle.ms") }

    /// The address of the HTTP endpoint for metrics and readiness, or nil if it is disabled.
    public var httpListener: HostAndPort? {
        settings.text("http.listener").flatMap { HostAndPort($0, mayBeBlank: true) }
    }

    /// The address of the HTTP endpoint that serves all metrics, or nil if that endpoint is disabled.
    public var metricsListener: HostAndPort? {
        settings.text("metrics.listener").flatMap { HostAndPort($0, mayBeBlank: true) }
    }

    /// True if the node has an authorizer, or a listener that authenticates its clients with SASL or certificates.
    public var restrictsAccess: Bool {
        settings.hasAuthorizer
            || (isBroker ? brokerListeners : controllerListeners).contains {
                let clientAuth = settings.text("ssl.client.auth", of: $0.listener) ?? "none"
                return $0.securityProtocol.usesSASL
                    || $0.securityProtocol == .ssl && clientAuth.lowercased() != "none"
            }
    }

    // Storage.

    /// The fsync timeout. If an fsync takes longer, the broker takes the log directory offline.
    public var flushStallTimeout: Duration { settings.duration("log.flush.stall.ms") }
    public var recoveryPointInterval: Duration {
        settings.duration("log.flush.offset.checkpoint.interval.ms")
    }
    public var logStartCheckpointInterval: Duration {
        settings.duration("log.flush.start.offset.checkpoint.interval.ms")
    }
    public var highWatermarkCheckpointInterval: Duration {
        settings.duration("replica.high.watermark.checkpoint.interval.ms")
    }
}
