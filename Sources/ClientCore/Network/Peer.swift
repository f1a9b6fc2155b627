public import Model

/// The remote end of a connection: a bootstrap server whose node ID is unknown, a node, or the group coordinator.
public enum Peer: Hashable, Sendable {
    /// An index into the configured bootstrap servers.
    case bootstrap(Int)
    case node(BrokerID)
    /// The group coordinator. It has a dedicated connection, because it may hold a JoinGroup request for minutes, which
    /// would block all later responses on that connection.
    case coordinator
}

/// The ID of one connection attempt. IDs are never reused, so late events from an old connection are ignored.
public struct ConnectionID: Hashable, Sendable {
    public let rawValue: UInt64
}

/// The ID of a pending one-off request, such as a request of `Admin`.
public struct CallID: Hashable, Sendable {
    public let rawValue: UInt64
}

/// A tag that identifies the sender of a request. `NetworkClient` returns it with the result, which routes the result to the
/// right component.
enum RequestPurpose: Hashable, Sendable {
    case metadata
    case call(CallID)
    case initProducerID
    /// A Produce request, with the producer's ID for that request.
    case produce(UInt64)
    case fetch(BrokerID)
    case listOffsets(BrokerID)
    /// A consumer group request, with the value of `MembershipStateMachine.membership` at the time it was sent.
    case group(CoordinatorRequestKind, membership: Int)
    /// A ShareFetch or ShareAcknowledge request to a partition leader.
    case share(BrokerID)
    case shareGroup(ShareGroupRequestKind, membership: Int)
}
