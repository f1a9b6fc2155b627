public import Model

/// The state with which a replica decides whether the records that it must truncate can have been committed.
///
/// A follower's high watermark lags behind the leader's, so records above it may be committed too. They are certainly
/// uncommitted only if the leader has every committed record. The replica knows that if, since it received the records,
/// it has seen each new leader elected from the ISR, and the current leader has not restarted. A restart is the only
/// way in which a leader's disk can return to an earlier state.
public struct TruncationClassifier: Hashable, Sendable {
    public enum Classification: Hashable, Sendable {
        case uncommitted
        case possiblyCommitted
        case committed
    }

    /// The log end offset when the replica was opened, or when it last missed an election or saw an election from
    /// outside the ISR.
    private var uncertainEnd: Offset
    /// The log end offset at the last change of each broker's registration, if that offset is above `uncertainEnd`.
    private var registrationEnds: [BrokerID: Offset] = [:]

    public init(logEnd: Offset) { uncertainEnd = logEnd }

    /// Records a change of the partition's state.
    public mutating func stateChanged(
        from old: ReplicaAssignmentState, to new: ReplicaAssignmentState, logEnd: Offset
    ) {
        guard new.leaderEpoch != old.leaderEpoch else { return }
        let isNextState =
            Int64(new.partitionEpoch.rawValue) == Int64(old.partitionEpoch.rawValue) + 1
        if !isNextState || new.isRecovering || !old.inSyncReplicas.contains(new.leader) {
            uncertainEnd = logEnd
        }
    }

    /// Records that a broker has registered, or has been fenced or unfenced.
    public mutating func registrationChanged(of broker: BrokerID, logEnd: Offset) {
        if logEnd > uncertainEnd { registrationEnds[broker] = logEnd }
    }

    /// Records that the log was truncated to `end`.
    public mutating func truncated(to end: Offset) {
        uncertainEnd = min(uncertainEnd, end)
        registrationEnds = registrationEnds.mapValues { min($0, end) }
    }

    /// Classifies the records at and above `offset`, which `leader` does not have.
    ///
    /// - Parameter isLeaderIncomplete: true if the metadata shows that the leader may lack committed records.
    public func classify(
        from offset: Offset, leader: BrokerID, highWatermark: Offset, isLeaderIncomplete: Bool
    ) -> Classification {
        if offset < highWatermark || isLeaderIncomplete { return .committed }
        let end = max(uncertainEnd, registrationEnds[leader] ?? .zero)
        return offset < end ? .possiblyCommitted : .uncommitted
    }
}
