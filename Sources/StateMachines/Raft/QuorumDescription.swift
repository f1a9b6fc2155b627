public import Model

/// The state of the quorum as returned by DescribeQuorum (55).
public struct QuorumDescription: Equatable, Sendable {
    public struct Replica: Equatable, Sendable {
        public let key: ReplicaKey
        /// The replica's log end offset, or `.none` if it has not fetched in this term.
        public let logEnd: Offset
        public let lastFetch: Timestamp
        /// The last time at which the replica was caught up to the leader's log end offset.
        public let lastCaughtUp: Timestamp
    }

    public let leader: BrokerID
    public let term: Term
    /// The high watermark, or `.none` while it is unknown.
    public let highWatermark: Offset
    public let voters: [Replica]
    public let observers: [Replica]
    /// The voters with their endpoints.
    public let nodes: VoterSet
}

extension Raft {
    /// Returns the leader's view of the quorum, or nil if this replica is not the leader.
    public func description(wallTime: Timestamp) -> QuorumDescription? {
        guard case .leader(let state) = role else { return nil }
        let voters = self.voters
        let voting = voters.voters.map { voter -> QuorumDescription.Replica in
            if voter.matches(key) {
                return .init(
                    key: key, logEnd: log.end, lastFetch: wallTime, lastCaughtUp: wallTime)
            }
            guard let progress = state.progress(of: voter) else {
                return .init(
                    key: voter.key, logEnd: .none, lastFetch: .none, lastCaughtUp: .none)
            }
            return .init(progress)
        }
        let observing = state.replicas.filter { !voters.contains($0.key) }
        return QuorumDescription(
            leader: configuration.id, term: term,
            highWatermark: state.hasCommitted ? highWatermark ?? Offset.none : .none,
            voters: voting,
            observers: observing.map(QuorumDescription.Replica.init), nodes: voters)
    }
}

extension QuorumDescription.Replica {
    fileprivate init(_ progress: ReplicaProgress) {
        self.init(
            key: progress.key, logEnd: progress.logEnd, lastFetch: progress.lastFetchTime,
            lastCaughtUp: progress.lastCaughtUpTime)
    }
}
