public import Model

/// A partition's leader and its leader epoch. When a leader's response makes a follower remove records, this value
/// identifies the leader that sent the response.
public struct PartitionLeadership: Hashable, Sendable {
    public let leader: BrokerID
    public let epoch: LeaderEpoch

    public init(leader: BrokerID, epoch: LeaderEpoch) {
        self.leader = leader
        self.epoch = epoch
    }
}

/// The reason why a broker or an offline command removes or rewrites records (decision 0507). The associated values
/// hold the evidence that justifies the removal, for example which leader has reported that the log diverges.
///
/// No reason depends on the ISR or on the eligible leader replicas, because a broker's view of these sets can be
/// outdated.
public enum RemovalReason: Equatable, Sendable {
    /// The leader has reported that this log diverges from the leader's log, so the records after the divergence must
    /// be truncated (KIP-595).
    case diverged(PartitionLeadership, mayBeCommitted: Bool)
    /// The follower cannot continue fetching, because its log end offset is outside the offset range of the leader's
    /// log. The follower discards its log, and starts an empty log at an offset that the leader has returned.
    case outsideLeaderLog(PartitionLeadership, mayBeCommitted: Bool)
    /// The leader has returned this log start offset, so the follower deletes the records below it.
    case leaderLogStart(PartitionLeadership, Offset)
    /// The replica was elected leader, but tiered storage shows that a former leader's log had reached the offset
    /// `end`, beyond this replica's log. The replica therefore discards its local log, and starts an empty log at
    /// `end`.
    case behindRemoteLog(end: Offset, mayBeCommitted: Bool)
    /// The topic is mirrored from another cluster, and its log must be truncated at this offset, for example in a
    /// failover. The offset comes from the committed cluster metadata.
    case mirrorCut(Offset)
    /// The leader deletes the records below this offset by advancing its log start offset. The offset comes from a
    /// DeleteRecords request, or is the log start offset that a former leader had already set.
    case deleteRecords(below: Offset)
    /// The records have exceeded the topic's retention, or the source cluster of a mirrored topic has deleted the
    /// records.
    case retention
    /// Tiered storage was disabled for the topic, and the log start offset advances to the first local record. This
    /// removal is allowed only if the partition has no remote segments, or if the topic's config permits deleting the
    /// remote segments (KIP-950).
    case tieringEnded
    /// The records below this offset are in verified remote segments, so their local copies may be deleted.
    case uploaded(below: Offset)
    case compaction
    /// A move between log directories replaces the log with a synced copy that ends at the offset `end`.
    case moved(end: Offset)
    /// The follower has rebuilt its log from the leader's batches, and replaces its old log with the new log. The new
    /// log is synced to disk and ends at the offset `end`.
    case rebuilt(PartitionLeadership, end: Offset)
    /// The committed metadata shows that the topic was deleted, or that the replica was reassigned to another broker.
    case unassigned
    /// The broker has a log for a partition that is not assigned to this broker. The cause is unknown: no metadata
    /// record shows that the topic was deleted or that the replica was reassigned.
    case stray
    /// A corrupt field in a batch header is being repaired. The batch keeps its records. The corruption was detected
    /// because the field contradicts the neighboring batches, the metadata, or the log's manifest file.
    case headerRepair
    /// Log recovery has found invalid bytes, and there is no evidence that these bytes were ever durable. A power loss
    /// may have interrupted the write.
    case tornWrite(hasValidBatches: Bool)
    /// Log recovery has found corrupt bytes or missing records. The missing records may already have been synced to
    /// disk before they were lost.
    case corruption
    /// Log recovery has found segments below the start of the log. The broker was deleting these segments when it
    /// crashed.
    case interruptedDeletion(below: Offset)
    /// This log is an obsolete copy that a crash has left behind. The follower had already replaced it in a rebuild.
    /// The broker crashed while it was moving the obsolete copy to the set-aside store.
    case interruptedRebuild
    /// The log on disk has no topic ID, so the broker cannot determine which topic the log belongs to.
    case missingTopicID
    /// An operator has run an offline command to accept that the records are lost.
    case acceptedLoss

    /// If the records are removed because of a response from the partition's leader, the value is that leader and its
    /// leader epoch. For all other reasons, the value is nil.
    public var leadership: PartitionLeadership? {
        switch self {
        case .diverged(let leadership, _), .outsideLeaderLog(let leadership, _),
            .leaderLogStart(let leadership, _), .rebuilt(let leadership, _):
            leadership
        case .behindRemoteLog, .mirrorCut, .deleteRecords, .retention, .tieringEnded, .uploaded,
            .compaction, .moved, .unassigned, .stray, .headerRepair, .tornWrite,
            .corruption,
            .interruptedDeletion, .interruptedRebuild, .missingTopicID, .acceptedLoss:
            nil
        }
    }
}

