package import Model

/// The health data that a node reports about itself, such as the state of its disks and certificates. The node sends
/// the data in its response to DescribeNodeHealth.
package struct NodeHealthData: Hashable, Sendable {
    /// The client ID of the web console that runs inside a node. That console connects to its node without using the
    /// advertised address, so its requests do not show that clients can reach that address.
    package static let localConsoleClientID: Identifier = "martlet-node-console"

    /// The certificate of a TLS listener.
    package struct Certificate: Hashable, Sendable {
        package let listener: String
        /// The earliest expiry among the listener's certificate and the certificates that have signed it.
        package let expiresAt: Timestamp
        /// The latest `notBefore` time (start of the validity period) in the listener's certificate chain, or nil if
        /// that time is unknown.
        package let validFrom: Timestamp?
        /// The total length of the validity period of the certificate that expires at `expiresAt`, or nil if that
        /// length is unknown.
        package let lifetime: Duration?

        package init(
            listener: String, expiresAt: Timestamp, validFrom: Timestamp? = nil,
            lifetime: Duration? = nil
        ) {
            (self.listener, self.expiresAt, self.validFrom) = (listener, expiresAt, validFrom)
            self.lifetime = lifetime
        }
    }

    /// A disk or a link that delays the replication of partitions that this node leads (docs/design/replication.md).
    package struct SlowReplica: Hashable, Sendable {
        package let broker: BrokerID
        /// The log directory whose disk is slow, or nil if the network link to the broker is slow.
        package let path: String?
        /// The acknowledgement latency of the slow replicas (`latency`) and, for comparison, of the other replicas
        /// (`reference`).
        package let latency: Duration
        package let reference: Duration

        package init(broker: BrokerID, path: String?, latency: Duration, reference: Duration) {
            (self.broker, self.path) = (broker, path)
            (self.latency, self.reference) = (latency, reference)
        }
    }

    package let id: BrokerID
    /// False for a controller without the broker role.
    package var isBroker = true
    /// True for a node with the controller role.
    package var isController = false
    /// True for a broker that runs Apache Kafka. For such a broker, the health data contains only the log directories.
    package var isKafka = false
    /// The node's wall-clock time.
    package var now: Timestamp
    /// The time for which the node has been running. The default of one hour applies if the uptime is unknown, so that
    /// such a node does not count as recently started.
    package var uptime = Duration.hours(1)
    /// A description of the stalled disk or blocked event loop that keeps the node from working. Nil if nothing is
    /// stalled.
    package var stall: String?
    package var unreachablePeers: [UnreachablePeer] = []
    /// The results of the link probes. Nil if no probes were requested, or if the node runs Apache Kafka.
    package var linkProbes: [LinkProbe]?
    /// The number of topics in the broker's metadata, or nil if that number is unknown.
    package var topicCount: Int?
    /// The brokers that have begun a controlled shutdown and have not registered again.
    package var shutDownBrokers: [BrokerID] = []
    /// The values of the configs in `BrokerHealthData.replicaSettingNames`. Empty for a dedicated controller.
    package var replicaSettings: [String: Int] = [:]
    package var directories: [DirectoryHealthData] = []
    /// The total size in bytes of the logs in all of the node's directories.
    package var logBytes: Int64 = 0
    /// The time since the latest request for the node's metrics. Nil if the node has received no such request since it
    /// started.
    package var scrapeAge: Duration?
    package var certificates: [Certificate] = []
    /// The reason why this broker's advertised address seems to be unreachable, or nil if no problem is known.
    ///
    /// The reason comes from failed connection attempts by brokers. However, an address that fails for brokers may
    /// still work for clients. The value is therefore always nil once a client has reached this broker.
    package var advertisedAddressFailure: String?
    package var failingRequests: [FailingRequests] = []
    package var failingServices: [FailingService] = []
    package var sustainedFailures: [SustainedFailure] = []
    package var hangingTransactions: [HangingTransaction] = []
    package var slowReplicas: [SlowReplica] = []
    package var outdatedReplicas: [OutdatedReplica] = []
    package var setAside: [SetAsideSummary] = []
    package var tieredPartitions: [TieredPartitionStatus] = []
    package var mirrors: [MirrorHealthData] = []
    /// The topics that are read-only because of an unfinished mirror switchover from this cluster to another cluster.
    package var fencedTopics: [Identifier] = []

    package init(id: BrokerID, now: Timestamp) { (self.id, self.now) = (id, now) }
}

/// A peer to which the reporting node has been unable to open new connections for several seconds.
package struct UnreachablePeer: Hashable, Sendable {
    package enum Listener: String, CaseIterable, Sendable {
        /// The inter-broker listener. The other brokers test whether they can connect to this listener.
        case broker
        /// The controller listener. The other voters test whether they can connect to this listener.
        case controller
    }

    package let id: BrokerID
    package let listener: Listener
    package let address: String
    /// The error of the latest attempt to connect to the peer.
    package let cause: String

    package init(id: BrokerID, listener: Listener, address: String, cause: String) {
        (self.id, self.listener, self.address, self.cause) = (id, listener, address, cause)
    }
}

