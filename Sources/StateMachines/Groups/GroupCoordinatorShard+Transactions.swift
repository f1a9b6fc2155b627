internal import InternalRecords
public import Model

/// Transactional offset commits (KIP-98, KIP-447). The offsets are written as part of the producer's transaction and
/// take effect when its commit marker is written.
extension GroupCoordinatorShard {
    /// Handles a TxnOffsetCommit request.
    public mutating func commit(
        _ request: OffsetCommit, by producer: TransactionalOffsetProducer, _ ticket: RequestTicket,
        now: Instant,
        time: Timestamp
    ) -> [GroupEffect] {
        handle(now, time) { shard, context in
            guard producer.id >= ProducerID(0), producer.epoch >= 0 else {
                context.reply(ticket, .error(.invalidProducerIdMapping))
                return
            }
            let request = request.rejectingMetadata(
                longerThan: context.settings.maxOffsetMetadataSize)
            if let validationError = shard.validationError(ofTransactional: request) {
                context.reply(ticket, .error(validationError))
                return
            }
            let (codes, records) = Self.results(of: request, context)
            if records.isEmpty {
                shard.createUnlistedGroup(request.groupID)
                context.reply(ticket, .offsets(codes))
            } else {
                context.write(records, by: producer, then: .reply(ticket, .offsets(codes)))
            }
        }
    }

    /// Validates the committer's membership and returns the error, or nil if the commit is allowed. A producer may omit
    /// the member ID and generation; if it sends them, they are checked (KIP-447).
    private func validationError(ofTransactional request: OffsetCommit) -> ErrorCode? {
        let identity = request.memberIdentity
        if request.groupID.isEmpty { return .invalidGroupId }
        if shares.has(request.groupID) { return .groupIdNotFound }
        // As in Kafka, a consumer group or a streams group accepts only -1 as the epoch of an anonymous producer.
        if identity.isAnonymous, identity.generation == -1 || classic[request.groupID] != nil {
            return nil
        }
        if let group = classic[request.groupID] {
            if identity.generation < 0, group.phase == .empty { return nil }
            return group.validateMemberAndGeneration(identity)
        }
        guard consumers.has(request.groupID) || streams.has(request.groupID) else {
            if identity.generation < 0 { return nil }
            if exists(request.groupID) { return .unknownMemberId }
            return request.supportsTransactionalEpochErrors ? .groupIdNotFound : .illegalGeneration
        }
        let validationError =
            streams.has(request.groupID)
            ? streams.validationError(of: request) : consumers.validationError(of: request)
        if request.supportsTransactionalEpochErrors { return validationError }
        return validationError == .staleMemberEpoch ? .illegalGeneration : validationError
    }

    /// Applies a transaction marker: commits or discards the producer's pending offsets. Returns the sorted IDs of the
    /// affected groups.
    @discardableResult
    public mutating func transactionEnded(_ producer: ProducerID, isCommit: Bool) -> [Identifier] {
        unlistedGroups = []
        let groups = offsets.completeTransaction(producer, isCommit: isCommit)
        for group in groups { keepSimpleGroup(group) }
        return groups
    }

    /// Returns true if an open transaction has a pending offset commit for this group and partition.
    public func isUnstable(_ group: Identifier, _ topic: Identifier, _ partition: Int32) -> Bool {
        offsets.isPending(group, topic, partition)
    }
}
