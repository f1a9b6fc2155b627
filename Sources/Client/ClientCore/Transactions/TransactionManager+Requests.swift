internal import Model
internal import Wire
internal import WireMessages

extension TransactionManager {
    /// Applies failed records and timeouts, and sends the next request if one is due.
    mutating func advance(
        producer: inout ProducerStateMachine, network: inout NetworkClient, now: Instant,
        effects: inout [ClientEffect]
    ) {
        expireWaiters(now: now, effects: &effects)
        propagateFailures(&producer, effects: &effects)
        if inFlight == nil { endIfEmpty(producer, effects: &effects) }
        awaitedCoordinator = nil
        guard let step = inFlight?.step ?? nextStep(producer) else { return }
        guard inFlight != nil || now >= notBefore else { return }
        if case .commitOffsets(_, let group) = step, groupCoordinator?.groupID != group.groupID {
            groupCoordinator = CoordinatorDiscovery(
                group.groupID, type: .transactionalOffsets, client: client)
        }
        awaitedCoordinator = step.coordinator
        guard var discovery = self[step.coordinator] else { return }
        let overdue = inFlight?.overdueAt ?? .distantFuture
        if let lookup = discovery.nextRequest(overdue: overdue, network: &network, now: now) {
            network.submit(
                lookup.request, for: .transactionCoordinator(step.coordinator, discovery.groupID),
                to: lookup.peer, deadline: now + client.requestTimeout, now: now)
        }
        self[step.coordinator] = discovery
        // A request to a former coordinator is abandoned, because that broker may be hung.
        guard case .known(let node) = discovery.state, inFlight?.node != node else { return }
        send(step, to: node, network: &network, now: now)
    }

    /// Returns the time at which `advance` must run if no event arrives first.
    func nextDeadline(_ network: NetworkClient, now: Instant) -> Instant {
        var next = waiters.first?.deadline ?? .distantFuture
        if notBefore > now { next = min(next, notBefore) }
        guard let discovery = awaitedCoordinator.flatMap({ self[$0] }) else { return next }
        let overdue = inFlight?.overdueAt ?? .distantFuture
        return min(next, discovery.deadline(overdue: overdue, network: network, now: now))
    }

    subscript(type: CoordinatorType) -> CoordinatorDiscovery? {
        get { type == .transaction ? transactionCoordinator : groupCoordinator }
        set {
            guard let newValue else { return }
            if type == .transaction {
                transactionCoordinator = newValue
            } else {
                groupCoordinator = newValue
            }
        }
    }

    /// Fails the transaction if a record has failed, and fails the unsent records if the transaction has failed.
    private mutating func propagateFailures(
        _ producer: inout ProducerStateMachine, effects: inout [ClientEffect]
    ) {
        if let failure = producer.transaction?.failure, state != .committing(hasSentEndTxn: true) {
            fail(failure, isFatal: Self.isFatal(failure), effects: &effects)
        }
        let error: ClientError
        switch state {
        case .abortable(let cause): error = .transactionAbortable(cause: cause)
        case .fatal(let cause): error = .transactionFatal(cause: cause)
        case .aborting: error = .transactionAborted
        case .uninitialized, .ready, .open, .committing, .bumpingEpoch: return
        }
        producer.failUnsent(with: error, effects: &effects)
    }

    /// Ends a transaction that the coordinator has never seen, without a request.
    private mutating func endIfEmpty(
        _ producer: ProducerStateMachine, effects: inout [ClientEffect]
    ) {
        guard !progress.isStarted, !progress.hasUnconfirmedAdd, producer.isDrained else { return }
        guard state == .aborting || state == .committing(hasSentEndTxn: false) else { return }
        state = .ready(didCommit: state != .aborting)
        completeWaiters(with: nil, effects: &effects)
    }

    private func nextStep(_ producer: ProducerStateMachine) -> Step? {
        switch state {
        case .uninitialized, .bumpingEpoch:
            return waiters.isEmpty ? nil : .initProducerID
        case .open, .committing:
            let partitions = producer.partitionsToAdd
            if !partitions.isEmpty { return .addPartitions(partitions) }
            switch waiters.first?.operation {
            case .sendOffsets(let offsets, let group):
                return usesVersion2 || progress.addedGroups.contains(group.groupID)
                    ? .commitOffsets(offsets, group) : .addOffsets(group: group.groupID)
            case .commit: return producer.isDrained ? .end(commit: true) : nil
            case .initialize, .abort, nil: return nil
            }
        case .aborting:
            return producer.isDrained && !waiters.isEmpty ? .end(commit: false) : nil
        case .ready, .abortable, .fatal:
            return nil
        }
    }

