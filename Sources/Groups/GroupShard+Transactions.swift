public import Coordination
internal import InternalRecords
public import Model

/// The ID and epoch of a producer that commits offsets in a transaction.
public struct OffsetProducer: Equatable, Sendable {
    public let id: ProducerID
    public let epoch: Int16

    public init(id: ProducerID, epoch: Int16) {
        self.id = id
        self.epoch = epoch
    }
}

/// Transactional offset commits (KIP-98, KIP-447). The offsets are written as part of the producer's transaction and
/// take effect when its commit marker is written.
extension GroupShard {
    /// Handles a TxnOffsetCommit request.
    public mutating func commit(
        _ request: OffsetCommit, by producer: OffsetProducer, _ ticket: Ticket, now: Instant,
        time: Timestamp
    ) -> [GroupEffect] {
        handle(now, time) { shard, turn in
            guard producer.id >= ProducerID(0), producer.epoch >= 0 else {
                turn.reply(ticket, .error(.invalidProducerIdMapping))
                return
            }
            if let fault = shard.fault(ofTransactional: request) {
                turn.reply(ticket, .error(fault))
                return
            }
            let (codes, records) = Self.checked(request, turn)
            if records.isEmpty {
                turn.reply(ticket, .offsets(codes))
            } else {
                turn.write(records, by: producer, then: .reply(ticket, .offsets(codes)))
            }
        }
    }

    /// Validates the committer's membership and returns the error, or nil if the commit is allowed. A producer may omit
    /// the member ID and generation; if it sends them, they are checked (KIP-447).
    private func fault(ofTransactional request: OffsetCommit) -> ErrorCode? {
        let claim = request.claim
        if request.groupID.isEmpty { return .invalidGroupId }
        if shares.has(request.groupID) { return .groupIdNotFound }
        if claim.isNobody { return nil }
        if let group = classic[request.groupID] {
            if claim.generation < 0, group.phase == .empty { return nil }
            return group.faultOfCurrent(claim)
        }
        guard consumers.has(request.groupID) || streams.has(request.groupID) else {
            return claim.generation < 0 ? nil : .illegalGeneration
        }
        let fault =
            streams.has(request.groupID)
            ? streams.fault(of: request) : consumers.fault(of: request)
        return fault == .staleMemberEpoch ? .illegalGeneration : fault
    }

    /// Applies a transaction marker: commits or discards the producer's pending offsets. Returns the sorted IDs of the
    /// affected groups.
    @discardableResult
    public mutating func transactionEnded(_ producer: ProducerID, isCommit: Bool) -> [Identifier] {
        offsets.ended(producer, isCommit: isCommit)
    }

    /// Returns true if an open transaction has a pending offset commit for this group and partition.
    public func isUnstable(_ group: Identifier, _ topic: Identifier, _ partition: Int32) -> Bool {
        offsets.isPending(group, topic, partition)
    }
}
