internal import InternalRecords
internal import Metadata
public import Model

/// A BrokerHeartbeat request: the broker's metadata progress and the state that it requests.
public struct BrokerHeartbeat: Sendable {
    public var broker: BrokerID
    public var epoch: BrokerEpoch
    /// The last metadata log offset that the broker has replayed.
    public var metadataOffset: Offset
    public var wantsFence: Bool
    public var wantsShutdown: Bool
    public var offlineDirectories: [DirectoryID]
    /// The log directories that accept no new replicas (cordoned, KIP-1066), or nil if the broker's version does not
    /// report them.
    public var cordonedDirectories: [DirectoryID]?
    /// The log ends that an earlier heartbeat response requested.
    public var logEnds: [ReplicaLogEnd] = []
    /// The IDs of the rejected processes that the previous heartbeat response listed for this broker.
    public var echoedProcessIDs: [UUID] = []
    /// The results of the broker's attempts to connect to other brokers (docs/design/replication.md).
    public var peers: [BrokerID: PeerReachability] = [:]
    /// True if the broker requests that the controller commits a metadata record before responding. The response then
    /// proves that the quorum can still write.
    public var requestsCommit = false

    public init(
        broker: BrokerID, epoch: BrokerEpoch, metadataOffset: Offset, wantsFence: Bool = false,
        wantsShutdown: Bool = false, offlineDirectories: [DirectoryID] = [],
        cordonedDirectories: [DirectoryID]? = nil
    ) {
        self.broker = broker
        self.epoch = epoch
        self.metadataOffset = metadataOffset
        self.wantsFence = wantsFence
        self.wantsShutdown = wantsShutdown
        self.offlineDirectories = offlineDirectories
        self.cordonedDirectories = cordonedDirectories
    }
}

/// The controller's response to a broker heartbeat.
public struct BrokerHeartbeatReply: Hashable, Sendable {
    /// True if the broker has replayed the metadata log up to its own registration record.
    public let isCaughtUp: Bool
    public let isFenced: Bool
    public let shouldShutDown: Bool
    /// The leaderless partitions whose log ends the broker must report in its next heartbeat.
    public var logEndRequests: [LogEndRequest] = []
    /// The duplicates of all brokers, and the processes that recently tried to register with this broker's ID.
    public var rejectedProcesses: [RejectedProcess] = []
    /// True if the other brokers cannot connect to this broker (docs/design/replication.md).
    public var isUnreachable = false
}

extension Controller {
    /// A broker's lifecycle state on the controller, like Kafka's `BrokerControlState`. The transitions are:
    ///
    ///     fenced → fenced, unfenced, stopping
    ///     unfenced → unfenced, fenced, shuttingDown, stopping
    ///     shuttingDown → shuttingDown, stopping; fenced only by a heartbeat timeout
    ///     stopping: permanently fenced; the process may exit
    private enum BrokerState {
        case fenced
        case unfenced
        case shuttingDown
        case stopping
    }

    /// Handles BrokerHeartbeat: renews the broker's session and applies the state change that it requests (KIP-631).
    public mutating func heartbeat(
        _ request: BrokerHeartbeat, now: Instant
    ) throws(ControllerError) -> ControllerResult<BrokerHeartbeatReply> {
        let broker = try validatedRegistration(request.broker, request.epoch)
        guard active != nil else { throw notControllerError }
        active?.liveness.recordHeartbeat(
            request.broker, at: now, metadataOffset: request.metadataOffset)
        recordReachability(request)

        var draft = draft
        updateDirectories(request, of: broker, in: &draft)
        let next = nextState(of: broker, request)
        transition(broker, to: next, in: &draft)
        moveLeadersFromUnreachableBrokers(in: &draft, now: now)
        var reply = BrokerHeartbeatReply(
            isCaughtUp: isCaughtUp(broker, request),
            isFenced: next == .fenced || next == .stopping, shouldShutDown: next == .stopping)
        reply.logEndRequests = exchangeLogEnds(with: request, in: &draft, now: now)
        reply.rejectedProcesses =
            active?.rejectedProcesses.recordHeartbeat(request, of: broker, now: now) ?? []
        reply.isUnreachable = unreachableBrokers.contains(broker.id)
        if request.requestsCommit, draft.records.isEmpty, lastPendingOffset == nil {
            return ControllerResult([.noOp(NoOpRecord())], reply)
        }
        return ControllerResult(draft.records, reply)
    }

