internal import Configuration
internal import LogDirectories
internal import LogStorage
internal import Metadata
internal import Model
internal import Ports
internal import ServerCore
internal import WireMessages

/// A fetcher that replicates partitions from one leader into one log directory, like Kafka's `ReplicaFetcherThread`. It
/// uses one connection and one fetch session (KIP-227), and is confined to the partitions' event loop.
///
/// Each cycle fetches, appends the records and waits for the group commit. The next fetch is sent only when the
/// previous response is durable, because fetch offsets acknowledge records. The leader parks a fetch that has no data.
/// If a partition is added in the meantime, a second fetch is pipelined behind the parked one. A Martlet leader then
/// responds immediately, and a Kafka leader within `replica.fetch.wait.max.ms`.
final class ReplicaFetcher {
    /// The limit on requests in flight: one parked fetch and one pipelined behind it.
    static let inFlightMax = 2
    /// The initial backoff after a failed request.
    static let backoff = Duration.milliseconds(50)
    /// The initial backoff after a partition error. It is short because the leader is usually about to learn of its
    /// election, and producers are already waiting for the ISR.
    static let partitionBackoff = Duration.milliseconds(2)
    static let backoffMax = Duration.seconds(1)

    let leader: BrokerID
    unowned let replicaManager: ReplicaManager
    var context: ShardContext { replicaManager.context }
    var connection: PeerConnection?
    /// The timeout backoff state of the previous connection to the leader. The next connection inherits it.
    var peerBackoff = PeerBackoff()
    /// True if the next fetch must be sent without waiting for syncs, to report a stalled directory.
    private var isStallReportDue = false
    var sessionID: Int32 = 0
    var sessionEpoch: Int32 = 0
    /// True if the leader did not grant a session. The fetcher then sends full requests with the normal wait time.
    var isWithoutSession = false
    var inFlight = 0
    var requestNumber: UInt64 = 0
    var members: [PartitionKey: PartitionFetchState] = [:]
    /// The partitions whose state must be sent to the leader in the next request, in order.
    var changed: [PartitionKey] = []
    /// The partitions to remove from the session in the next request.
    var forgotten: [PartitionKey] = []
    /// The high watermarks and log start offsets from responses that the follower did not apply. A fetch session sends
    /// unchanged offsets only once (KIP-227), so the follower applies them when a later response omits the partition.
    var unappliedOffsets: [PartitionKey: FetchResponse.PartitionData] = [:]
    /// The number of partitions waiting for a sync. No request is sent until they are durable.
    var syncing = 0
    /// The time at which the follower received the current Fetch response. The value is set while the response's
    /// records are being synced to disk, and is nil otherwise.
    var syncStart: Instant?
    /// The time that the follower needed to sync the records of the latest Fetch response.
    private(set) var lastSyncLatency = Duration.zero
    var failures = 0
    private var isFetchScheduled = false
    /// True from the time that a connection to the leader is established until its disconnect has been handled.
    private var wasConnected = false
    /// The end of the current backoff. No request is sent before this time.
    var backoffUntil = Instant.zero

    final class PartitionFetchState {
        let partition: Partition
        var isChanged = false
        var isSyncing = false
        /// True if the partition is in the leader's session.
        var isInSession = false
        /// The fetch offset last sent to the leader. The next properties hold the other values sent and the number of
        /// that request. Responses to earlier requests are stale.
        var sentFetchOffset = Offset.none
        var sentLogStartOffset = Offset.none
        var sentLeaderEpoch = LeaderEpoch.none
        var sentRequestNumber = UInt64.max
        var failures = 0
        /// The number of offsets by which the log lagged behind the leader's high watermark in the last response.
        var lag: Int64 = 0
        /// The end of this partition's backoff, during which it is left out of requests.
        var backoffUntil = Instant.zero

        init(_ partition: Partition) { self.partition = partition }
    }

    init(leader: BrokerID, replicaManager: ReplicaManager) {
        self.leader = leader
        self.replicaManager = replicaManager
    }

    var isEmpty: Bool { members.isEmpty }
    /// The largest lag, in offsets, among this fetcher's partitions.
    var maxLag: Int64 { members.values.lazy.map(\.lag).max() ?? 0 }

    // MARK: Members

    func add(_ partition: Partition) {
        let member = PartitionFetchState(partition)
        if let old = members[partition.key] {
            if old.isSyncing { syncing -= 1 }
            member.isInSession = old.isInSession
        }
        members[partition.key] = member
        markChanged(member)
        scheduleFetch()
    }

    func remove(_ key: PartitionKey) {
        guard let member = members.removeValue(forKey: key) else { return }
        if member.isSyncing { syncing -= 1 }
        if member.isInSession { forgotten.append(key) }
        scheduleFetch()
    }

    /// Resumes fetching a partition after a sync, if its log is now durable up to its end.
    func resumeAfterSync(_ partition: Partition) {
        guard syncing > 0, let member = members[partition.key], member.partition === partition
        else { return }
        guard member.isSyncing, partition.canAcknowledgeLogEnd else { return }
        member.isSyncing = false
        syncing -= 1
        if syncing == 0, let start = syncStart.take() { lastSyncLatency = context.loop.now - start }
        markChanged(member)
        scheduleFetch()
    }

