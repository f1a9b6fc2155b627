public import Configuration
internal import Model
public import Ports
internal import Replication
internal import Synchronization
public import Telemetry

/// What all parts of a running node share and may use from any loop: nothing here changes, but for a few
/// atomics.
public final class Node: Sendable {
    public let configuration: NodeConfiguration
    public let world: World
    public let clusterID: String
    public let logging: Logging
    public let log: Log
    public let metrics: Metrics
    let facts: @Sendable () -> ProcessFacts?
    let security: NodeSecurity
    /// The broker's right to answer for its leaderships.
    let lease = Lease()
    let health: NodeHealth
    let disconnectedLeaders = DisconnectedLeaders()
    let fetching: FetchSettings
    /// Fetch sessions of all loops together.
    let fetchSessionSlots: Int
    let shareSessions: ShareSessionKeeper
    /// Connections of clients, and of nodes that come by the same listener, and how many there may be.
    let connections: ConnectionLimit
    /// The limit of open file descriptors at startup.
    let descriptorLimit: Int
    /// The ports that the listeners have bound, by listener name. Written only during startup.
    let boundPorts = Mutex<[String: UInt16]>([:])
    /// Bytes of clients' requests in memory.
    let requestBudget: RequestBudget
    /// What is on its way, as much again.
    let arrivalBudget: RequestBudget
    /// The memory of unread responses on broker listeners.
    let responseBudget: ResponseBudget
    /// A separate budget for controller listeners, which the clients of a broker cannot exhaust.
    let controllerResponseBudget: ResponseBudget
    /// Held by the background thread that decompresses a large batch, so that only one is in memory at a time.
    let largeDecompression = Mutex(())
    /// What throttled replicas may send, and fetch.
    let leaderQuota = ReplicationQuota()
    let followerQuota = ReplicationQuota()
    /// What clients use of their limits.
    let clientQuotas = ClientQuotas()
    /// Nil where there are no delegation tokens.
    let tokenKeys: TokenKeys?
    /// Who logs in here, and how this node does elsewhere.
    let logins: NodeLogins
    /// `log.cleaner.io.max.bytes.per.second` and `log.scrub.io.max.bytes.per.second`.
    let cleaningRate = WorkRate()
    let cleaningMemory = CleaningMemory()
    let scrubbingRate = WorkRate()
    /// Where coordinators have worked out what takes long.
    let coordinatorWork: CoordinatorWork
    private let open = Atomic<Bool>(false)
    private let loading = Atomic<Int>(0)
    private let life = Atomic<Int>(Life.starting.rawValue)

    /// The broker's state as Kafka numbers it in `BrokerState`.
    enum Life: Int, Sendable {
        case notRunning = 0
        case starting = 1
        case recovery = 2
        case running = 3
        case pendingControlledShutdown = 6
        case shuttingDown = 7
    }

    init(
        configuration: NodeConfiguration, world: World, clusterID: String, logging: Logging,
        metrics: Metrics, security: NodeSecurity,
        facts: @escaping @Sendable () -> ProcessFacts? = { nil }
    ) {
        self.facts = facts
        self.security = security
        self.configuration = configuration
        self.world = world
        self.clusterID = clusterID
        self.logging = logging
        self.metrics = metrics
        log = logging.log("broker")
        health = NodeHealth(dataLoopCount: world.dataLoops.count)
        logins = NodeLogins(configuration, world, log)
        coordinatorWork = CoordinatorWork(
            threads: configuration.settings.int("group.coordinator.background.threads"))
        connections = ConnectionLimit(
            configuration.settings,
            addresses: Self.overrideAddresses(configuration.settings, world.transport, log))
        descriptorLimit = facts().map { Int(clamping: $0.openFilesMax) } ?? .max
        let bytesMax = configuration.settings.int("queued.max.request.bytes")
        requestBudget = RequestBudget(
            limit: bytesMax > 0
                ? bytesMax : max(RequestBudget.standard, configuration.requestMaxBytes))
        arrivalBudget = RequestBudget(limit: requestBudget.limit)
        let responseMax = max(ResponseBudget.standardResponseMax, configuration.requestMaxBytes)
        responseBudget = ResponseBudget(responseMax: responseMax)
        controllerResponseBudget = ResponseBudget(
            limit: ResponseBudget.standardLimit / 4, responseMax: responseMax)
        tokenKeys = configuration.settings.tokenSecret.map(TokenKeys.init)
        fetching = FetchSettings(configuration)
        fetchSessionSlots = configuration.settings.int("max.incremental.fetch.session.cache.slots")
        shareSessions = ShareSessionKeeper(
            countMax: configuration.settings.int("group.share.max.share.sessions"))
    }