    /// Shortens a broker's session deadline because the connection that carried its last heartbeat was lost (decision
    /// 0004).
    ///
    /// - Parameter wasClosed: Whether the broker's host closed the connection, which means that the process exited or
    ///   closed the socket. Otherwise a middlebox may have broken only this side, and the broker may keep acting as
    ///   leader until its lease expires.
    public mutating func connectionLost(by broker: BrokerID, wasClosed: Bool, now: Instant) {
        var deadline = now + settings.connectionGrace
        if !wasClosed,
            let lastHeartbeatTime = active?.liveness.heartbeatState(of: broker)?.lastHeartbeat
        {
            deadline = max(deadline, lastHeartbeatTime + settings.brokerLease)
        }
        active?.liveness.connectionLost(by: broker, deadline: deadline)
    }

    /// Shortens the session deadline of the broker that runs in the same process as the previous active controller.
    /// Call this after a failover that was caused by a lost connection to that process. The controller treats the loss
    /// like a lost heartbeat connection.
    ///
    /// The grace period runs from the connection loss, but the broker also gets time to discover the new controller.
    ///
    /// - Parameter since: When the connection was lost.
    public mutating func previousControllerLost(
        _ predecessor: BrokerID, since: Instant, now: Instant
    ) {
        let deadline = max(
            since + settings.connectionGrace, now + settings.controllerDiscoveryGrace)
        active?.liveness.connectionLost(by: predecessor, deadline: deadline)
    }

    /// Extends all brokers' session deadlines after the previous active controller resigned. That controller responded
    /// to heartbeats until it resigned, so a broker may still hold a leadership lease that it granted.
    public mutating func previousControllerResigned(at resignation: Instant) {
        active?.liveness.extendDeadlines(until: resignation + settings.brokerLease)
    }

    /// Suspends the broker's session timeout while its heartbeat response waits for a metadata commit, so that a slow
    /// quorum does not get the broker fenced. Pair each call with `delayedHeartbeatResponseSent`.
    public mutating func heartbeatResponseDelayed(to broker: BrokerID) {
        active?.liveness.responseDelayed(to: broker)
    }

    /// Resumes the broker's session timeout, which `heartbeatResponseDelayed` suspended.
    public mutating func delayedHeartbeatResponseSent(to broker: BrokerID, now: Instant) {
        active?.liveness.delayedResponseSent(to: broker, at: now)
    }

    /// Gives brokers more time for their first heartbeat to a new controller if the network is slow. The first commit
    /// of a term takes two round trips, and a broker needs up to three times as long to connect, authenticate and send
    /// a heartbeat.
    ///
    /// - Parameter duration: The time from the election of this controller to its first commit.
    public mutating func recordActivationLatency(_ duration: Duration, now: Instant) {
        active?.liveness.extendDeadlines(
            until: now + min(duration * 3, BrokerHeartbeatManager.sessionMax))
        active?.liveness.expectGap(duration)
    }

    private func isCaughtUp(_ broker: BrokerRegistration, _ request: BrokerHeartbeat) -> Bool {
        request.metadataOffset.rawValue >= broker.epoch.rawValue
    }

    /// Returns whether a fenced broker may be unfenced. It must have replayed its registration and the leader changes
    /// that its fencing caused.
    private func canUnfence(_ broker: BrokerRegistration, _ request: BrokerHeartbeat) -> Bool {
        guard isCaughtUp(broker, request) else { return false }
        guard let heartbeatState = active?.liveness.heartbeatState(of: broker.id) else {
            return false
        }
        return request.metadataOffset >= heartbeatState.fenceOffset
    }

