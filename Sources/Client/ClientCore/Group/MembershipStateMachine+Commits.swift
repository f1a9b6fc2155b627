internal import Bytes
internal import Model
internal import Wire
internal import WireMessages

/// A queued or in-flight offset commit.
struct PendingOffsetCommit {
    /// The origin of a commit, which determines how its result is reported.
    enum Owner: Hashable, Sendable {
        /// The application waits for the commit's result under this operation ID.
        case waiting(UInt64)
        /// An automatic or asynchronous commit. A failure becomes a `commitFailed` event.
        case background
        /// The commit that precedes a partition revocation.
        case leaving
    }

    let id: UInt64
    let owner: Owner
    var offsets: [TopicPartition: CommittedOffset]
    let deadline: Instant
    let limit: Duration
    var notBefore = Instant.zero
    var failures = 0
    var lastFailure: String?
    /// The IDs of the topics to which the offsets refer. A topic has no entry if the consumer does not know its ID.
    var topicIDs: [Identifier: TopicID] = [:]
}

/// A queued or in-flight fetch of committed offsets.
struct PendingOffsetFetch {
    let id: UInt64
    /// The application's operation ID, or nil if the fetch initializes newly assigned partitions.
    let operationID: UInt64?
    let partitions: [TopicPartition]
    /// The deadline of the offset fetch, or nil if the fetch initializes newly assigned partitions. Such a fetch is
    /// retried indefinitely.
    let deadline: Instant?
    /// The timeout of the offset fetch, which is reported in the error if the fetch times out.
    var limit = Duration.zero
    var notBefore = Instant.zero
    var failures = 0
}

// MARK: - Committing

extension MembershipStateMachine {
    /// The maximum number of pending commits. Further commits fail.
    static let commitsMax = 1_000
    /// The first version of OffsetCommit that identifies topics by ID instead of by name.
    private static let commitByTopicIDVersion: Int16 = 10

    /// Returns the offsets to commit for the owned partitions. Each offset is the consumer's position, capped at the
    /// partition's entry in `unread` (the first offset that the application has not seen).
    func committableOffsets(
        by consumer: ConsumerStateMachine, before unread: [TopicPartition: Offset]
    ) -> [TopicPartition: CommittedOffset] {
        var offsets = consumer.currentPositions(
            owned.filter { !uninitializedPartitions.contains($0) })
        for (partition, first) in unread {
            guard let place = offsets[partition], first < place.offset else { continue }
            offsets[partition] = CommittedOffset(first)
        }
        return offsets
    }

    /// Queues an offset commit that the application requested. The result is reported with `operationID`.
    mutating func commit(
        _ offsets: [TopicPartition: CommittedOffset], operationID: UInt64?, within limit: Duration,
        now: Instant
    ) {
        let owner = operationID.map { PendingOffsetCommit.Owner.waiting($0) } ?? .background
        guard commits.count < Self.commitsMax else {
            let error = ClientError.limitExceeded(limit: Self.commitsMax, of: "commits")
            return reportCommitResult(owner, error)
        }
        guard phase != .failed || topics == nil else {
            return reportCommitResult(owner, .rejected(.unknownMemberId, message: nil))
        }
        guard !offsets.isEmpty else { return reportCommitResult(owner, nil) }
        add(offsets, owner, within: limit, now: now)
    }

    private mutating func add(
        _ offsets: [TopicPartition: CommittedOffset], _ owner: PendingOffsetCommit.Owner,
        within limit: Duration,
        now: Instant
    ) {
        commitCount += 1
        commits.append(
            PendingOffsetCommit(
                id: commitCount, owner: owner, offsets: offsets, deadline: now + limit,
                limit: limit))
    }

    /// Queues a commit of the processed offsets when the auto-commit interval has elapsed.
    mutating func autoCommit(_ consumer: ConsumerStateMachine, now: Instant) {
        guard configuration.commitsAutomatically, now >= nextAutoCommit else { return }
        guard phase == .stable || phase == .preparing, !owned.isEmpty else { return }
        nextAutoCommit = now + configuration.autoCommitInterval
        guard !commits.contains(where: { $0.owner == .background }) else { return }
        let offsets = changedOffsets(consumer.consumedOffsets(owned))
        guard !offsets.isEmpty else { return }
        add(offsets, .background, within: configuration.autoCommitInterval, now: now)
    }

    /// Queues a commit for partitions that are being revoked, if auto-commit is enabled.
    mutating func commitBeforeRevocation(
        _ partitions: [TopicPartition], _ consumer: ConsumerStateMachine, isFinal: Bool,
        now: Instant
    ) {
        guard configuration.commitsAutomatically else { return }
        let offsets = changedOffsets(
            isFinal ? consumer.currentPositions(partitions) : consumer.consumedOffsets(partitions))
        guard !offsets.isEmpty else { return }
        let limit = min(configuration.maxPollInterval, configuration.closeTimeout)
        add(offsets, .leaving, within: limit, now: now)
    }

