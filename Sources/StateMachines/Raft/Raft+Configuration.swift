public import Model

extension Raft {
    /// The static configuration of a quorum replica. Durations correspond to Kafka's `controller.quorum.*` settings of
    /// the same name. `docs/differences-from-kafka.md` explains the defaults.
    public struct Configuration: Equatable, Sendable {
        public var clusterID: String
        public var id: BrokerID
        public var directoryID: DirectoryID
        /// Whether this node has the controller role. Other nodes never become candidate or leader, and need not fsync
        /// before they fetch.
        public var isController: Bool
        /// Whether this node has the broker role. A controller without that role expects separate brokers to exist.
        public var isBroker = true
        /// `controller.quorum.voters`; empty for a dynamic quorum.
        public var staticVoters: VoterSet
        /// The addresses at which this replica discovers the leader (`controller.quorum.bootstrap.servers`).
        public var bootstrapServers: [QuorumAddress]
        /// This node's endpoints, advertised in BeginQuorumEpoch. Empty for a broker-only node.
        public var endpoints: [VoterSet.Endpoint]
        /// `controller.quorum.auto.join.enable`: a controller that is not a voter adds itself (KIP-1186).
        public var isAutoJoinEnabled = false
        /// `controller.listener.names`, in order of preference.
        public var listeners: [String]

        public var electionTimeout = Duration.milliseconds(300)
        public var fetchTimeout = Duration.milliseconds(1000)
        public var electionBackoffMax = Duration.milliseconds(1000)
        public var requestTimeout = Duration.milliseconds(2000)
        public var retryBackoff = Duration.milliseconds(20)
        /// The maximum time for which the leader may delay the response to this replica's Fetch.
        public var fetchMaxWait = Duration.milliseconds(500)
        /// The maximum time that a follower waits after losing its connection to the leader. If the leader has not
        /// responded on a new connection by then, the follower starts an election.
        public var connectionGrace = Duration.milliseconds(300)
        /// The maximum number of bytes returned by one Fetch or FetchSnapshot.
        public var fetchBytesMax = 8 << 20

        public init(
            clusterID: String, id: BrokerID, directoryID: DirectoryID, isController: Bool,
            staticVoters: VoterSet = .empty, bootstrapServers: [QuorumAddress] = [],
            endpoints: [VoterSet.Endpoint] = [], listeners: [String] = []
        ) {
            self.clusterID = clusterID
            self.id = id
            self.directoryID = directoryID
            self.isController = isController
            self.staticVoters = staticVoters
            self.bootstrapServers = bootstrapServers
            self.endpoints = endpoints
            self.listeners = listeners
        }
    }

    /// Limits that are not configurable.
    enum Limit {
        /// The highest Raft term that a replica adopts from a request regardless of its own term. The limit prevents a
        /// single message from exhausting the range of terms.
        static let term = Term(Int32.max - 1_000_000)
        /// The maximum amount by which a request's term may exceed the local term. It applies only to terms above
        /// `Limit.term`. A replica that has missed more elections discovers the leader by fetching.
        static let missedElectionsMax: Int32 = 1_000
        /// The last term for which an election may start, so that incrementing the term never overflows.
        static let lastTerm = Term(Int32.max - 1)
        /// The maximum number of delayed fetches on a leader. Further fetches get an immediate response.
        static let delayedFetchesMax = 4096
        /// The maximum delay of a Fetch, regardless of the requested wait.
        static let fetchDelayMax = Duration.seconds(10)
        /// The maximum number of observers that a leader tracks.
        static let observers = 4096
        /// The time after its last Fetch at which the leader stops tracking an observer.
        static let observerSessionTimeout = Duration.seconds(300)
        /// A new voter counts as caught up only if it has fetched within this time (KIP-853).
        static let caughtUpAge = Duration.seconds(3600)
        /// How long a new voter waits for requests from running brokers before a cluster is formed, if the cluster is
        /// expected to have nodes that are not voters.
        static let brokerWaitInNewCluster = Duration.seconds(1)
        /// How long a new voter waits for requests from running brokers before it elects a voter that has a log.
        static let brokerWaitInExistingCluster = Duration.seconds(3)
        /// The maximum number of endpoints per voter.
        static let endpoints = 64
        /// The maximum length in bytes of a voter's host name or listener name.
        static let nameBytes = 255
        /// The levels of `kraft.version` that this implementation supports.
        static let kraftVersions: ClosedRange<Int16> = 0...1
    }
}