    private func nextState(of broker: BrokerRegistration, _ request: BrokerHeartbeat) -> BrokerState
    {
        // A broker that has lost all log directories stays fenced until it registers again.
        let mustBeFenced = request.wantsFence || hasLostAllDirectories(broker, request)
        if broker.isFenced {
            if request.wantsShutdown { return .stopping }
            return !mustBeFenced && canUnfence(broker, request) ? .unfenced : .fenced
        }
        if broker.isInControlledShutdown { return canShutDown(broker) ? .stopping : .shuttingDown }
        if mustBeFenced { return request.wantsShutdown ? .stopping : .fenced }
        guard request.wantsShutdown else { return .unfenced }
        return leadsAnyPartition(broker.id) ? .shuttingDown : .stopping
    }

    /// Returns whether a broker may complete its controlled shutdown. It must lead no partition, and all other active
    /// brokers must have replayed the leader changes.
    private func canShutDown(_ broker: BrokerRegistration) -> Bool {
        guard !leadsAnyPartition(broker.id) else { return false }
        guard let liveness = active?.liveness else { return false }
        guard let needed = liveness.heartbeatState(of: broker.id)?.shutdownOffset else {
            return true
        }
        let others = image.allBrokers.filter { $0.isActive && $0.id != broker.id }.map(\.id)
        guard let lowest = liveness.lowestOffset(among: others) else { return true }
        return lowest >= needed
    }

    private func leadsAnyPartition(_ broker: BrokerID) -> Bool {
        var leads = false
        image.forEachPartition { _, _, partition in
            if partition.leader == broker { leads = true }
        }
        return leads
    }

    private func transition(
        _ broker: BrokerRegistration, to next: BrokerState, in draft: inout MetadataDraft
    ) {
        switch next {
        case .fenced: if !broker.isFenced { draft.fence(broker) }
        case .unfenced: if broker.isFenced { draft.unfence(broker) }
        case .shuttingDown: if !broker.isInControlledShutdown { draft.beginShutdown(of: broker) }
        case .stopping:
            // Always record the controlled shutdown, so that a later registration with this previous epoch counts as
            // clean.
            if !broker.isInControlledShutdown { draft.beginShutdown(of: broker) }
            if !broker.isFenced { draft.fence(broker) }
        }
    }

    /// Returns whether all of the broker's online log directories have failed.
    private func hasLostAllDirectories(_ broker: BrokerRegistration, _ request: BrokerHeartbeat)
        -> Bool
    {
        let online = broker.directories
        return !online.isEmpty && online.allSatisfy(request.offlineDirectories.contains)
    }

    /// Records the broker's newly offline directories and its cordoned directories (KIP-858, KIP-1066).
    private func updateDirectories(
        _ request: BrokerHeartbeat, of broker: BrokerRegistration, in draft: inout MetadataDraft
    ) {
        guard image.metadataVersion.hasDirectories else { return }
        let lost = broker.directories.filter(request.offlineDirectories.contains)
        // An empty list in the record would mean "unchanged", so a broker that lost all directories is fenced instead.
        if !lost.isEmpty, !hasLostAllDirectories(broker, request) {
            draft.handleFailedDirectories(lost, of: broker)
        }
        guard image.metadataVersion.hasCordonedDirectories else { return }
        guard let requested = request.cordonedDirectories?.sorted(by: isOrdered) else { return }
        guard requested != broker.cordonedDirectories else { return }
        let record = BrokerRegistrationChangeRecord(
            brokerID: broker.id.rawValue, brokerEpoch: broker.epoch.rawValue,
            cordonedLogDirs: requested.map(\.uuid))
        draft.append(.brokerRegistrationChange(record))
    }

    private func isOrdered(_ a: DirectoryID, _ b: DirectoryID) -> Bool {
        UUID.isOrdered(a.uuid, before: b.uuid)
    }
}
