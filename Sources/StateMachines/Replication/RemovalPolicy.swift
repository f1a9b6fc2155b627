public import Model

/// A broker's leadership of a partition in one leader epoch. As evidence, it identifies the sender of a response.
public struct PartitionLeadership: Hashable, Sendable {
    public let leader: BrokerID
    public let epoch: LeaderEpoch

    public init(leader: BrokerID, epoch: LeaderEpoch) {
        self.leader = leader
        self.epoch = epoch
    }
}

/// The reason why a running replica removes or rewrites records, with the evidence for that reason (decision 0507).
///
/// No reason refers to the ISR or the ELR, because a broker's own view of them can be outdated.
public enum RemovalReason: Equatable, Sendable {
    /// The leader has reported that its log lacks the records (KIP-595).
    case diverged(PartitionLeadership, mayBeCommitted: Bool)
    /// The leader's log does not continue this log, so this log restarts at an offset that the leader has returned.
    case outsideLeaderLog(PartitionLeadership, mayBeCommitted: Bool)
    /// The leader has returned this log start offset.
    case leaderLogStart(PartitionLeadership, Offset)
    /// The replica was elected, but tiered storage shows that a former leader's log has reached this offset.
    case behindRemoteLog(end: Offset, mayBeCommitted: Bool)
    /// The committed state of a cluster mirror ends the log at this offset.
    case mirrorCut(Offset)
    /// A DeleteRecords request has named this offset, or a former leader has deleted the records below it.
    case deleteRecords(below: Offset)
    /// The topic's retention has expired, or the source of a mirrored topic has deleted the records.
    case retention
    /// The topic has no remote segments, or its config permits their deletion (KIP-950).
    case tieringEnded
    /// The remote segments below this offset were verified.
    case uploaded(below: Offset)
    case compaction
    /// A verified segment replaces a damaged segment.
    case repair
    /// A synced copy of the log that ends at this offset replaces the log.
    case moved(end: Offset)
    /// A synced replacement that has the leader's batches and ends at this offset replaces the log.
    case rebuilt(PartitionLeadership, end: Offset)
    /// The committed metadata has deleted the topic, or has reassigned the replica.
    case unassigned
    /// The metadata does not assign the log to this broker, but no record shows that anybody has removed the replica.
    case stray

    /// The leadership whose response is the evidence, or nil if the reason has other evidence.
    public var leadership: PartitionLeadership? {
        switch self {
        case .diverged(let leadership, _), .outsideLeaderLog(let leadership, _),
            .leaderLogStart(let leadership, _), .rebuilt(let leadership, _):
            leadership
        case .behindRemoteLog, .mirrorCut, .deleteRecords, .retention, .tieringEnded, .uploaded,
            .compaction, .repair, .moved, .unassigned, .stray:
            nil
        }
    }
}

/// The rules for every removal and every rewrite of a running replica's records (decision 0507).
public struct RemovalPolicy: Sendable {
    public enum Decision: Equatable, Sendable {
        case delete
        /// The records must move to the set-aside store.
        case setAside
        /// The records must stay, because a quorum recovery is not confirmed (docs/design/quorum.md).
        case postpone
        /// The records must stay, because the evidence does not cover them.
        case refuse

        public var isPermitted: Bool { self == .delete || self == .setAside }
    }

    private let followed: PartitionLeadership?
    private let highWatermark: Offset
    private let isDeletionHeld: Bool
    private let isSetAsideEnabled: Bool

    /// - Parameter followed: The leadership that the replica follows, or nil if the replica is not a follower.
    public init(
        following followed: PartitionLeadership?, highWatermark: Offset, isDeletionHeld: Bool,
        isSetAsideEnabled: Bool
    ) {
        self.followed = followed
        self.highWatermark = highWatermark
        self.isDeletionHeld = isDeletionHeld
        self.isSetAsideEnabled = isSetAsideEnabled
    }

    /// Decides what happens to the records at `offsets`.
    public func decide(on offsets: Range<Offset>, _ reason: RemovalReason) -> Decision {
        guard reason.leadership == nil || reason.leadership == followed,
            offsets.upperBound <= endOfEvidence(for: reason) ?? offsets.upperBound
        else { return .refuse }
        switch reason {
        case .diverged(_, let mayBeCommitted), .outsideLeaderLog(_, let mayBeCommitted),
            .behindRemoteLog(_, let mayBeCommitted):
            // A recovered quorum may have an outdated ISR, so even records that look uncommitted are kept.
            return isDeletionHeld || isSetAsideEnabled && mayBeCommitted ? .setAside : .delete
        case .mirrorCut, .rebuilt:
            // A follower cannot rule out that its leader lacks records. The leader may run Apache Kafka, an operator
            // may have accepted a loss there, or a metadata snapshot may hide an unclean election.
            return isDeletionHeld || isSetAsideEnabled ? .setAside : .delete
        case .retention, .uploaded, .compaction: return isDeletionHeld ? .postpone : .delete
        case .leaderLogStart, .deleteRecords, .tieringEnded, .repair, .moved: return .delete
        case .unassigned: return isDeletionHeld && !offsets.isEmpty ? .setAside : .delete
        case .stray: return .setAside
        }
    }

    /// Returns the offset below which `reason` permits a removal, or nil if the reason has no such limit.
    private func endOfEvidence(for reason: RemovalReason) -> Offset? {
        switch reason {
        case .leaderLogStart(_, let end), .behindRemoteLog(let end, _), .moved(let end),
            .rebuilt(_, let end):
            end
        case .deleteRecords(let end), .uploaded(let end): min(end, highWatermark)
        case .retention, .compaction: highWatermark
        case .diverged, .outsideLeaderLog, .mirrorCut, .tieringEnded, .repair, .unassigned, .stray:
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
        case .repair: "a repaired segment is complete"
        case .moved(let end): "a copy that ends at \(end.rawValue) is complete"
        case .rebuilt(let sender, let end):
            "a copy from \(sender) that ends at \(end.rawValue) is complete"
        case .unassigned: "the topic was deleted, or the replica was reassigned"
        case .stray: "the metadata does not assign this log to this broker"
        }
    }
}

extension PartitionLeadership: CustomStringConvertible {
    public var description: String { "leader \(leader.rawValue) in epoch \(epoch.rawValue)" }
}
