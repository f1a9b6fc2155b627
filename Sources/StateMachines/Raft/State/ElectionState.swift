public import Model

/// Raft's persistent state: the current term, the vote and the known leader. It must be durable before any message that
/// depends on it is sent.
public struct ElectionState: Equatable, Sendable {
    public let term: Term
    public let leader: BrokerID?
    public let voted: ReplicaKey?

    public init(term: Term, leader: BrokerID?, voted: ReplicaKey?) {
        self.term = term
        self.leader = leader
        self.voted = voted
    }

    /// The state of a node that has never joined a quorum.
    public static let initial = ElectionState(term: .zero, leader: nil, voted: nil)
}
