public import Model

/// The current term and its leader, as known to this node. Kafka's counterpart is `LeaderAndEpoch`.
public struct LeaderAndTerm: Hashable, Sendable {
    public let leader: BrokerID?
    public let term: Term

    public init(leader: BrokerID?, term: Term) {
        self.leader = leader
        self.term = term
    }
}
