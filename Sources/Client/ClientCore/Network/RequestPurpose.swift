internal import Model

/// A tag that identifies the sender of a request. `NetworkClient` returns it with the result, which routes the result
/// to the right component.
enum RequestPurpose: Hashable, Sendable {
    case metadata
    case call(CallID)
    case initProducerID
    /// A Produce request. The associated value is the request ID that the producer assigned.
    case produce(UInt64)
    /// A transactional producer's FindCoordinator request for this key.
    case transactionCoordinator(CoordinatorType, Identifier)
    /// A transactional producer's request to a coordinator, with the ID that the transaction manager assigned.
    case transaction(UInt64)
    case fetch(BrokerID)
    case listOffsets(BrokerID)
    /// A consumer group request. `membership` is a counter that lets the member ignore the response if the membership
    /// was reset after the request was sent.
    case group(CoordinatorRequestKind, membership: Int)
    /// A ShareFetch or ShareAcknowledge request to a partition leader.
    case share(BrokerID)
    case shareGroup(ShareGroupRequestKind, membership: Int)
}

/// The coordinator that a FindCoordinator request looks up.
enum CoordinatorType: Hashable, Sendable {
    /// The coordinator of the client's own group, which has a dedicated connection.
    case group
    case transaction
    /// The coordinator of the group whose offsets a transaction commits.
    case transactionalOffsets
}

/// The kind of a request that a consumer group member sends.
enum CoordinatorRequestKind: Hashable, Sendable {
    /// FindCoordinator, which goes to any broker.
    case coordinator
    case join
    case sync
    case heartbeat
    case leave
    case commit(UInt64)
    case offsets(UInt64)

    /// True if the member handles the response to this request even if its group membership was reset in the meantime.
    var outlivesMembership: Bool {
        switch self {
        case .coordinator, .leave, .commit, .offsets: true
        case .join, .sync, .heartbeat: false
        }
    }
}

/// The kind of a group request that a share group member sends.
enum ShareGroupRequestKind: Hashable, Sendable {
    /// FindCoordinator, which goes to any broker.
    case coordinator
    case heartbeat
    case leave

    /// True if the member handles the response to this request even if its group membership was reset in the meantime.
    var outlivesMembership: Bool {
        switch self {
        case .coordinator, .leave: true
        case .heartbeat: false
        }
    }
}
