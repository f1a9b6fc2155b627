internal import Bytes
internal import Model
internal import Wire
internal import WireMessages

extension ShareConsumerStateMachine {
    // MARK: Application operations

    /// Joins the group with a subscription to these topics, or replaces the current subscription.
    mutating func subscribe(_ names: [Identifier], metadata: inout MetadataCache, now: Instant) {
        let wanted = Set(names).sorted()
        for topic in topics where !wanted.contains(topic) { metadata.removeTopic(topic) }
        topics = wanted
        for topic in topics { metadata.addTopic(topic) }
        switch phase {
        case .unsubscribed, .failed:
            memberID = MemberIDGenerator.make(&random)
            lastPoll = now
            joinFailures = 0
            restart(at: now)
        case .member: nextHeartbeat = now
        case .waiting, .pollTimedOut, .closing, .leaving: break
        }
    }

    /// Sends the pending acknowledgements, releases all other records and leaves the group, then emits `left`.
    mutating func leave(metadata: inout MetadataCache, now: Instant) {
        for topic in topics { metadata.removeTopic(topic) }
        topics = []
        queueAcknowledgements(deadline: now + operationTimeout)
        ready = []
        assigned = []
        isPolling = false
        switch phase {
        case .closing, .leaving: break
        case .unsubscribed, .waiting, .member, .pollTimedOut, .failed:
            membership += 1
            inFlight = inFlight.filter { $0.key.outlivesMembership }
            phase = .closing
        }
    }

    // MARK: Heartbeats

    var pollDeadline: Instant {
        guard !isPolling else { return .distantFuture }
        switch phase {
        case .waiting, .member: return lastPoll + configuration.maxPollInterval
        case .unsubscribed, .pollTimedOut, .closing, .leaving, .failed: return .distantFuture
        }
    }

    /// Leaves the group because the application exceeded `max.poll.interval.ms`, so that other members get the records.
    mutating func handlePollTimeout(_ network: inout NetworkClient, now: Instant) {
        reportDeparture(.pollIntervalExceeded(configuration.maxPollInterval))
        sendLeaveRequest(&network, now: now)
        restart(at: now)
        phase = .pollTimedOut
    }

    private mutating func reportDeparture(_ departure: ConsumerNotice.Departure) {
        events.append(.report(.notice(.leftGroup(configuration.groupID, departure))))
    }

    /// Resets the membership state and rejoins at `instant`.
    mutating func restart(at instant: Instant) {
        membership += 1
        inFlight = inFlight.filter { $0.key.outlivesMembership }
        epoch = 0
        confirmedTopics = nil
        sentTopics = nil
        unresolved = nil
        assigned = []
        phase = .waiting(until: instant)
    }

    /// Ends the membership with a fatal error, which the next poll throws.
    mutating func fail(_ error: ClientError) {
        restart(at: .zero)
        phase = .failed
        failures.append(error)
    }

    mutating func advanceMembership(
        _ network: inout NetworkClient, _ metadata: inout MetadataCache, now: Instant
    ) {
        if case .waiting(let until) = phase, now >= until {
            phase = .member
            nextHeartbeat = now
        }
        guard phase == .member else { return }
        resolveAssignment(&metadata, now: now)
        guard now >= nextHeartbeat, canSend(.heartbeat) else { return }
        var request = ShareGroupHeartbeatRequest()
        request.groupID = configuration.groupID
        request.memberID = memberID
        request.memberEpoch = epoch
        if epoch == 0 { request.rackID = configuration.rack.isEmpty ? nil : configuration.rack }
        if confirmedTopics != topics { request.subscribedTopicNames = topics }
        sentTopics = topics
        sendToCoordinator(OutgoingRequest(request), .heartbeat, &network, now: now)
    }

