internal import Bytes
internal import Model
internal import Wire
internal import WireMessages

extension ShareCore {
    // MARK: Application operations

    /// Joins the group with a subscription to these topics, or replaces the current subscription.
    mutating func subscribe(_ names: [Identifier], metadata: inout MetadataCache, now: Instant) {
        let wanted = Set(names).sorted()
        for topic in topics where !wanted.contains(topic) { metadata.forget(topic) }
        topics = wanted
        for topic in topics { metadata.want(topic) }
        switch phase {
        case .out, .failed:
            memberID = MemberID.make(&random)
            lastPoll = now
            joinFailures = 0
            restart(at: now)
        case .member: nextHeartbeat = now
        case .waiting, .overdue, .closing, .leaving: break
        }
    }

    /// Sends the pending acknowledgements, releases all other records and leaves the group, then emits `left`.
    mutating func leave(metadata: inout MetadataCache, now: Instant) {
        for topic in topics { metadata.forget(topic) }
        topics = []
        send(deadline: now + operationTimeout)
        ready = []
        assigned = []
        isPolling = false
        switch phase {
        case .closing, .leaving: break
        case .out, .waiting, .member, .overdue, .failed:
            membership += 1
            underWay = underWay.filter { $0.key.outlivesMembership }
            phase = .closing
        }
    }

    // MARK: Heartbeats

    var pollDeadline: Instant {
        guard !isPolling else { return .distantFuture }
        switch phase {
        case .waiting, .member: return lastPoll + configuration.maxPollInterval
        case .out, .overdue, .closing, .leaving, .failed: return .distantFuture
        }
    }

    /// Leaves the group because the application exceeded `max.poll.interval.ms`, so that other members get the records.
    mutating func becomeOverdue(_ network: inout Network, now: Instant) {
        goodbye(&network, now: now)
        restart(at: now)
        phase = .overdue
    }

    /// Resets the membership state and rejoins at `instant`.
    mutating func restart(at instant: Instant) {
        membership += 1
        underWay = underWay.filter { $0.key.outlivesMembership }
        epoch = 0
        toldTopics = nil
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
        _ network: inout Network, _ metadata: inout MetadataCache, now: Instant
    ) {
        if case .waiting(let until) = phase, now >= until {
            phase = .member
            nextHeartbeat = now
        }
        guard phase == .member else { return }
        resolve(&metadata, now: now)
        guard now >= nextHeartbeat, canAsk(.heartbeat) else { return }
        var request = ShareGroupHeartbeatRequest()
        request.groupID = configuration.groupID
        request.memberID = memberID
        request.memberEpoch = epoch
        if epoch == 0 { request.rackID = configuration.rack.isEmpty ? nil : configuration.rack }
        if toldTopics != topics { request.subscribedTopicNames = topics }
        sentTopics = topics
        ask(OutgoingRequest(request), .heartbeat, &network, now: now)
    }

    mutating func heartbeatAnswered(
        version: Int16, body: SharedBytes, metadata: inout MetadataCache, now: Instant
    ) throws(DecodeError) {
        var reader = ByteReader(body)
        let answer = try ShareGroupHeartbeatResponse(from: &reader, version: version)
        guard answer.errorCode == .none else {
            return heartbeatRefused(answer.errorCode, answer.errorMessage, now: now)
        }
        joinFailures = 0
        memberID = answer.memberID ?? memberID
        epoch = answer.memberEpoch
        toldTopics = sentTopics
        heartbeatInterval = .milliseconds(Int64(max(answer.heartbeatIntervalMs, 1)))
        // If the subscription changed while the heartbeat was in flight, send another heartbeat immediately.
        nextHeartbeat = toldTopics == topics ? now + heartbeatInterval : now
        guard let assignment = answer.assignment else { return }
        unresolved = assignment.topicPartitions.map { (TopicID($0.topicID), $0.partitions) }
        resolve(&metadata, now: now)
    }

    private mutating func heartbeatRefused(_ code: ErrorCode, _ message: String?, now: Instant) {
        switch code {
        case .unknownMemberId, .fencedMemberEpoch: restart(at: now)
        case .notCoordinator, .coordinatorNotAvailable:
            search.lost(now: now, random: &random)
            heartbeatLost(now: now)
        case .coordinatorLoadInProgress, .requestTimedOut: heartbeatLost(now: now)
        default: fail(.refused(code, message: message).ofShareGroups)
        }
    }

    /// Schedules a full heartbeat after a backoff, so that the coordinator resends anything a lost response contained.
    private mutating func heartbeatLost(now: Instant) {
        toldTopics = nil
        joinFailures += 1
        nextHeartbeat = now + retry.pause(after: joinFailures, using: &random)
    }