    /// The configuration with each advertised port 0 replaced by the bound port.
    var boundConfiguration: NodeConfiguration {
        configuration.advertising(boundPorts: boundPorts.withLock { $0 })
    }

    var state: Life {
        get { Life(rawValue: life.load(ordering: .acquiring)) ?? .notRunning }
        set { life.store(newValue.rawValue, ordering: .releasing) }
    }

    /// Whether the node is of use: a broker from the moment it has replayed its own registration, and lets
    /// clients in from then on; a controller alone while the quorum has a leader.
    var isOpen: Bool {
        get { open.load(ordering: .acquiring) }
        set { open.store(newValue, ordering: .releasing) }
    }

    /// Logs that are still to be opened since the start; the largest number while nobody has counted them.
    var logsLeft: Int {
        get { loading.load(ordering: .acquiring) }
        set { loading.store(newValue, ordering: .releasing) }
    }

    /// Which of `count` shards owns a partition: the same for as long as the process runs.
    func shardIndex(of key: PartitionKey) -> Int {
        // The id is random, so its bits spread well; neighbours of a topic go round the loops.
        let spread = key.topicID.uuid.low &+ UInt64(UInt32(bitPattern: key.partition))
        return Int(spread % UInt64(world.dataLoops.count))
    }

    /// The parts of a request by the shard that owns their partition, for each shard that has any.
    func byShard<Part>(
        _ parts: [Part], _ key: (Part) -> PartitionKey
    ) -> [(shard: Int, parts: [Part])] {
        guard let owner = parts.first.map({ shardIndex(of: key($0)) }) else { return [] }
        // Most requests are for one loop, and need no lists.
        if parts.allSatisfy({ shardIndex(of: key($0)) == owner }) { return [(owner, parts)] }
        var lists = [[Part]](repeating: [], count: world.dataLoops.count)
        for part in parts { lists[shardIndex(of: key(part))].append(part) }
        return lists.enumerated().filter { !$0.element.isEmpty }
            .map { (shard: $0.offset, parts: $0.element) }
    }
}

/// How many connections are admitted, in all and per address (`max.connections`, KIP-402). From any loop.
final class ConnectionLimit: Sendable {
    private let limits: Mutex<ConnectionLimits>
    private let addresses: [String: [String]]
    private let counts = Mutex<(all: Int, byAddress: [String: Int])>((0, [:]))

    /// - Parameter addresses: The addresses of the hosts in `max.connections.per.ip.overrides`, resolved at startup.
    init(_ settings: BrokerSettings, addresses: [String: [String]] = [:]) {
        self.addresses = addresses
        limits = Mutex(ConnectionLimits(settings, addresses: addresses))
    }

    /// Applies dynamic configs to new connections. Open connections stay open.
    func settingsChanged(_ settings: BrokerSettings) {
        limits.withLock { $0 = ConnectionLimits(settings, addresses: addresses) }
    }

    /// Counts a connection if it may stay.
    func admit(_ address: String) -> Bool {
        let (max, ownMax) = limits.withLock { ($0.total, $0.limit(of: address)) }
        return counts.withLock { counts in
            let own = counts.byAddress[address, default: 0]
            guard counts.all < max, own < ownMax else { return false }
            counts.all += 1
            counts.byAddress[address] = own + 1
            return true
        }
    }

    /// An admitted connection has ended.
    func release(_ address: String) {
        counts.withLock { counts in
            counts.all -= 1
            let left = counts.byAddress[address, default: 1] - 1
            counts.byAddress[address] = left == 0 ? nil : left
        }
    }
}

/// When this broker's lease ends (`LeadershipLease`), for all loops.
final class Lease: Sendable {
    private let expiry = Atomic<Int64>(0)
    private let renewalDeadline = Atomic<Int64>(0)

    func set(_ lease: LeadershipLease) {
        expiry.store(lease.expiry.nanoseconds, ordering: .releasing)
        renewalDeadline.store(lease.renewalDeadline.nanoseconds, ordering: .releasing)
    }

    /// True if the lease is held, or if the controller responds slowly and its next response is not overdue. This
    /// grants nothing; it distinguishes a slow controller from a lost one.
    func isRenewing(at now: Instant) -> Bool {
        isHeld(at: now) || now.nanoseconds < renewalDeadline.load(ordering: .acquiring)
    }

    func isHeld(at now: Instant) -> Bool { now.nanoseconds < expiry.load(ordering: .acquiring) }
}
