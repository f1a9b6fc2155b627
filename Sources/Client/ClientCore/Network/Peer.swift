public import Model

/// The remote end of a connection: a bootstrap server whose node ID is unknown, a node, or the group coordinator.
public enum Peer: Hashable, Sendable {
    /// A bootstrap server, identified by its index in the configured list.
    case bootstrap(Int)
    case node(BrokerID)
    /// The group coordinator. It has a dedicated connection, because it may hold a JoinGroup request for minutes, which
    /// would block all later responses on that connection.
    case coordinator
}
