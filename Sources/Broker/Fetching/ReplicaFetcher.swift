internal import Bytes
internal import Configuration
internal import LogStorage
internal import Metadata
internal import Model
internal import Ports
internal import Replication
internal import Telemetry
internal import Wire
internal import WireMessages

/// Copies partitions of one leader into one directory of this node, over one connection and one fetch
/// session (KIP-227). Lives on the partitions' loop.
///
/// A cycle: fetch, append what came, wait for the group commit, fetch on. The next fetch leaves only when
/// everything of the last answer is durable, because its offsets are promises. The leader parks a fetch that
/// has nothing to bring; when a partition joins meanwhile, one more fetch is sent behind the parked one,
/// which a Martlet leader then answers at once (and a Kafka leader within `replica.fetch.wait.max.ms`).
final class ReplicaFetcher {
    /// Replica fetches have topic ids and broker epochs (KIP-903); from v18 on they may tell a high watermark
    /// (KIP-1166).
    static let versions: ClosedRange<Int16> = 15...18
    /// A parked fetch, and one behind it.
    static let inFlightMax = 2
    /// Pause after a failed request.
    static let backoff = Duration.milliseconds(50)
    /// Pause after a partition's error. Mostly the leader is about to hear of its leadership, and producers wait for
    /// the ISR to have what they write meanwhile.
    static let partitionBackoff = Duration.milliseconds(2)
    static let backoffMax = Duration.seconds(1)

    let leader: BrokerID
    unowned let shard: Shard
    var connection: PeerConnection?
    /// The backoff of the previous connection, which the next one continues.
    var peerBackoff = PeerBackoff()
    /// The next request is sent without waiting for syncs, to report a stalled directory.
    private var isStallReportDue = false
    var sessionID: Int32 = 0
    var sessionEpoch: Int32 = 0
    /// The leader had no session to give: full requests, which wait as others do.
    var isWithoutSession = false
    var inFlight = 0
    var requestNumber: UInt64 = 0
    var members: [PartitionKey: Member] = [:]
    /// Members whose state must be told to the leader with the next request, in order.
    var changed: [PartitionKey] = []
    /// Members the session must forget.
    var forgotten: [PartitionKey] = []
    /// Members that wait for a sync; no request leaves before they are durable.
    var syncing = 0
    var failures = 0
    private var isPumpArmed = false
    /// True if a connection to the leader was established and its end has not been reported.
    private var wasConnected = false
    /// Until then the leader is left alone.
    var pausedUntil = Instant.zero

    final class Member {
        let partition: Partition
        var isChanged = false
        var isSyncing = false
        /// In the leader's session.
        var isTold = false
        /// What was told last, and in which request: answers to earlier ones are about another state.
        var toldOffset = Offset.none
        var toldStart = Offset.none
        var toldEpoch = LeaderEpoch.none
        var toldIn = UInt64.max
        var failures = 0
        /// Records that it is behind its leader, as last told.
        var lag: Int64 = 0
        /// Left out of requests until then.
        var pausedUntil = Instant.zero

        init(_ partition: Partition) { self.partition = partition }
    }

    init(leader: BrokerID, shard: Shard) {
        self.leader = leader
        self.shard = shard
    }

    var isEmpty: Bool { members.isEmpty }
    /// Records the farthest follower here is behind.
    var maxLag: Int64 { members.values.lazy.map(\.lag).max() ?? 0 }

    // MARK: Members

    func add(_ partition: Partition) {
        let member = Member(partition)
        if let old = members[partition.key] {
            if old.isSyncing { syncing -= 1 }
            member.isTold = old.isTold
        }
        members[partition.key] = member
        markChanged(member)
        pumpSoon()
    }

    func remove(_ key: PartitionKey) {
        guard let member = members.removeValue(forKey: key) else { return }
        if member.isSyncing { syncing -= 1 }
        if member.isTold { forgotten.append(key) }
        pumpSoon()
    }

    /// The partition's log is durable up to its end, or further than before.
    func ready(_ partition: Partition) {
        guard syncing > 0, let member = members[partition.key], member.partition === partition
        else { return }
        guard member.isSyncing, partition.mayPromiseEnd else { return }
        member.isSyncing = false
        syncing -= 1
        markChanged(member)
        pumpSoon()
    }

    /// The partition's log ends or begins elsewhere than the leader was told.
    func again(_ partition: Partition) {
        guard members[partition.key]?.partition === partition else { return }
        askAgain(partition.key)
    }