    /// Resolves the assignment's topic IDs to names and applies it. Refreshes the metadata while a name is missing.
    private mutating func resolve(_ metadata: inout MetadataCache, now: Instant) {
        guard let assignment = unresolved else { return }
        var target: [Assigned] = []
        for entry in assignment {
            guard let name = metadata.names[entry.topic] else {
                guard now >= nextLook else { return }
                nextLook = now + patience
                metadata.requestUpdate()
                return
            }
            target += entry.partitions.map {
                Assigned(partition: TopicPartition(name, $0), topicID: entry.topic)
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
    mutating func sayGoodbye(_ network: inout Network, now: Instant) {
        guard phase == .closing, outbox.isEmpty else { return }
        guard leaders.allSatisfy({ $0.flight == nil && !$0.session.isOpen }) else { return }
        phase = .leaving
        goodbye(&network, now: now)
        if underWay[.leave] == nil { left() }
    }

    /// Sends the leave heartbeat if the coordinator is known and this membership has sent a heartbeat before.
    private mutating func goodbye(_ network: inout Network, now: Instant) {
        guard case .known = search.place, sentTopics != nil else { return }
        var request = ShareGroupHeartbeatRequest()
        request.groupID = configuration.groupID
        request.memberID = memberID
        request.memberEpoch = -1
        ask(OutgoingRequest(request), .leave, &network, now: now)
    }

    /// Completes a leave. Does nothing outside the `leaving` phase, the only one that waits for the leave response.
    private mutating func left() {
        guard phase == .leaving else { return }
        phase = .out
        epoch = 0
        sentTopics = nil
        events.append(.left)
        // If the application subscribed during the leave, join again with a new member ID.
        guard !topics.isEmpty else { return }
        memberID = MemberID.make(&random)
        restart(at: .zero)
    }
}

// MARK: - Coordinator requests

extension ShareCore {
    /// Returns true if the coordinator is known and no such request is in flight.
    private func canAsk(_ question: ShareQuestion) -> Bool {
        guard case .known = search.place else { return false }
        return underWay[question] == nil
    }

    private mutating func ask(
        _ request: OutgoingRequest, _ question: ShareQuestion, _ network: inout Network,
        now: Instant
    ) {
        underWay[question] = now
        network.submit(
            request, for: .shareGroup(question, membership: membership), to: .coordinator,
            deadline: now + network.configuration.requestTimeout, now: now)
    }

    private var needsCoordinator: Bool {
        switch phase {
        case .out, .overdue, .closing, .failed: false
        case .waiting, .member, .leaving: true
        }
    }

    /// The earliest time at which a coordinator response becomes overdue.
    private var overdue: Instant {
        guard underWay[.coordinator] == nil else { return .distantFuture }
        return underWay.values.min().map { $0 + patience } ?? .distantFuture
    }

    mutating func findCoordinator(_ network: inout Network, now: Instant) {
        guard needsCoordinator else { return }
        guard
            let (request, peer) = search.question(overdue: overdue, network: &network, now: now)
        else { return }
        underWay[.coordinator] = now
        network.submit(
            request, for: .shareGroup(.coordinator, membership: membership), to: peer,
            deadline: now + network.configuration.requestTimeout, now: now)
    }

    func coordinatorDeadline(_ network: Network, now: Instant) -> Instant {
        guard needsCoordinator else { return .distantFuture }
        return search.deadline(overdue: overdue, network: network, now: now)
    }

    /// Marks the coordinator as unknown and schedules rediscovery.
    mutating func coordinatorLost(now: Instant) { search.lost(now: now, random: &random) }

    private mutating func isAwaited(_ question: ShareQuestion, _ membership: Int) -> Bool {
        guard question.outlivesMembership || membership == self.membership else { return false }
        return underWay.removeValue(forKey: question) != nil
    }

    /// Dispatches the response to a group request.
    mutating func answered(
        _ question: ShareQuestion, membership: Int, version: Int16, body: SharedBytes,
        network: inout Network, metadata: inout MetadataCache, now: Instant
    ) {
        guard isAwaited(question, membership) else { return }
        switch question {
        case .coordinator:
            let refusal = search.answered(
                version: version, body: body, network: &network, now: now, random: &random)
            if let refusal, phase != .leaving { fail(refusal) }
        case .heartbeat:
            search.served()
            do {
                try heartbeatAnswered(version: version, body: body, metadata: &metadata, now: now)
            } catch {
                // Do not retry, because the next response would be malformed too.
                fail(.malformedAnswer(api: "ShareGroupHeartbeat", error))
            }
        case .leave: left()
        }
    }

    /// Handles a group request that got no response.
    mutating func failed(
        _ question: ShareQuestion, membership: Int, _ error: ClientError, network: Network,
        now: Instant
    ) {
        guard isAwaited(question, membership) else { return }
        switch question {
        case .coordinator: search.failed(now: now, random: &random)
        case .heartbeat:
            guard error.isRetriable else { return fail(error.ofShareGroups) }
            heartbeatLost(now: now)
        case .leave: left()
        }
        // Rediscover only after a real connection failure, not after the client switched to a new coordinator.
        if question != .coordinator, network.hasLostCoordinator {
            search.lost(now: now, random: &random)
        }
    }
}