    /// Returns the offsets that differ from the last committed ones.
    private func changedOffsets(
        _ offsets: [TopicPartition: CommittedOffset]
    ) -> [TopicPartition: CommittedOffset] {
        offsets.filter {
            committed[$0.key] != $0.value.offset && !uninitializedPartitions.contains($0.key)
        }
    }

    /// Records the topic IDs of new commits, and fails the commits that refer to a topic that has since been recreated.
    /// An offset of the deleted topic would make the group skip the first records of the new topic.
    private mutating func checkTopicIDsOfCommits(_ consumer: ConsumerStateMachine) {
        guard !commits.isEmpty else { return }
        let currentIDs = consumer.topicIDs
        var outdated: [(id: UInt64, partition: TopicPartition)] = []
        for index in commits.indices {
            let partitions = commits[index].offsets.keys
            let recreated = partitions.filter { partition in
                guard let currentID = currentIDs[partition.topic] else { return false }
                let id = commits[index].topicIDs[partition.topic] ?? currentID
                commits[index].topicIDs[partition.topic] = id
                return id != currentID
            }
            if let partition = recreated.min() { outdated.append((commits[index].id, partition)) }
        }
        for (id, partition) in outdated {
            inFlight[.commit(id)] = nil
            let message = "topic '\(partition.topic)' was deleted and created again"
            finish(commit: id, .rejected(.unknownTopicId, message: message))
        }
    }

    /// Fails the offset commits that have timed out and sends the oldest remaining commit. Only one commit is in flight
    /// at a time, which preserves their order.
    mutating func sendCommits(
        _ network: inout NetworkClient, _ consumer: ConsumerStateMachine, now: Instant
    ) {
        checkTopicIDsOfCommits(consumer)
        while let overdue = commits.first(where: { now >= $0.deadline }) {
            inFlight[.commit(overdue.id)] = nil
            finish(
                commit: overdue.id,
                .timedOut(
                    operation: "committing offsets", limit: overdue.limit,
                    cause: overdue.lastFailure))
        }
        guard let first = commits.first, now >= first.notBefore, canSend(.commit(first.id)) else {
            return
        }
        // A coordinator that identifies topics by name would apply a retry to a recreated topic.
        if first.failures > 0, first.offsets.keys.allSatisfy(consumer.isTopicMissing) { return }
        // Wait until the member has joined. The coordinator would treat an earlier commit as one from a non-member.
        let isMember = topics != nil || phase == .leaving
        if isMember, epoch < 0 || (epoch == 0 && !isClassic) {
            guard phase != .leaving else {
                return finish(commit: first.id, .rejected(.unknownMemberId, message: nil))
            }
            return
        }
        var request = OffsetCommitRequest()
        request.groupID = configuration.id
        request.generationIDOrMemberEpoch = isMember ? epoch : -1
        request.memberID = isMember ? memberID : ""
        request.groupInstanceID = isMember ? configuration.instanceID : nil
        request.topics = OffsetCommitRequest.topics(of: first.offsets)
        for index in request.topics.indices {
            request.topics[index].topicID =
                (first.topicIDs[request.topics[index].name] ?? .zero).uuid
        }
        let hasTopicIDs = request.topics.allSatisfy { first.topicIDs[$0.name] != nil }
        let lowest: Int16 = configuration.instanceID == nil ? 2 : 7
        let highest = hasTopicIDs ? Self.commitByTopicIDVersion : Self.commitByTopicIDVersion - 1
        send(
            OutgoingRequest(request, versions: lowest...highest), .commit(first.id), &network,
            now: now)
    }

    mutating func handleOffsetCommitResponse(
        _ id: UInt64, version: Int16, body: SharedBytes, network: inout NetworkClient,
        consumer: inout ConsumerStateMachine, metadata: inout MetadataCache, now: Instant
    ) throws(DecodeError) {
        var reader = ByteReader(body)
        let response = try OffsetCommitResponse(from: &reader, version: version)
        guard let index = commits.firstIndex(where: { $0.id == id }) else { return }
        var worst: ErrorCode = .none
        var stored: [TopicPartition: CommittedOffset] = [:]
        let names = Dictionary(
            commits[index].topicIDs.map { ($0.value, $0.key) },
            uniquingKeysWith: { first, _ in first })
        for topic in response.topics {
            let name = version >= Self.commitByTopicIDVersion ? names[TopicID(topic.topicID)] : nil
            for result in topic.partitions {
                let partition = TopicPartition(name ?? topic.name, result.partitionIndex)
                guard result.errorCode == .none else {
                    worst = result.errorCode
                    continue
                }
                if let offset = commits[index].offsets.removeValue(forKey: partition) {
                    stored[partition] = offset
                    if owned.contains(partition) { committed[partition] = offset.offset }
                }
            }
        }
        if !stored.isEmpty { events.append(.report(.offsetsCommitted(stored))) }
        guard worst != .none else { return finish(commit: id, nil) }
        handleOffsetCommitError(id, worst, &network, &consumer, &metadata, now: now)
    }