    func askAgain(_ key: PartitionKey, at time: Instant) {
        shard.loop.arm(at: time) { self.askAgain(key) }
    }

    private func askAgain(_ key: PartitionKey) {
        if let member = members[key] { markChanged(member) }
        pumpSoon()
    }

    func markChanged(_ member: Member) {
        guard !member.isChanged else { return }
        member.isChanged = true
        changed.append(member.partition.key)
    }

    /// The leader's registration changed: it may be at another address, or back.
    func leaderChanged() {
        if let connection, let endpoint = leaderEndpoint,
            connection.host != endpoint.host || connection.port != endpoint.port
        {
            failed("the leader moved to \(endpoint)")
        }
        pausedUntil = .zero
        failures = 0
        pumpSoon()
    }

    private var leaderEndpoint: Endpoint? {
        shard.image.broker(leader)?.endpoint(of: shard.node.configuration.interBrokerListener)
    }

    // MARK: Requests

    /// Gathers what happens in this turn into one request.
    func pumpSoon() {
        guard !isPumpArmed else { return }
        isPumpArmed = true
        shard.loop.atEndOfTurn {
            self.isPumpArmed = false
            self.pump()
        }
    }

    /// Sends one fetch although syncs are pending. The fetch repeats offsets that are already durable and is marked
    /// like that of a full disk (decision 0053), so the leader removes the lagging replicas from the ISR at once.
    func reportStall() {
        isStallReportDue = true
        pumpSoon()
    }

    /// False if a log was truncated below the offset that the fetch session would repeat.
    private var areSessionOffsetsValid: Bool {
        members.values.allSatisfy { !$0.isTold || $0.toldOffset <= $0.partition.log.logEndOffset }
    }

    private func pump() {
        let reportsStall = isStallReportDue && areSessionOffsetsValid
        isStallReportDue = false
        guard syncing == 0 || reportsStall else { return }
        guard inFlight < Self.inFlightMax, shard.brokerEpoch != .none else { return }
        guard shard.loop.now >= pausedUntil else { return }
        // The second request only carries news; the first may be empty, to go on listening.
        guard inFlight == 0 || !changed.isEmpty else { return }
        // A session is opened by one request alone: two would open two, and split the members.
        guard inFlight == 0 || sessionID != 0 else { return }
        guard !members.isEmpty || !forgotten.isEmpty else { return }
        guard let connection = connectionToLeader() else {
            pause()
            return
        }
        requestNumber += 1
        let number = requestNumber
        let request = nextRequest()
        // With nobody to listen for the leader answers at once: no reason to ask.
        let isNews = !request.topics.isEmpty || !request.forgottenTopicsData.isEmpty
        guard isNews || (sessionID != 0 && members.values.contains { $0.isTold }) else {
            takeBackEpoch()
            return
        }
        inFlight += 1
        connection.send(request, versions: Self.versions, timeout: timeout) { result in
            self.answered(result, to: number)
        }
    }

    var timeout: Duration { shard.node.fetching.socketTimeout }

    /// The request just made is not sent: its epoch is the next one's.
    private func takeBackEpoch() {
        guard sessionID != 0 else { return }
        sessionEpoch = sessionEpoch == 1 ? .max : sessionEpoch - 1
    }

    private func connectionToLeader() -> PeerConnection? {
        if let connection { return connection }
        guard let endpoint = leaderEndpoint else { return nil }
        connection = PeerConnection(
            host: endpoint.host, port: endpoint.port,
            clientID: "broker-\(shard.nodeID.rawValue)-fetcher-\(shard.index)", loop: shard.loop,
            transport: shard.node.world.transport,
            security: shard.node.securityAmongBrokers.expecting(leader),
            receiveBufferBytes: shard.node.fetching.receiveBufferBytes)
        connection?.backoff = peerBackoff
        reportDisconnects()
        return connection
    }

    /// Keeps `DisconnectedLeaders` up to date. Failed connection attempts do not count, so that a leader which stays
    /// unreachable delays Metadata responses only once.
    private func reportDisconnects() {
        connection?.negotiated = { [weak self] _ in
            guard let self else { return }
            wasConnected = true
            shard.node.disconnectedLeaders.reconnected(leader)
        }
        connection?.disconnected = { [weak self] reason in
            guard let self, wasConnected else { return }
            wasConnected = false
            guard reason.isByPeer, !members.isEmpty else { return }
            shard.node.disconnectedLeaders.disconnected(leader, now: shard.loop.now)
        }
    }
}