    /// Includes the partition in the next Fetch request, because its log start or end offset differs from what the
    /// leader last received.
    func offsetsChanged(_ partition: Partition) {
        guard members[partition.key]?.partition === partition else { return }
        refetch(partition.key)
    }

    func refetch(_ key: PartitionKey, at time: Instant) {
        context.loop.scheduleTimer(at: time) { self.refetch(key) }
    }

    private func refetch(_ key: PartitionKey) {
        if let member = members[key] { markChanged(member) }
        scheduleFetch()
    }

    func markChanged(_ member: PartitionFetchState) {
        guard !member.isChanged else { return }
        member.isChanged = true
        changed.append(member.partition.key)
    }

    /// Handles a change to the leader's registration: reconnects if its address changed, and resets the backoff.
    func leaderChanged() {
        if let connection, let endpoint = leaderEndpoint,
            connection.host != endpoint.host || connection.port != endpoint.port
        {
            handleRequestFailure("the leader moved to \(endpoint)")
        }
        backoffUntil = .zero
        failures = 0
        scheduleFetch()
    }

    private var leaderEndpoint: Endpoint? {
        context.image.broker(leader)?.endpoint(of: context.node.configuration.interBrokerListener)
    }

    // MARK: Requests

    /// Schedules a request for the end of this loop iteration, so that it includes all changes made until then.
    func scheduleFetch() {
        guard !isFetchScheduled else { return }
        isFetchScheduled = true
        context.loop.atEndOfIteration {
            self.isFetchScheduled = false
            self.sendFetchIfReady()
        }
    }

    /// Notifies the leader that a log directory of this follower has stalled. The leader then removes the follower's
    /// lagging replicas from their ISRs at once.
    ///
    /// The report is a Fetch request with a `MaxBytes` of 1, like the report of a full disk
    /// (docs/design/replication.md). The follower sends this request without waiting for pending syncs. The request
    /// repeats the previous fetch offsets, so that it does not acknowledge unsynced records.
    func reportStall() {
        isStallReportDue = true
        scheduleFetch()
    }

    /// False if a log was truncated below the offset that the fetch session would repeat.
    private var areSessionOffsetsValid: Bool {
        members.values.allSatisfy {
            !$0.isInSession || $0.sentFetchOffset <= $0.partition.log.logEndOffset
        }
    }

    private func sendFetchIfReady() {
        let reportsStall = isStallReportDue && areSessionOffsetsValid
        isStallReportDue = false
        guard syncing == 0 || reportsStall else { return }
        guard inFlight < Self.inFlightMax, context.brokerEpoch != .none else { return }
        guard context.loop.now >= backoffUntil else { return }
        // A second request is sent only if partitions changed. The first may be empty, to keep polling the leader.
        guard inFlight == 0 || !changed.isEmpty else { return }
        // Only one request may open a session. Two would open two sessions and split the partitions between them.
        guard inFlight == 0 || sessionID != 0 else { return }
        guard !members.isEmpty || !forgotten.isEmpty else { return }
        guard let connection = connectionToLeader() else {
            backOff()
            return
        }
        requestNumber += 1
        let number = requestNumber
        let request = nextRequest()
        // Skip a request with no partitions to poll, because the leader would respond immediately.
        let hasChanges = !request.topics.isEmpty || !request.forgottenTopicsData.isEmpty
        guard hasChanges || (sessionID != 0 && members.values.contains { $0.isInSession }) else {
            rollBackSessionEpoch()
            return
        }
        inFlight += 1
        connection.send(request, versions: FetchRequest.followerVersions, timeout: timeout) {
            result in
            self.handleResponse(result, to: number)
        }
    }

    var timeout: Duration { context.node.fetchSettings.socketTimeout }

    /// Rolls back the session epoch after a request was built but not sent.
    private func rollBackSessionEpoch() {
        guard sessionID != 0 else { return }
        sessionEpoch = sessionEpoch == 1 ? .max : sessionEpoch - 1
    }

    private func connectionToLeader() -> PeerConnection? {
        if let connection { return connection }
        guard let endpoint = leaderEndpoint else { return nil }
        connection = PeerConnection(
            host: endpoint.host, port: endpoint.port,
            clientID: "broker-\(context.nodeID.rawValue)-fetcher-\(context.index)",
            loop: context.loop,
            transport: context.node.world.transport,
            security: context.node.interBrokerSecurity.withExpectedNodeID(leader),
            receiveBufferBytes: context.node.fetchSettings.receiveBufferBytes)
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
            context.node.disconnectedLeaders.reconnected(leader)
        }
        connection?.disconnected = { [weak self] reason in
            guard let self, wasConnected else { return }
            wasConnected = false
            guard reason.isByPeer, !members.isEmpty else { return }
            context.node.disconnectedLeaders.disconnected(leader, now: context.loop.now)
        }
    }
}