    private mutating func handleOffsetCommitError(
        _ id: UInt64, _ code: ErrorCode, _ network: inout NetworkClient,
        _ consumer: inout ConsumerStateMachine,
        _ metadata: inout MetadataCache, now: Instant
    ) {
        if code == .unknownTopicId || code == .unknownTopicOrPartition {
            metadata.requestUpdateWithBackoff()
        }
        if handleCoordinatorError(code, &network, now: now) || code.retryPolicy != .fail {
            return scheduleRetry(commit: id, now: now, because: code.name)
        }
        let isRejoining =
            isClassic && (phase == .joining || phase == .assigning || phase == .syncing)
        switch code {
        case .illegalGeneration where isRejoining, .rebalanceInProgress where isRejoining:
            // The commit was sent during the rebalance. The JoinGroup and SyncGroup responses determine whether the
            // member keeps its partitions.
            finish(commit: id, .rejected(.rebalanceInProgress, message: nil))
        case .staleMemberEpoch:
            // The member epoch has advanced. Heartbeat now to learn the new epoch, then retry.
            nextHeartbeat = min(nextHeartbeat, now)
            scheduleRetry(commit: id, now: now, because: code.name)
        case .unknownMemberId, .illegalGeneration, .fencedInstanceId, .fencedMemberEpoch:
            finish(commit: id, .rejected(code, message: nil))
            guard topics != nil else { return }
            if isClassic {
                handleClassicError(code, nil, &network, &consumer, &metadata, now: now)
            } else {
                handleHeartbeatError(code, nil, &network, &consumer, &metadata, now: now)
            }
        case .rebalanceInProgress:
            finish(commit: id, .rejected(code, message: nil))
            if isClassic { handleClassicError(code, nil, &network, &consumer, &metadata, now: now) }
        default:
            finish(commit: id, .rejected(code, message: nil))
        }
    }

    mutating func scheduleRetry(commit id: UInt64, now: Instant, because cause: String? = nil) {
        guard let index = commits.firstIndex(where: { $0.id == id }) else { return }
        commits[index].failures += 1
        commits[index].lastFailure = cause
        events.append(
            .report(
                .retrying(
                    operation: "OffsetCommit", nil, attempts: commits[index].failures,
                    cause: cause ?? "the coordinator did not respond")))
        commits[index].notBefore =
            now + retry.delay(after: commits[index].failures, using: &random)
    }

    mutating func finish(commit id: UInt64, _ error: ClientError?) {
        guard let index = commits.firstIndex(where: { $0.id == id }) else { return }
        reportCommitResult(commits.remove(at: index).owner, error)
    }

    private mutating func reportCommitResult(
        _ owner: PendingOffsetCommit.Owner, _ error: ClientError?
    ) {
        switch owner {
        case .waiting(let operationID): events.append(.committed(operationID, error))
        case .background, .leaving:
            if let error { events.append(.rebalanced(.commitFailed(error))) }
        }
    }

    func commitDeadline(now: Instant) -> Instant {
        var next = Instant.distantFuture
        for commit in commits { next = min(next, commit.deadline) }
        if let first = commits.first, inFlight[.commit(first.id)] == nil, first.notBefore > now {
            next = min(next, first.notBefore)
        }
        let isCommitting = phase == .stable || phase == .preparing
        if configuration.commitsAutomatically, isCommitting, !owned.isEmpty {
            next = min(next, nextAutoCommit)
        }
        return next
    }
}

extension MembershipStateMachine {
    /// Stops the group member immediately and fails all pending offset commits and offset fetches.
    mutating func close() {
        for commit in commits { finish(commit: commit.id, .closed) }
        for offsetFetch in offsetFetches {
            guard let operationID = offsetFetch.operationID else { continue }
            events.append(.committedOffsets(operationID, .failure(.closed)))
        }
        offsetFetches.removeAll()
        phase = .unsubscribed
        events.append(.left)
    }
}

// MARK: - Fetching committed offsets