/// A log directory or the metadata log directory of a node.
package struct DirectoryHealthData: Hashable, Sendable {
    package enum State: String, Sendable {
        case online
        /// The directory rejects appends, because a write has run out of space.
        case full
        case offline
    }

    package var path: String
    package var state: State
    /// The total and the free bytes of the directory's file system, or nil if they could not be measured.
    package var bytes: Capacity?
    /// The inodes of the file system, or nil if they are unknown or the file system has no fixed number of inodes.
    package var inodes: Capacity?
    /// True for a `metadata.log.dir` that is not among the log directories, and that therefore has no replicas.
    package var isMetadataOnly = false

    package init(path: String, state: State, bytes: Capacity? = nil, inodes: Capacity? = nil) {
        (self.path, self.state, self.bytes, self.inodes) = (path, state, bytes, inodes)
    }
}

/// The total and the free amount of a resource that can run out.
package struct Capacity: Hashable, Sendable {
    package let total: Int64
    package let free: Int64
    /// The estimated time until the resource runs out, if its usage keeps growing at the recent rate. The value is nil
    /// if the usage is not known to grow.
    package var timeLeft: Duration?

    package init(total: Int64, free: Int64, timeLeft: Duration? = nil) {
        (self.total, self.free, self.timeLeft) = (total, free, timeLeft)
    }

    var freeShare: Double { Double(free) / Double(max(total, 1)) }
}

/// An ongoing failure on a broker: either the writes to a partition or the reads from a partition keep failing.
package struct FailingRequests: Hashable, Sendable {
    package enum Operation: String, CaseIterable, Sendable {
        case write, read
    }

    package let partition: TopicPartition
    package let operation: Operation
    package let duration: Duration
    /// A description of why the latest read or write has failed, such as its error.
    package let cause: String

    package init(partition: TopicPartition, operation: Operation, duration: Duration, cause: String)
    {
        (self.partition, self.operation) = (partition, operation)
        (self.duration, self.cause) = (duration, cause)
    }
}

/// A failure that keeps affecting the clients of a node and that does not concern a particular partition, such as an
/// unavailable coordinator.
package struct FailingService: Hashable, Sendable {
    package enum Kind: String, CaseIterable, Sendable {
        /// The broker responds that a coordinator is unavailable or is still loading.
        case coordinator
        /// A quota blocks a client for a long time. `duration` is the throttle time.
        case quota
    }

    package let kind: Kind
    package let duration: Duration
    /// A description of the latest failure.
    package let cause: String
}

/// A summary of one category of data problems on a node (docs/design/replication.md). Examples of categories are:
///
/// - Set-aside records.
/// - Lost records.
/// - Corrupt records.
package struct SetAsideSummary: Hashable, Sendable {
    /// The kind of data problem that this summary counts:
    ///
    /// - `committed` or `possibly-committed`: The node removed records from a log, and these records were committed or
    ///   may have been committed (see `SetAsideImpact`).
    /// - `no-loss`: The node removed data that was empty, repaired or superseded.
    /// - `lost`: Records were lost, and the node has no copy of them.
    /// - `missing` or `corrupt`: Records are damaged and have not been repaired yet.
    /// - `unconfirmed`: The metadata quorum was recovered. The broker deletes no records until an operator confirms the
    ///   recovery.
    package let impact: String
    package let entries: Int
    package let bytes: Int64
    /// The partitions, offsets and reasons of the oldest entries.
    package let examples: String

    /// Parses one tab-separated line with the fields `impact`, `entries`, `bytes` and `examples`. Returns nil if the
    /// line has another format.
    package init?(line: Substring) {
        let parts = line.split(separator: "\t", omittingEmptySubsequences: false)
        guard parts.count >= 4, let entries = Int(parts[1]), entries >= 0,
            let bytes = Int64(parts[2])
        else { return nil }
        (impact, self.entries, self.bytes, examples) = (
            String(parts[0]), entries, bytes, String(parts[3])
        )
    }

    /// Parses a node's report of its data problems, such as lost or corrupt records. Each line of `text` is one
    /// summary. Malformed lines are skipped.
    package static func all(in text: String) -> [SetAsideSummary] {
        text.split(separator: "\n").compactMap { SetAsideSummary(line: $0) }
    }

    var line: String { "\(impact)\t\(entries)\t\(bytes)\t\(examples)" }

    /// The affected partitions, parsed from the string `examples`. That string describes only the oldest incidents, so
    /// the list can be incomplete.
    var partitions: [TopicPartition] {
        examples.split(separator: ",").compactMap { example in
            example.split(separator: " ").first.flatMap { TopicPartition(parsing: String($0)) }
        }
    }

    /// Returns the offsets of a partition that `examples` lists as missing or corrupt.
    func damagedOffsets(of partition: TopicPartition) -> [ClosedRange<Int64>] {
        guard impact == "missing" || impact == "corrupt" else { return [] }
        return examples.split(separator: ",").compactMap { example in
            // An example has the form "orders-0 offsets 10 to 19".
            let words = example.split(separator: " ")
            guard words.count == 5, words[0] == partition.description,
                let first = Int64(words[2]), let last = Int64(words[4]), first <= last
            else { return nil }
            return first...last
        }
    }

    /// True if this summary reports that the broker is not allowed to delete records. After a recovery of the metadata
    /// quorum, brokers delete no records until an operator confirms the recovery (docs/design/quorum.md).
    ///
    /// If the value is true, the property `entries` has a special meaning. It counts the log directories that the
    /// broker has not yet scanned for saved copies of removed records.
    var reportsDeletionHold: Bool { impact == "unconfirmed" }
}
