internal import Bytes
internal import Model
internal import Wire
internal import WireMessages

extension MembershipStateMachine {
    // MARK: Requests

    /// Returns true if the coordinator is known and no request of this kind is in flight.
    func canSend(_ kind: CoordinatorRequestKind) -> Bool {
        guard case .known = coordinator else { return false }
        return inFlight[kind] == nil
    }

    mutating func send(
        _ request: OutgoingRequest, _ kind: CoordinatorRequestKind, _ network: inout NetworkClient,
        now: Instant
    ) {
        inFlight[kind] = now
        network.submit(
            request, for: .group(kind, membership: membership), to: .coordinator,
            deadline: now + network.configuration.requestTimeout, now: now)
    }

    /// Removes a completed request from the in-flight table. Returns false if its result is stale and must be ignored.
    mutating func removeInFlight(_ kind: CoordinatorRequestKind, membership: Int) -> Bool {
        guard kind.outlivesMembership || membership == self.membership else { return false }
        return inFlight.removeValue(forKey: kind) != nil
    }

    // MARK: Coordinator discovery

    /// True if the member has requests to send to the coordinator.
    private var needsCoordinator: Bool {
        if !commits.isEmpty || !offsetFetches.isEmpty { return true }
        switch phase {
        case .unsubscribed, .pollTimedOut, .failed: return false
        case .waiting, .preparing, .joining, .assigning, .syncing, .stable, .leaving: return true
        }
    }

    /// Sends FindCoordinator to any broker if a lookup is due.
    mutating func findCoordinator(
        _ network: inout NetworkClient, _ metadata: inout MetadataCache, now: Instant
    ) {
        guard needsCoordinator else { return }
        guard
            let (request, peer) = discovery.nextRequest(
                overdue: responseOverdueAt, network: &network, now: now)
        else { return }
        inFlight[.coordinator] = now
        network.submit(
            request, for: .group(.coordinator, membership: membership), to: peer,
            deadline: now + network.configuration.requestTimeout, now: now)
    }

    /// The earliest time at which a coordinator response becomes overdue. JoinGroup gets more time, because the
    /// coordinator holds it until the other members have joined.
    private var responseOverdueAt: Instant {
        guard inFlight[.coordinator] == nil else { return .distantFuture }
        var first = Instant.distantFuture
        for (kind, since) in inFlight {
            switch kind {
            case .coordinator: break
            case .join:
                first = min(
                    first, since + max(slowResponseThreshold, configuration.heartbeatInterval))
            case .sync, .heartbeat, .leave, .commit, .offsets:
                first = min(first, since + slowResponseThreshold)
            }
        }
        return first
    }

    func coordinatorDeadline(_ network: NetworkClient, now: Instant) -> Instant {
        guard needsCoordinator else { return .distantFuture }
        return discovery.deadline(overdue: responseOverdueAt, network: network, now: now)
    }

    mutating func handleFindCoordinatorResponse(
        version: Int16, body: SharedBytes, network: inout NetworkClient,
        consumer: inout ConsumerStateMachine,
        metadata: inout MetadataCache, now: Instant
    ) {
        let rejection = discovery.handleResponse(
            version: version, body: body, network: &network, now: now, random: &random)
        if let rejection { fail(rejection, &consumer, &metadata) }
    }

    /// Marks the coordinator as unknown and schedules rediscovery.
    mutating func coordinatorLost(_ network: inout NetworkClient, now: Instant) {
        discovery.markUnknown(now: now, random: &random)
    }

    // MARK: Failures

    /// Handles a coordinator error, such as NOT_COORDINATOR or COORDINATOR_LOAD_IN_PROGRESS. Returns false if `code` is
    /// not a coordinator error.
    mutating func handleCoordinatorError(
        _ code: ErrorCode, _ network: inout NetworkClient, now: Instant
    ) -> Bool {
        switch code {
        case .notCoordinator, .coordinatorNotAvailable:
            coordinatorLost(&network, now: now)
            return true
        case .coordinatorLoadInProgress, .requestTimedOut:
            return true
        default:
            return false
        }
    }

    /// Handles a group request that got no response.
    mutating func failed(
        _ kind: CoordinatorRequestKind, membership: Int, _ error: ClientError,
        network: inout NetworkClient,
        consumer: inout ConsumerStateMachine, metadata: inout MetadataCache, now: Instant
    ) {
        guard removeInFlight(kind, membership: membership) else { return }
        guard error.isRetriable else {
            switch kind {
            case .commit(let id): return finish(commit: id, error)
            case .offsets(let id):
                return finish(offsetFetch: id, .failure(error), &consumer, &metadata)
            case .coordinator, .join, .sync, .heartbeat, .leave:
                return fail(error, &consumer, &metadata)
            }
        }
        switch kind {
        case .coordinator:
            discovery.failed(now: now, random: &random)
            return
        case .join, .sync:
            rejoinWithBackoff(now: now)
        case .heartbeat:
            heartbeatState.needsFullHeartbeat = true
            nextHeartbeat = now
        case .leave:
            completeLeave()
        case .commit(let id):
            scheduleRetry(commit: id, now: now)
        case .offsets(let id):
            scheduleRetry(offsetFetch: id, now: now)
        }
        // Rediscover only after a real connection failure, not after the client switched to a new coordinator.
        if network.hasLostCoordinator { coordinatorLost(&network, now: now) }
    }

    /// Rejoins after an exponential backoff. A classic member keeps its partitions until the group's response shows
    /// whether it still owns them.
    mutating func rejoinWithBackoff(now: Instant) {
        joinFailures += 1
        let delay = retry.delay(after: joinFailures, using: &random)
        if phase == .leaving { return }
        phase = .waiting(until: now + delay)
    }

    // MARK: Leaving the group

    /// Leaves the group once all partitions are revoked.
    mutating func leaveGroupIfReady(_ network: inout NetworkClient, now: Instant) {
        guard phase == .leaving, reconciliation == nil, inFlight[.leave] == nil else { return }
        // Send the final commit first, on the same connection.
        guard commits.isEmpty else { return }
        sendLeaveRequest(&network, now: now)
        if inFlight[.leave] == nil { completeLeave() }
    }

    /// Sends the leave request if the member has an ID and the coordinator is known.
    mutating func sendLeaveRequest(_ network: inout NetworkClient, now: Instant) {
        guard case .known = coordinator, !memberID.isEmpty else { return }
        if isClassic {
            // A static member sends no LeaveGroup and stays in the group until its session expires (KIP-345).
            guard configuration.instanceID == nil else { return }
            let request = identity.leaveRequest(
                reason: phase == .leaving ? "the consumer is closed" : "poll timeout expired")
            send(OutgoingRequest(request, versions: 3...5), .leave, &network, now: now)
        } else {
            var request = ConsumerGroupHeartbeatRequest()
            request.groupID = configuration.id
            request.memberID = memberID
            request.memberEpoch = configuration.instanceID == nil ? -1 : -2
            request.instanceID = configuration.instanceID
            send(OutgoingRequest(request, versions: 1...1), .leave, &network, now: now)
        }
    }

    /// Finishes leaving the group. Does nothing unless the member is in the `leaving` phase.
    mutating func completeLeave() {
        guard phase == .leaving else { return }
        let shouldRejoin = rebalance.isStale && topics != nil
        membership += 1
        phase = .unsubscribed
        epoch = -1
        if isClassic { memberID = "" }
        rebalance = ClassicRebalance()
        heartbeatState = HeartbeatState()
        if shouldRejoin { restart(at: .zero) }
        events.append(.left)
    }
}