/// The decision of the `RemovalPolicy` about a request to remove records from a log. A broker logs each decision. A
/// command-line tool that works directly on the log files prints the decision instead.
public struct DecidedRemoval: Equatable, Sendable {
    public let partition: TopicPartition
    /// The offsets of the records, or nil if the offsets are unknown.
    public let offsets: Range<Offset>?
    public let reason: RemovalReason
    public let decision: RemovalPolicy.Decision
}

/// The rules that decide whether a broker or an offline command may remove or rewrite records, and whether it must keep
/// a copy of these records (decision 0507).
public struct RemovalPolicy: Sendable {
    public enum Decision: Equatable, Sendable {
        case delete
        /// The records may be removed from the log, but they must be set aside.
        case setAside
        /// The records must stay for now. Deletions are suspended after a recovery of the metadata quorum, until an
        /// operator confirms that recovery (docs/design/quorum.md).
        case postpone
        /// The records must not be removed, for one of these reasons:
        ///
        /// - The request came from a leader that the replica no longer follows.
        /// - The `RemovalReason` permits removing records only up to a certain offset, and the request goes beyond that
        ///   offset.
        case refuse

        public var isPermitted: Bool { self == .delete || self == .setAside }
    }

    private let followed: PartitionLeadership?
    private let highWatermark: Offset
    private let isDeletionHeld: Bool
    private let isSetAsideEnabled: Bool

    /// Creates the rules for removing records from a replica, given the replica's current state.
    ///
    /// - Parameter followed: The leader and the leader epoch that the replica follows, or nil if the replica is not a
    ///   follower.
    public init(
        following followed: PartitionLeadership?, highWatermark: Offset, isDeletionHeld: Bool,
        isSetAsideEnabled: Bool
    ) {
        self.followed = followed
        self.highWatermark = highWatermark
        self.isDeletionHeld = isDeletionHeld
        self.isSetAsideEnabled = isSetAsideEnabled
    }

    /// Decides how to handle a request to remove the records at `offsets` from a log. Depending on `reason`, the
    /// records are deleted, set aside, or left in the log. Call this method before changing the log.
    ///
    /// - Parameters:
    ///   - offsets: The offsets of the records, or nil if the offsets are unknown.
    ///   - report: Receives the decision, unless `offsets` is empty or the removal is postponed.
    public func decide(
        on offsets: Range<Offset>?, in partition: TopicPartition, _ reason: RemovalReason,
        report: (DecidedRemoval) -> Void
    ) -> Decision {
        let decision = decision(on: offsets, reason)
        if offsets?.isEmpty != true, decision != .postpone {
            report(
                DecidedRemoval(
                    partition: partition, offsets: offsets, reason: reason, decision: decision))
        }
        return decision
    }

    /// Decides whether to keep a copy of records before they are removed from a log. This method is for log recovery
    /// and offline commands, which have no access to the partition's leader or to the cluster metadata.
    ///
    /// These callers cannot continue if the removal is rejected. If `reason` does not justify the removal, this method
    /// therefore stops the process with a precondition failure.
    ///
    /// - Returns: True if the records must be kept on disk outside the log, and false if they may be deleted.
    @discardableResult
    public static func decideInRecovery(
        on offsets: Range<Offset>?, in partition: TopicPartition, _ reason: RemovalReason,
        report: (DecidedRemoval) -> Void
    ) -> Bool {
        let policy = RemovalPolicy(
            following: nil, highWatermark: .zero, isDeletionHeld: false, isSetAsideEnabled: true)
        let decision = policy.decide(on: offsets, in: partition, reason, report: report)
        precondition(decision.isPermitted, "recovery must have evidence for a removal")
        return decision == .setAside
    }