    mutating func handleHeartbeatResponse(
        version: Int16, body: SharedBytes, metadata: inout MetadataCache, now: Instant
    ) throws(DecodeError) {
        var reader = ByteReader(body)
        let response = try ShareGroupHeartbeatResponse(from: &reader, version: version)
        guard response.errorCode == .none else {
            return handleHeartbeatError(response.errorCode, response.errorMessage, now: now)
        }
        joinFailures = 0
        memberID = response.memberID ?? memberID
        epoch = response.memberEpoch
        confirmedTopics = sentTopics
        heartbeatInterval = .milliseconds(Int64(max(response.heartbeatIntervalMs, 1)))
        // If the subscription changed while the heartbeat was in flight, send another heartbeat immediately.
        nextHeartbeat = confirmedTopics == topics ? now + heartbeatInterval : now
        guard let assignment = response.assignment else { return }
        unresolved = assignment.topicPartitions.map { (TopicID($0.topicID), $0.partitions) }
        resolveAssignment(&metadata, now: now)
    }

    private mutating func handleHeartbeatError(_ code: ErrorCode, _ message: String?, now: Instant)
    {
        switch code {
        case .unknownMemberId, .fencedMemberEpoch:
            if epoch > 0 { reportDeparture(code == .unknownMemberId ? .sessionExpired : .fenced) }
            restart(at: now)
        case .groupIdNotFound where epoch > 0:
            // The session expired, and the group was then deleted. At epoch 0, the same error means that the group
            // is not a share group, which is fatal.
            reportDeparture(.sessionExpired)
            restart(at: now)
        case .notCoordinator, .coordinatorNotAvailable:
            discovery.markUnknown(now: now, random: &random)
            heartbeatLost(now: now)
        case .coordinatorLoadInProgress, .requestTimedOut: heartbeatLost(now: now)
        default: fail(.rejected(code, message: message).explainingDisabledShareGroups)
        }
    }

    /// Schedules a full heartbeat after a backoff, so that the coordinator resends anything a lost response contained.
    private mutating func heartbeatLost(now: Instant) {
        confirmedTopics = nil
        joinFailures += 1
        nextHeartbeat = now + retry.delay(after: joinFailures, using: &random)
    }

    /// Resolves the assignment's topic IDs to names and applies it. Refreshes the metadata while a name is missing.
    private mutating func resolveAssignment(_ metadata: inout MetadataCache, now: Instant) {
        guard let assignment = unresolved else { return }
        var target: [AssignedPartition] = []
        for entry in assignment {
            guard let name = metadata.names[entry.topic] else {
                guard now >= nextMetadataRefresh else { return }
                nextMetadataRefresh = now + slowResponseThreshold
                metadata.requestUpdate()
                return
            }
            target += entry.partitions.map {
                AssignedPartition(partition: TopicPartition(name, $0), topicID: entry.topic)
            }
        }
        unresolved = nil
        let before = assigned
        assigned = target.sorted { $0.partition < $1.partition }.map { item in
            before.first { $0.partition == item.partition && $0.topicID == item.topicID } ?? item
        }
    }

    // MARK: Leaving the group

    /// Leaves the group once all acknowledgements have completed and all share sessions are closed.
    mutating func leaveGroupIfReady(_ network: inout NetworkClient, now: Instant) {
        guard phase == .closing, outbox.isEmpty else { return }
        guard leaders.allSatisfy({ $0.inFlightRequest == nil && !$0.session.isOpen }) else {
            return
        }
        phase = .leaving
        sendLeaveRequest(&network, now: now)
        if inFlight[.leave] == nil { completeLeave() }
    }

    /// Sends the leave heartbeat if the coordinator is known and the member has sent a heartbeat since it began to
    /// join.
    private mutating func sendLeaveRequest(_ network: inout NetworkClient, now: Instant) {
        guard case .known = discovery.state, sentTopics != nil else { return }
        var request = ShareGroupHeartbeatRequest()
        request.groupID = configuration.groupID
        request.memberID = memberID
        request.memberEpoch = -1
        sendToCoordinator(OutgoingRequest(request), .leave, &network, now: now)
    }

    /// Finishes leaving the share group. Does nothing unless the member is in the `leaving` phase.
    private mutating func completeLeave() {
        guard phase == .leaving else { return }
        phase = .unsubscribed
        epoch = 0
        sentTopics = nil
        events.append(.left)
        // If the application subscribed during the leave, join again with a new member ID.
        guard !topics.isEmpty else { return }
        memberID = MemberIDGenerator.make(&random)
        restart(at: .zero)
    }
}

