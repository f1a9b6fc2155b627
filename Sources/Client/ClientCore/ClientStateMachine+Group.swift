internal import Bytes
public import Model

// Consumer group events and operations. The driver calls `advance` after each operation.

extension ClientStateMachine {
    /// Runs `body` with the group and consumer state machines, if both exist, and collects the group's events as
    /// effects.
    private mutating func withGroup(
        _ body: (
            inout MembershipStateMachine, inout ConsumerStateMachine, inout NetworkClient,
            inout MetadataCache
        ) -> Void
    ) {
        guard var group, var consumer else { return }
        // Clear the properties first to avoid a copy-on-write when `body` mutates the values.
        self.group = nil
        self.consumer = nil
        body(&group, &consumer, &network, &metadata)
        effects += group.events
        group.events.removeAll(keepingCapacity: true)
        self.group = group
        self.consumer = consumer
    }

    mutating func advanceGroup(now: Instant) {
        withGroup { group, consumer, network, metadata in
            group.advance(
                network: &network, metadata: &metadata, consumer: &consumer, now: now)
        }
    }

    mutating func handleGroupResponse(
        _ kind: CoordinatorRequestKind, membership: Int, version: Int16, body: SharedBytes,
        now: Instant
    ) {
        withGroup { group, consumer, network, metadata in
            group.handleResponse(
                kind, membership: membership, version: version, body: body,
                network: &network, consumer: &consumer, metadata: &metadata, now: now)
        }
    }

    mutating func handleGroupFailure(
        _ kind: CoordinatorRequestKind, membership: Int, _ error: ClientError, now: Instant
    ) {
        withGroup { group, consumer, network, metadata in
            group.failed(
                kind, membership: membership, error, network: &network, consumer: &consumer,
                metadata: &metadata, now: now)
        }
    }

    /// Fails the group's pending operations.
    mutating func closeGroup() {
        withGroup { group, _, _, _ in group.close() }
    }

    // MARK: Operations

    /// Joins the group with this subscription, or replaces the current subscription.
    public mutating func subscribe(
        _ subscription: Subscription, now: Instant
    ) throws(ClientError) {
        guard !isClosed else { throw .closed }
        guard group != nil else { throw .missingGroupID }
        let topics = try SubscribedTopics(subscription)
        withGroup { group, _, _, metadata in
            group.subscribe(topics, metadata: &metadata, now: now)
        }
    }

    /// Commits offsets, revokes all partitions and leaves the group, then emits `left`. Without a group, emits `left`
    /// immediately.
    public mutating func leave(now: Instant) {
        guard !isClosed, group != nil else {
            effects.append(.left)
            return
        }
        withGroup { group, _, _, metadata in group.leave(metadata: &metadata, now: now) }
    }

    /// Notifies the consumer that a poll has started, which marks the previously returned records as processed.
    public mutating func pollStarted(now: Instant) {
        consumer?.markReturnedRecordsProcessed()
        group?.pollStarted(now: now)
    }

    /// Notifies the consumer that the poll has returned and the application is processing records.
    public mutating func pollEnded(now: Instant) { group?.pollEnded(now: now) }

    /// Commits `offsets`, or the consumer's current positions if `offsets` is nil. `unread` gives each partition's
    /// first offset that the application has not seen; positions are not committed beyond it. The result is a
    /// `committed` effect with `operationID`. If `operationID` is nil, only a failure is reported.
    public mutating func commit(
        _ offsets: [TopicPartition: CommittedOffset]?,
        before unread: [TopicPartition: Offset] = [:],
        operationID: UInt64?, within limit: Duration, now: Instant
    ) {
        guard group != nil, !isClosed else {
            if let operationID {
                effects.append(.committed(operationID, isClosed ? .closed : .missingGroupID))
            }
            return
        }
        withGroup { group, consumer, _, _ in
            let offsets = offsets ?? group.committableOffsets(by: consumer, before: unread)
            group.commit(offsets, operationID: operationID, within: limit, now: now)
        }
    }

    /// Fetches committed offsets. The result is a `committedOffsets` effect with `operationID`.
    public mutating func committed(
        _ partitions: [TopicPartition], operationID: UInt64, within limit: Duration, now: Instant
    ) {
        guard group != nil, !isClosed else {
            effects.append(
                .committedOffsets(operationID, .failure(isClosed ? .closed : .missingGroupID)))
            return
        }
        withGroup { group, _, _, _ in
            group.fetchCommittedOffsets(
                partitions, operationID: operationID, within: limit, now: now)
        }
    }

    /// Sets whether a listener handles `rebalanced` effects. If so, partition revocation waits for
    /// `rebalanceListenerFinished`.
    public mutating func setHasRebalanceListener(_ isListening: Bool) {
        group?.isListening = isListening
    }

    /// Notifies the consumer that the rebalance listener has handled the last rebalance event.
    public mutating func rebalanceListenerFinished() {
        withGroup { group, consumer, _, _ in group.rebalanceListenerFinished(&consumer) }
    }

    /// The partitions assigned by the group or manually, in ascending order.
    public var assignment: [TopicPartition] {
        (consumer?.cursors.map(\.partition) ?? []).sorted()
    }

    /// The member ID (empty until one is assigned) and the generation or member epoch. Nil without a group.
    public var membership: (memberID: Identifier, epoch: Int32)? {
        group.map { ($0.memberID, $0.epoch) }
    }
}