    private func decision(on offsets: Range<Offset>?, _ reason: RemovalReason) -> Decision {
        guard reason.leadership == nil || reason.leadership == followed else { return .refuse }
        if let end = endOfEvidence(for: reason), offsets?.upperBound ?? Offset(.max) > end {
            return .refuse
        }
        switch reason {
        case .diverged(_, let mayBeCommitted), .outsideLeaderLog(_, let mayBeCommitted),
            .behindRemoteLog(_, let mayBeCommitted):
            // Keep a copy of the removed records on disk (`.setAside`) in either of these cases:
            //
            // - Such copies are enabled, and the records may be committed.
            // - The metadata quorum was recovered, and an operator has not confirmed the result yet (`isDeletionHeld`).
            //   The recovered ISR may be outdated, so the broker cannot determine which records are committed.
            return isDeletionHeld || isSetAsideEnabled && mayBeCommitted ? .setAside : .delete
        case .mirrorCut, .rebuilt:
            // The records that the replica removes here may be committed records that no other replica has, so keep a
            // copy on disk (`.setAside`). Even the leader can lack committed records, in these cases:
            // - The leader is an Apache Kafka broker.
            // - The leader has lost records, and an operator has instructed it to continue anyway.
            // - The leader won an unclean election. A follower cannot rule this out, because a metadata snapshot does
            //   not show past elections.
            return isDeletionHeld || isSetAsideEnabled ? .setAside : .delete
        case .retention, .uploaded, .compaction: return isDeletionHeld ? .postpone : .delete
        case .leaderLogStart, .deleteRecords, .tieringEnded, .moved, .headerRepair,
            .interruptedDeletion:
            return .delete
        case .unassigned: return isDeletionHeld && offsets?.isEmpty != true ? .setAside : .delete
        case .tornWrite(let hasValidBatches): return hasValidBatches ? .setAside : .delete
        case .stray, .corruption, .interruptedRebuild, .missingTopicID, .acceptedLoss:
            return .setAside
        }
    }

    /// Returns the upper offset limit for a removal of records with the given `reason`. For example, retention may
    /// remove only records below the high watermark. Returns nil if there is no limit.
    private func endOfEvidence(for reason: RemovalReason) -> Offset? {
        switch reason {
        case .leaderLogStart(_, let end), .behindRemoteLog(let end, _), .moved(let end),
            .rebuilt(_, let end), .interruptedDeletion(let end):
            end
        case .deleteRecords(let end), .uploaded(let end): min(end, highWatermark)
        case .retention, .compaction: highWatermark
        case .diverged, .outsideLeaderLog, .mirrorCut, .tieringEnded, .unassigned, .stray,
            .headerRepair, .tornWrite, .corruption, .interruptedRebuild, .missingTopicID,
            .acceptedLoss:
            nil
        }
    }
}

extension RemovalReason: CustomStringConvertible {
    public var description: String {
        switch self {
        case .diverged(let sender, _): "\(sender) has reported a divergence"
        case .outsideLeaderLog(let sender, _): "the log of \(sender) does not continue this log"
        case .leaderLogStart(let sender, let start):
            "the log of \(sender) starts at \(start.rawValue)"
        case .behindRemoteLog(let end, _): "tiered storage continues the log at \(end.rawValue)"
        case .mirrorCut(let end): "the cluster mirror ends the log at \(end.rawValue)"
        case .deleteRecords(let end): "a deletion below \(end.rawValue) was requested"
        case .retention: "retention"
        case .tieringEnded: "the topic has no remote segments to retain"
        case .uploaded(let end): "the remote segments below \(end.rawValue) were verified"
        case .compaction: "compaction"
        case .moved(let end): "a copy that ends at \(end.rawValue) is complete"
        case .rebuilt(let sender, let end):
            "a copy from \(sender) that ends at \(end.rawValue) is complete"
        case .unassigned: "the topic was deleted, or the replica was reassigned"
        case .stray: "the metadata does not assign this log to this broker"
        case .headerRepair: "a batch header has a corrupt field"
        case .tornWrite: "recovery has found a torn write"
        case .corruption: "recovery has found corrupt or missing records"
        case .interruptedDeletion(let end): "a deletion below \(end.rawValue) was interrupted"
        case .interruptedRebuild: "a rebuild has replaced this log"
        case .missingTopicID: "the log has no topic ID"
        case .acceptedLoss: "an operator has accepted the loss"
        }
    }
}

extension DecidedRemoval: CustomStringConvertible {
    public var description: String {
        let records =
            offsets.map { "offsets \($0.lowerBound.rawValue) to \($0.upperBound.rawValue - 1)" }
            ?? "data at unknown offsets"
        let action =
            switch decision {
            case .delete: reason == .headerRepair ? "correcting" : "deleting"
            case .setAside: "setting aside"
            case .postpone, .refuse: "keeping"
            }
        return "\(partition): \(action) \(records) (\(reason))."
    }
}

extension PartitionLeadership: CustomStringConvertible {
    public var description: String { "leader \(leader.rawValue) in epoch \(epoch.rawValue)" }
}
