internal import Bytes
internal import Model
internal import Wire
internal import WireMessages

extension GroupCore {
    // MARK: Requests

    /// Returns true if the coordinator is known and no such request is in flight.
    func canAsk(_ question: GroupQuestion) -> Bool {
        guard case .known = coordinator else { return false }
        return underWay[question] == nil
    }

    mutating func ask(
        _ request: OutgoingRequest, _ question: GroupQuestion, _ network: inout Network,
        now: Instant
    ) {
        underWay[question] = now
        network.submit(
            request, for: .group(question, membership: membership), to: .coordinator,
            deadline: now + network.configuration.requestTimeout, now: now)
    }

    /// Removes a completed request from the in-flight table. Returns false if its result is stale and must be ignored.
    mutating func isAwaited(_ question: GroupQuestion, membership: Int) -> Bool {
        guard question.outlivesMembership || membership == self.membership else { return false }
        return underWay.removeValue(forKey: question) != nil
    }

    // MARK: Coordinator discovery

    /// True if the member has requests to send to the coordinator.
    private var needsCoordinator: Bool {
        if !commits.isEmpty || !offsetQuestions.isEmpty { return true }
        switch phase {
        case .out, .overdue, .failed: return false
        case .waiting, .preparing, .joining, .assigning, .syncing, .stable, .leaving: return true
        }
    }

    /// Sends FindCoordinator to any broker if a lookup is due.
    mutating func findCoordinator(
        _ network: inout Network, _ metadata: inout MetadataCache, now: Instant
    ) {
        guard needsCoordinator else { return }
        guard
            let (request, peer) = search.question(overdue: overdue, network: &network, now: now)
        else { return }
        underWay[.coordinator] = now
        network.submit(
            request, for: .group(.coordinator, membership: membership), to: peer,
            deadline: now + network.configuration.requestTimeout, now: now)
    }

    /// The earliest time at which a coordinator response becomes overdue. JoinGroup gets more time, because the
    /// coordinator holds it until the other members have joined.
    private var overdue: Instant {
        guard underWay[.coordinator] == nil else { return .distantFuture }
        var first = Instant.distantFuture
        for (question, since) in underWay {
            switch question {
            case .coordinator: break
            case .join: first = min(first, since + max(patience, configuration.heartbeatInterval))
            case .sync, .heartbeat, .leave, .commit, .offsets: first = min(first, since + patience)
            }
        }
        return first
    }

    func coordinatorDeadline(_ network: Network, now: Instant) -> Instant {
        guard needsCoordinator else { return .distantFuture }
        return search.deadline(overdue: overdue, network: network, now: now)
    }

    mutating func coordinatorAnswered(
        version: Int16, body: SharedBytes, network: inout Network, consumer: inout ConsumerCore,
        metadata: inout MetadataCache, now: Instant
    ) {
        let refusal = search.answered(
            version: version, body: body, network: &network, now: now, random: &random)
        if let refusal { fail(refusal, &consumer, &metadata) }
    }

    /// Marks the coordinator as unknown and schedules rediscovery.
    mutating func coordinatorLost(_ network: inout Network, now: Instant) {
        search.lost(now: now, random: &random)
    }

    // MARK: Failures

    /// Handles an error about the coordinator rather than the member. Returns true if `code` is such an error.
    mutating func isAboutCoordinator(
        _ code: ErrorCode, _ network: inout Network, now: Instant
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
        _ question: GroupQuestion, membership: Int, _ error: ClientError, network: inout Network,
        consumer: inout ConsumerCore, metadata: inout MetadataCache, now: Instant
    ) {
        guard isAwaited(question, membership: membership) else { return }
        guard error.isRetriable else {
            switch question {
            case .commit(let id): return finish(commit: id, error)
            case .offsets(let id):
                return finish(question: id, .failure(error), &consumer, &metadata)
            case .coordinator, .join, .sync, .heartbeat, .leave:
                return fail(error, &consumer, &metadata)
            }
        }
        switch question {
        case .coordinator:
            search.failed(now: now, random: &random)
            return
        case .join, .sync:
            joinAgain(now: now)
        case .heartbeat:
            told.mustSayAll = true
            nextHeartbeat = now
        case .leave:
            left()
        case .commit(let id):
            postpone(commit: id, now: now)
        case .offsets(let id):
            postpone(question: id, now: now)
        }
        // Rediscover only after a real connection failure, not after the client switched to a new coordinator.
        if network.hasLostCoordinator { coordinatorLost(&network, now: now) }
    }

    /// Rejoins after an exponential backoff. A classic member keeps its partitions until the group's response shows
    /// whether it still owns them.
    mutating func joinAgain(now: Instant) {
        joinFailures += 1
        let pause = retry.pause(after: joinFailures, using: &random)
        if phase == .leaving { return }
        phase = .waiting(until: now + pause)
    }

    // MARK: Leaving the group

    /// Leaves the group once all partitions are revoked.
    mutating func sayGoodbye(_ network: inout Network, now: Instant) {
        guard phase == .leaving, change == nil, underWay[.leave] == nil else { return }
        // Send the final commit first, on the same connection.
        guard commits.isEmpty else { return }
        goodbye(&network, now: now)
        if underWay[.leave] == nil { left() }
    }

    /// Sends the leave request if the member has an ID and the coordinator is known.
    mutating func goodbye(_ network: inout Network, now: Instant) {
        guard case .known = coordinator, !memberID.isEmpty else { return }
        if isClassic {
            // A static member sends no LeaveGroup and stays in the group until its session expires (KIP-345).
            guard configuration.instanceID == nil else { return }
            var identity = LeaveGroupRequest.MemberIdentity()
            identity.memberID = memberID
            identity.reason = phase == .leaving ? "the consumer is closed" : "poll timeout expired"
            var request = LeaveGroupRequest()
            request.groupID = configuration.id
            request.members = [identity]
            ask(OutgoingRequest(request, versions: 3...5), .leave, &network, now: now)
        } else {
            var request = ConsumerGroupHeartbeatRequest()
            request.groupID = configuration.id
            request.memberID = memberID
            request.memberEpoch = configuration.instanceID == nil ? -1 : -2
            request.instanceID = configuration.instanceID
            ask(OutgoingRequest(request, versions: 1...1), .leave, &network, now: now)
        }
    }

    /// Completes a leave. Does nothing outside the `leaving` phase, the only one that waits for the leave response.
    mutating func left() {
        guard phase == .leaving else { return }
        let comesBack = round.isStale && topics != nil
        membership += 1
        phase = .out
        epoch = -1
        if isClassic { memberID = "" }
        round = Round()
        told = Told()
        if comesBack { restart(at: .zero) }
        events.append(.left)
    }
}
