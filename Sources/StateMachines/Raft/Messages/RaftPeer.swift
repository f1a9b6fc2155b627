public import Model

/// The destination of a request. Each peer has one connection with at most one request in flight.
public enum RaftPeer: Hashable, Comparable, Sendable {
    case replica(BrokerID)
    /// A configured bootstrap server, by index. Its node id is unknown.
    case bootstrap(Int)
}