    private mutating func send(
        _ step: Step, to node: BrokerID, network: inout NetworkClient, now: Instant
    ) {
        switch step {
        case .addPartitions, .addOffsets: progress.hasUnconfirmedAdd = true
        case .commitOffsets: progress.isStarted = true
        case .end(commit: true) where state == .committing(hasSentEndTxn: false):
            state = .committing(hasSentEndTxn: true)
        case .end, .initProducerID: break
        }
        requestCount += 1
        inFlight = InFlightRequest(
            id: requestCount, step: step, node: node, overdueAt: now + client.slowResponseThreshold)
        network.submit(
            request(for: step), for: .transaction(requestCount), to: .node(node),
            deadline: now + client.requestTimeout, now: now)
    }

    /// Builds a request. Version 5 of TxnOffsetCommit and EndTxn selects transaction version 2.
    private func request(for step: Step) -> OutgoingRequest {
        let versions: ClosedRange<Int16> = usesVersion2 ? 5...5 : 3...4
        switch step {
        case .initProducerID:
            var request = InitProducerIdRequest()
            request.transactionalID = transactionalID
            request.transactionTimeoutMs = Int32(
                clamping: configuration.transactionTimeout.inMilliseconds)
            request.producerID = identity.id.rawValue
            request.producerEpoch = identity.epoch
            return OutgoingRequest(request, versions: 3...5)
        case .addPartitions(let partitions):
            var request = AddPartitionsToTxnRequest()
            request.v3AndBelowTransactionalID = transactionalID
            request.v3AndBelowProducerID = identity.id.rawValue
            request.v3AndBelowProducerEpoch = identity.epoch
            request.v3AndBelowTopics = ConsumerProtocol.byTopic(partitions).map { name, numbers in
                AddPartitionsToTxnRequest.AddPartitionsToTxnTopic(name: name, partitions: numbers)
            }
            return OutgoingRequest(request, versions: 0...3)
        case .addOffsets(let group):
            var request = AddOffsetsToTxnRequest()
            request.transactionalID = transactionalID
            request.producerID = identity.id.rawValue
            request.producerEpoch = identity.epoch
            request.groupID = group
            return OutgoingRequest(request)
        case .commitOffsets(let offsets, let group):
            return OutgoingRequest(offsetCommitRequest(offsets, group), versions: versions)
        case .end(let commit):
            var request = EndTxnRequest()
            request.transactionalID = transactionalID
            request.producerID = identity.id.rawValue
            request.producerEpoch = identity.epoch
            request.committed = commit
            return OutgoingRequest(request, versions: versions)
        }
    }

    private func offsetCommitRequest(
        _ offsets: [TopicPartition: CommittedOffset], _ group: ConsumerGroupMetadata
    ) -> TxnOffsetCommitRequest {
        var request = TxnOffsetCommitRequest()
        request.transactionalID = transactionalID
        request.producerID = identity.id.rawValue
        request.producerEpoch = identity.epoch
        request.groupID = group.groupID
        request.memberID = group.memberID
        request.generationIDOrMemberEpoch = group.epoch
        request.groupInstanceID = group.instanceID
        request.topics = OffsetCommitRequest.topics(of: offsets).map { source in
            var topic = TxnOffsetCommitRequest.TxnOffsetCommitRequestTopic()
            topic.name = source.name
            topic.partitions = source.partitions.map { offset in
                TxnOffsetCommitRequest.TxnOffsetCommitRequestPartition(
                    partitionIndex: offset.partitionIndex, committedOffset: offset.committedOffset,
                    committedLeaderEpoch: offset.committedLeaderEpoch,
                    committedMetadata: offset.committedMetadata)
            }
            return topic
        }
        return request
    }
}

extension TransactionManager.Step {
    var coordinator: CoordinatorType {
        if case .commitOffsets = self { .transactionalOffsets } else { .transaction }
    }

    var apiKey: ApiKey {
        switch self {
        case .initProducerID: .initProducerId
        case .addPartitions: .addPartitionsToTxn
        case .addOffsets: .addOffsetsToTxn
        case .commitOffsets: .txnOffsetCommit
        case .end: .endTxn
        }
    }
}