extension MembershipStateMachine {
    /// Queues an offset fetch that the application requested. The result is reported with `operationID`.
    mutating func fetchCommittedOffsets(
        _ partitions: [TopicPartition], operationID: UInt64, within limit: Duration, now: Instant
    ) {
        guard offsetFetches.count < Self.commitsMax else {
            let error = ClientError.limitExceeded(limit: Self.commitsMax, of: "offset fetches")
            events.append(.committedOffsets(operationID, .failure(error)))
            return
        }
        commitCount += 1
        offsetFetches.append(
            PendingOffsetFetch(
                id: commitCount, operationID: operationID, partitions: partitions.sorted(),
                deadline: now + limit, limit: limit)
        )
    }

    /// Queues an offset fetch to initialize the positions of newly assigned partitions.
    mutating func fetchInitialPositions(_ partitions: [TopicPartition]) {
        guard !partitions.isEmpty else { return }
        commitCount += 1
        offsetFetches.append(
            PendingOffsetFetch(
                id: commitCount, operationID: nil, partitions: partitions, deadline: nil))
    }

    mutating func fetchOffsets(_ network: inout NetworkClient, now: Instant) {
        let overdue = offsetFetches.filter { $0.deadline.map { now >= $0 } ?? false }
        for offsetFetch in overdue {
            inFlight[.offsets(offsetFetch.id)] = nil
            offsetFetches.removeAll { $0.id == offsetFetch.id }
            if let operationID = offsetFetch.operationID {
                let error = ClientError.timedOut(
                    operation: "reading committed offsets", limit: offsetFetch.limit, cause: nil)
                events.append(.committedOffsets(operationID, .failure(error)))
            }
        }
        for offsetFetch in offsetFetches {
            guard now >= offsetFetch.notBefore, canSend(.offsets(offsetFetch.id)) else { continue }
            var group = OffsetFetchRequest.OffsetFetchRequestGroup()
            group.groupID = configuration.id
            if !isClassic, epoch > 0 {
                group.memberID = memberID
                group.memberEpoch = epoch
            }
            group.topics = OffsetFetchRequest.topics(of: offsetFetch.partitions)
            var request = OffsetFetchRequest()
            request.groups = [group]
            request.requireStable = isolationLevel == .readCommitted
            send(
                OutgoingRequest(request, versions: 8...9), .offsets(offsetFetch.id), &network,
                now: now)
        }
    }

    mutating func handleOffsetFetchResponse(
        _ id: UInt64, version: Int16, body: SharedBytes, network: inout NetworkClient,
        consumer: inout ConsumerStateMachine, metadata: inout MetadataCache, now: Instant
    ) throws(DecodeError) {
        var reader = ByteReader(body)
        let response = try OffsetFetchResponse(from: &reader, version: version)
        let group = response.groups.first
        var code = group?.errorCode ?? .unknownServerError
        for topic in group?.topics ?? [] {
            for entry in topic.partitions where entry.errorCode != .none { code = entry.errorCode }
        }
        guard code != .none else {
            let found = group.map { CommittedOffset.byPartition($0) } ?? [:]
            finish(offsetFetch: id, .success(found), &consumer, &metadata)
            return consumer.checkReassignedTopics(metadata, now: now)
        }
        if handleCoordinatorError(code, &network, now: now) || code.retryPolicy != .fail {
            return scheduleRetry(offsetFetch: id, now: now)
        }
        switch code {
        case .staleMemberEpoch, .rebalanceInProgress:
            nextHeartbeat = min(nextHeartbeat, now)
            scheduleRetry(offsetFetch: id, now: now)
        case .unknownMemberId, .fencedMemberEpoch:
            // The next heartbeat gets the same error and rejoins the group.
            scheduleRetry(offsetFetch: id, now: now)
        default:
            finish(
                offsetFetch: id, .failure(.rejected(code, message: nil)), &consumer, &metadata)
        }
    }

    mutating func scheduleRetry(offsetFetch id: UInt64, now: Instant) {
        guard let index = offsetFetches.firstIndex(where: { $0.id == id }) else { return }
        offsetFetches[index].failures += 1
        offsetFetches[index].notBefore =
            now + retry.delay(after: offsetFetches[index].failures, using: &random)
    }

    mutating func finish(
        offsetFetch id: UInt64, _ result: Result<[TopicPartition: CommittedOffset], ClientError>,
        _ consumer: inout ConsumerStateMachine, _ metadata: inout MetadataCache
    ) {
        guard let index = offsetFetches.firstIndex(where: { $0.id == id }) else { return }
        let offsetFetch = offsetFetches.remove(at: index)
        if let operationID = offsetFetch.operationID {
            events.append(.committedOffsets(operationID, result))
            return
        }
        switch result {
        case .success(let found):
            let places = offsetFetch.partitions.filter(uninitializedPartitions.contains)
            uninitializedPartitions.subtract(places)
            for partition in places {
                committed[partition] = found[partition]?.offset
                consumer.initializePosition(partition, at: found[partition])
            }
        case .failure(let error):
            fail(error, &consumer, &metadata)
        }
    }
}