// MARK: - Coordinator requests

extension ShareConsumerStateMachine {
    /// Returns true if the coordinator is known and no request of this kind is in flight.
    private func canSend(_ kind: ShareGroupRequestKind) -> Bool {
        guard case .known = discovery.state else { return false }
        return inFlight[kind] == nil
    }

    private mutating func sendToCoordinator(
        _ request: OutgoingRequest, _ kind: ShareGroupRequestKind, _ network: inout NetworkClient,
        now: Instant
    ) {
        inFlight[kind] = now
        network.submit(
            request, for: .shareGroup(kind, membership: membership), to: .coordinator,
            deadline: now + network.configuration.requestTimeout, now: now)
    }

    private var needsCoordinator: Bool {
        switch phase {
        case .unsubscribed, .pollTimedOut, .closing, .failed: false
        case .waiting, .member, .leaving: true
        }
    }

    /// The earliest time at which a coordinator response becomes overdue.
    private var responseOverdueAt: Instant {
        guard inFlight[.coordinator] == nil else { return .distantFuture }
        return inFlight.values.min().map { $0 + slowResponseThreshold } ?? .distantFuture
    }

    mutating func findCoordinator(_ network: inout NetworkClient, now: Instant) {
        guard needsCoordinator else { return }
        guard
            let (request, peer) = discovery.nextRequest(
                overdue: responseOverdueAt, network: &network, now: now)
        else { return }
        inFlight[.coordinator] = now
        network.submit(
            request, for: .shareGroup(.coordinator, membership: membership), to: peer,
            deadline: now + network.configuration.requestTimeout, now: now)
    }

    func coordinatorDeadline(_ network: NetworkClient, now: Instant) -> Instant {
        guard needsCoordinator else { return .distantFuture }
        return discovery.deadline(overdue: responseOverdueAt, network: network, now: now)
    }

    /// Marks the coordinator as unknown and schedules rediscovery.
    mutating func coordinatorLost(now: Instant) { discovery.markUnknown(now: now, random: &random) }

    private mutating func removeInFlight(_ kind: ShareGroupRequestKind, _ membership: Int) -> Bool {
        guard kind.outlivesMembership || membership == self.membership else { return false }
        return inFlight.removeValue(forKey: kind) != nil
    }

    /// Dispatches the response to a group request.
    mutating func handleResponse(
        _ kind: ShareGroupRequestKind, membership: Int, version: Int16, body: SharedBytes,
        network: inout NetworkClient, metadata: inout MetadataCache, now: Instant
    ) {
        guard removeInFlight(kind, membership) else { return }
        switch kind {
        case .coordinator:
            let rejection = discovery.handleResponse(
                version: version, body: body, network: &network, now: now, random: &random)
            if let rejection, phase != .leaving { fail(rejection) }
        case .heartbeat:
            discovery.resetBackoff()
            do {
                try handleHeartbeatResponse(
                    version: version, body: body, metadata: &metadata, now: now)
            } catch {
                // Do not retry, because the next response would be malformed too.
                fail(.malformedResponse(api: "ShareGroupHeartbeat", error))
            }
        case .leave: completeLeave()
        }
    }

    /// Handles a group request that got no response.
    mutating func failed(
        _ kind: ShareGroupRequestKind, membership: Int, _ error: ClientError,
        network: NetworkClient,
        now: Instant
    ) {
        guard removeInFlight(kind, membership) else { return }
        switch kind {
        case .coordinator: discovery.failed(now: now, random: &random)
        case .heartbeat:
            guard error.isRetriable else { return fail(error.explainingDisabledShareGroups) }
            heartbeatLost(now: now)
        case .leave: completeLeave()
        }
        // Rediscover only after a real connection failure, not after the client switched to a new coordinator.
        if kind != .coordinator, network.hasLostCoordinator {
            discovery.markUnknown(now: now, random: &random)
        }
    }
}
